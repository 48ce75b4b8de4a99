package docs_test

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

func TestOnlyTheChangelogNamesReleases(t *testing.T) {
	// A bare 0.6 is usually a measured figure, so a release is recognized by the words around it.
	release := regexp.MustCompile(`(?i)\b(releases?|versions?|chancery|before|since|until|older than|runs?)\s+0\.\d+\b[^.]|` +
		`\b0\.\d+\s+(or|and)\s+(later|newer|older|earlier)\b`)
	for page, text := range pages(t) {
		if found := release.FindString(text); found != "" && page != "CHANGELOG.md" {
			t.Errorf("%s names a release in %q; describe the current release, and put steps for an upgrade into CHANGELOG.md", page, found)
		}
	}
}

func TestOrdinaryTasksAreOneLinkFromTheIndex(t *testing.T) {
	var linked string
	for _, link := range regexp.MustCompile(`\]\((\w+/[^)#]+\.md)`).FindAllStringSubmatch(read(t, "docs/README.md"), -1) {
		if path.Base(link[1]) != "commands.md" { // It has every command, but explains no task.
			linked += read(t, "docs/"+link[1])
		}
	}
	for task, command := range map[string]string{
		"create a topic":       "chancery topics create",
		"change its retention": "chancery configs set topic orders retention.ms",
		"rewind a group":       "chancery groups reset",
		"see a group's lag":    "chancery groups describe",
		"add a user":           "chancery users set",
		"grant a right":        "chancery acls add",
		"limit a client":       "chancery quotas set",
		"remove a node":        "chancery nodes drain",
		"migrate from Kafka":   "chancery links create",
		"undelete a topic":     "chancery topics restore",
		"back up the metadata": "chancery controllerd backup",
	} {
		if !strings.Contains(linked, "\n    "+command) {
			t.Errorf("no page that docs/README.md links to shows how to %s with %q", task, command)
		}
	}
}

func TestRunbooksNeedOnlyAContext(t *testing.T) {
	// -b drops the context's login, and a typed admin port is that of another cluster than the reader's.
	address := regexp.MustCompile(`(?m)^ {4,}chancery .*( -b | --bootstrap-server| --command-config| --keystore| --admin \S+:).*`)
	for page, text := range pages(t) {
		if found := address.FindString(text); found != "" && path.Dir(page) == "docs/runbooks" {
			t.Errorf("%s has %q, want a command that takes the cluster from the context", page, strings.TrimSpace(found))
		}
	}
}

func TestLinksOfInstalledAlertsKeepWorking(t *testing.T) {
	for page, headings := range map[string][]string{
		"authentication": {"Replacing certificates"}, "deploy": {"Scale gateways"}, "monitoring": {"The collector"},
		"operations": {"Compaction", "Health", "Several disks"}, "relay": {"When something fails"}, "security": {"Renewing certificates"},
	} {
		for _, heading := range headings {
			if !strings.Contains(read(t, "docs/production/"+page+".md"), "# "+heading+"\n") {
				t.Errorf("%s.md lacks the heading %q, to which the alerts of a release link", page, heading)
			}
		}
	}
}
