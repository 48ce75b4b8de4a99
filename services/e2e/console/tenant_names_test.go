package console

import (
	"bytes"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// startTenant starts a cluster in which tenant acme and the operator each have a topic orders and a group billing.
func startTenant(t *testing.T) *consoleServer {
	open := testkit.FreeAddress(t)
	own := testkit.FreeAddress(t)
	c := start(t, properties{
		"listeners":                      "PLAINTEXT://" + open + ",ACME://" + own + ",SHARED://" + testkit.FreeAddress(t),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT,SHARED:SASL_PLAINTEXT",
		"tenant.listener.names":          "ACME,SHARED",
		"sasl.enabled.mechanisms":        "SCRAM-SHA-512",
	})
	visit(t, "http://"+c.Admin, nil).post("/tenants/acme/create?listeners=ACME").want(200)
	acme := *c
	acme.Cluster = testkit.Connect(t, []string{own})
	for _, in := range []*consoleServer{c, &acme} {
		in.topic("orders", 1, kgo.StringRecord("<bdi>_t0aaaaa-a</bdi>"))
		in.Commit("billing", "orders", 0)
	}
	return c
}

func TestTenantsAreShownByName(t *testing.T) {
	slots.Parallel(t)
	c := startTenant(t)
	v := visit(t, c.url, nil)
	// Pages and answers have random ids, in which a shorter text can appear by chance.
	prefix := strings.TrimSuffix(c.Run("topics list '@acme/*' -o name"), "orders\n")
	if !strings.HasPrefix(prefix, "_t") || !strings.HasSuffix(prefix, "-") {
		t.Fatalf("got %q, want acme's prefix", prefix)
	}
	v.get("/topics").want(200, "2 topics", "@acme/orders", "!"+prefix)
	topic := v.get(v.get("/topics?q=@acme/").want(200, "! orders").attribute("<th><a href")).want(200, "@acme/orders", "@acme/billing",
		"!"+prefix)
	v.get("/groups?q=acme").want(200, "@acme/billing", "! billing", "!"+prefix)
	v.get("/jump?name=@acme/bil").want(200, "Reset offsets")
	v.get("/tenants?name=acme").want(200, "prefix="+prefix)

	run := func(line string, texts ...string) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), testkit.Binary(t), append(strings.Fields(line), "-b", c.Bootstrap)...).CombinedOutput()
		for _, text := range texts {
			if text, absent := strings.CutPrefix(text, "!"); err != nil || bytes.Contains(out, []byte(text)) == absent {
				t.Errorf("%s: got %v and\n%s\nwant %q", line, err, out, texts)
			}
		}
	}
	for _, tab := range []string{"", "/records", "/settings"} {
		if link := regexp.MustCompile(`/topics/(@|%40)[^"]*`).FindString(v.get(topic.Request.URL.Path + tab).want(200).body); link != "" {
			t.Errorf("got the link %s, want the stored name in it", link)
		}
	}
	run("topics list @acme/*", "@acme/orders", "!\norders", "!"+prefix)
	run("groups list --topic @acme/orders -o wide", "@acme/billing", "!\nbilling", "!"+prefix)
	run("groups reset @acme/billing --topic @acme/orders:0 --to end --execute", "@acme/orders")
	run("topics describe @acme/orders -o json", `"`+prefix, "!@acme")
	run("topics list -o name", prefix, "!@acme")
	run("tenants describe acme", prefix)
	run("groups describe @acme/billing -o wide", "@acme/orders:0", "!"+prefix)
	run("topics trim @acme/orders --before end", "@acme/orders:0", "!"+prefix)
	// What only looks like a name stays as it is.
	run("configs set client-metrics apps match=client_id=@@acme/app", "set")
	run("configs get client-metrics apps", "client_id=@acme/app")

	run("topics copy orders copied --create --execute", "Copied 1")
	run("groups list", "billing", "!chancery-copy")
	run("groups list chancery-copy-*", "chancery-copy")
	v.get("/groups").want(200, "2 groups", "!chancery-copy")
	v.get("/topics/copied").want(200, "!chancery-copy")
	run("topics copy orders copied --execute", "Nothing is new")

	v.post(topic.Request.URL.Path+"/delete", "confirm", "@acme/orders").want(200, "Deleted topic @acme/orders")
}

func TestListsAreSortedByTheNamesThatTheyShow(t *testing.T) {
	slots.Parallel(t)
	c := start(t, testkit.CommandProperties())
	v := visit(t, c.url, nil)
	// Prefixes are random. Those of six tenants are in the order of their names once in 720 runs.
	var want []string
	for _, tenant := range strings.Fields("a b c d e f") {
		name := "@" + tenant + "/orders"
		want = append(want, name)
		visit(t, "http://"+c.Admin, nil).post("/tenants/" + tenant + "/create").want(200)
		stored := strings.TrimSpace(c.Run("topics create " + name + " -c retention.ms=1d -o name"))
		c.Commit(stored, stored, 0)
		c.Commit("audit", stored, 0)
		c.Run("acls add --principal auditor --operation read --topic " + name)
		c.Run("quotas set --user " + name + " producer_byte_rate=1MiB")
	}
	shownName := regexp.MustCompile(`@[a-f]/orders`)
	wantSorted := func(where, text string) {
		if got := slices.Compact(shownName.FindAllString(text, -1)); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", where, got, want)
		}
	}
	for _, line := range []string{
		"topics list", "topics list --by records", "topics describe '*'", "groups list", "groups describe '*orders'", "quotas list",
		"configs list topic", "configs get topic '*'", "acls list", "acls delete --principal auditor",
	} {
		wantSorted(line, c.Run(line))
	}
	for _, path := range []string{"/topics", "/topics?sort=name", "/groups", "/groups?sort=name", "/quotas", "/acls"} {
		wantSorted(path, v.get(path).want(200).text)
	}
	summary, offsets, _ := strings.Cut(c.Run("groups describe audit"), "PARTITION")
	wantSorted("a group's topics", summary)
	wantSorted("a group's offsets", offsets)
	if stored := strings.Fields(c.Run("topics list -o name")); len(stored) != len(want) || !slices.IsSorted(stored) {
		t.Errorf("-o name: got %v, want the stored names in their own order", stored)
	}
}
