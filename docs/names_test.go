package docs_test

import (
	"go/ast"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/docs"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// eachMention calls check with the first group of every match of a pattern in the manual.
func eachMention(t *testing.T, pattern string, check func(page, mention string)) {
	t.Helper()
	re := regexp.MustCompile(pattern)
	found := false
	for page, text := range pages(t) {
		for _, m := range re.FindAllStringSubmatch(strings.ReplaceAll(text, "\\\n", ""), -1) {
			found = true
			check(page, m[1])
		}
	}
	if !found {
		t.Errorf("no page matches %s, so nothing was checked", pattern)
	}
}

// matchesAny reports whether a name, which may contain *, stands for one of the known ones.
func matchesAny(name string, known []string) bool {
	return slices.ContainsFunc(known, func(k string) bool {
		ok, _ := path.Match(name, k)
		return ok
	})
}

func TestLinksResolve(t *testing.T) {
	all := files(t)
	punctuation := regexp.MustCompile(`[^a-z0-9#\n _-]`)
	eachMention(t, `\]\(([^):]+)\)`, func(page, link string) {
		name, anchor, _ := strings.Cut(link, "#")
		target := page
		if name != "" {
			target = path.Join(path.Dir(page), name)
		}
		if !slices.Contains(all, target) {
			t.Errorf("%s links to %s, which does not exist", page, target)
		} else if anchor != "" {
			slugs := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(read(t, target)), ""), " ", "-")
			if !strings.Contains(slugs, "#-"+anchor+"\n") {
				t.Errorf("%s links to %s, which has no such heading", page, link)
			}
		}
	})
}

func TestTheIndexListsEveryPage(t *testing.T) {
	for page := range pages(t) {
		found, ok := docs.Find(page)
		inDocs, isInDocs := strings.CutPrefix(page, "docs/")
		if !ok || found.Runbook || !isInDocs {
			continue
		}
		if !strings.Contains(read(t, "docs/README.md"), "]("+inDocs+")") {
			t.Errorf("docs/README.md has no link to %s", inDocs)
		}
	}
}

func TestSourcePathsExist(t *testing.T) {
	all := files(t)
	eachMention(t, "`((?:services|proto|gateway|storaged|controllerd|coordinatord|tiering|deploy|internal)/[\\w/]*\\w|[\\w/]+\\.go)[`/]", func(page, name string) {
		if !slices.ContainsFunc(all, func(f string) bool { return strings.HasSuffix("/"+f, "/"+name) }) {
			t.Errorf("%s names %s, which does not exist", page, name)
		}
	})
}

func TestMetricsExist(t *testing.T) {
	known := slices.Collect(maps.Keys(metrics(t)))
	series := regexp.MustCompile(`_(bucket|sum|count)$`)
	known = append(known, "remote_bytes", "remote_bytes_unknown") // fields of the commands' JSON
	eachMention(t, `\b((?:chancery|remote)_[a-z_*]+)[^a-z_*.]`, func(page, name string) {
		if !matchesAny(name, known) && !matchesAny(series.ReplaceAllString(name, ""), known) {
			t.Errorf("%s names the metric %s, which does not exist", page, name)
		}
	})
}

// foreignKeys are settings of clients and other programs.
var foreignKeys = []string{"max.poll.records", "max.poll.interval.ms", "metadata.max.age.ms", "share.acquire.mode", "application.id", "group.protocol", "processing.guarantee", "group.instance.id", "partition.metadata",
	"broker.list", "tls.enabled", "metadata.recovery.strategy", "max.in.flight.requests.per.connection", "image.tag", "tenants.list",
	"client.rack", "security.protocol", "sasl.mechanism", "fetch.max.wait.ms", "isolation.level", "batch.size", "linger.ms", "buffer.memory",
	"schema.registry.url", "fetch.min.bytes", "max.partition.fetch.bytes",
	"plugin.path", "key.converter", "value.converter", "config.storage.topic", "offset.storage.topic",
	"status.storage.topic", "config.storage.replication.factor", "offset.storage.replication.factor", "status.storage.replication.factor"}

func TestConfigKeysExist(t *testing.T) {
	known := slices.Clone(foreignKeys)
	inspectProduct(t, func(node ast.Node) {
		if s := literal(node); strings.Contains(s, ".") && !strings.Contains(s, " ") {
			known = append(known, s, "rsm.config."+s)
		} else if s != "" {
			known = append(known, "rsm.config."+s)
		}
	})
	fileName := regexp.MustCompile(`\.(go|md|sh|pem|properties|json|yaml|proto|log|txt|jks|p12|deb)$`)
	eachMention(t, "(?m)(?:`|^ {4,}|--set |--config )([a-z]+(?:\\.[a-z0-9_*-]+)+)[`=]", func(page, key string) {
		if !fileName.MatchString(key) && configdef.Lookup(configdef.BrokerResource, key) == nil && !matchesAny(key, known) {
			t.Errorf("%s names the key %s, which the code does not know", page, key)
		}
	})
}

func TestMakeTargetsExist(t *testing.T) {
	makefile := read(t, "Makefile")
	for _, included := range regexp.MustCompile(`\.ci/\w+\.mk`).FindAllString(makefile, -1) {
		makefile += read(t, included)
	}
	eachMention(t, "(?m)(?:`|^ {4,})make ([a-z0-9-]+)", func(page, target string) {
		if !strings.Contains(makefile, "\n"+target+":") {
			t.Errorf("%s names make %s, which does not exist", page, target)
		}
	})
}
