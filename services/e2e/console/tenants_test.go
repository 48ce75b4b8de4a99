package console

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// plotted reports whether a page's plot has a value above 0 in its first line.
func (r *response) plotted(title string) bool {
	return regexp.MustCompile(`aria-label="` + title + `[^>]*data-series="\[\[[^]]*\],\[[^]]*[1-9]`).MatchString(r.body)
}

func (v *visitor) awaitPlot(path, title string, cause func()) {
	v.t.Helper()
	wait.Until(v.t, "the plot "+title, func() error {
		cause()
		if !v.get(path).plotted(title) {
			return fmt.Errorf("%s has no value in it", path)
		}
		return nil
	})
}

func TestManagingATenant(t *testing.T) {
	slots.Parallel(t)
	c := startTenant(t)
	v := visit(t, c.url, nil)
	adminPort := visit(t, "http://"+c.Admin, nil)
	adminPort.post("/tenants/new/create").want(200)
	v.get("/").want(200, "Topics 2 Partitions 2 Groups 2")

	const limits = "/tenants/acme/limits"
	v.post(limits, "max.topics", "3", "max.local.bytes", "plenty").want(400, "expected a size")
	v.post(limits, "max.topics", "-1").want(422, "above 0")
	v.post(limits, "max.topics", "4", "max.remote.bytes", "2GiB").want(200, "Topics 1 4", "Remote bytes 0 B 2 GiB")
	// A form that was opened before that change does not undo it.
	v.post(limits, "max.topics", "", "was.max.topics", "", "max.users", "9").want(200, "Topics 1 4", "Users 0 9")
	v.post(limits, "max.topics", "", "was.max.topics", "4").want(200, "Topics 1 by default 20,000")
	v.post("/tenants/nobody/limits", "max.topics", "1").want(404)

	c.Run("policies set retention.ms --max 30d --tenant acme")
	c.Run("tenants alter acme log.local.retention.ms=90m")
	v.get("/tenants?name=acme").want(200, "at most 30d", "log.local.retention.ms=90m")
	v.post("/new-topic", "name", "@acme/orders").want(422, "@acme/orders", "!_t")

	v.post("/tenants/acme/share", "topic", "absent", "reader", "new").want(422, "no topic")
	v.post("/tenants/acme/share", "topic", "orders", "reader", "new", "as", "feed").want(200, "@acme/orders new feed")
	v.get("/tenants?name=new").want(200, "@acme/orders new feed")
	v.post("/tenants/new/unshare?topic=@acme/orders", "confirm", "new").want(200, "Stopped sharing", "!feed")

	v.post("/tenants/new/suspend", "suspension", "true").want(400, "Nothing was changed")
	v.post("/tenants/new/suspend", "confirm", "new").want(400, "Choose")
	v.post("/tenants/new/suspend", "suspension", "true", "confirm", "new").want(200, "new suspended")
	v.get("/tenants?q=suspended").want(200, "new suspended", "!acme")
	v.post("/tenants/new/suspend", "suspension", "read-only", "confirm", "new").want(200, "new read-only")
	if !strings.Contains(v.get("/tenants/new/suspend").body, `value="read-only" selected`) {
		t.Error("got a form that would disconnect a read-only tenant, want its present suspension selected")
	}
	v.post("/tenants/new/resume").want(200, "new active")

	orders := v.get("/topics?q=@acme/").attribute("<th><a href")
	send := func() { v.post(orders+"/send", "value", "anvil") }
	v.awaitPlot("/tenants?name=acme", "Throughput", send)
	if v.get("/tenants?name=new").plotted("Throughput") {
		t.Error("got traffic in the plot of an idle tenant, want none")
	}
	v.awaitPlot("/", "Produce latency", send)
	v.awaitPlot("/", "Errors", func() { v.get("/topics/absent") })
}

func TestManyTenants(t *testing.T) {
	slots.Parallel(t)
	c := startTenant(t)
	v := visit(t, c.url, nil)
	adminPort := visit(t, "http://"+c.Admin, nil)
	for i := range *scale {
		adminPort.post(fmt.Sprintf("/tenants/a%03d/create", i)).want(200)
	}
	for path, texts := range map[string][]string{
		"/tenants":             {"a199", "!a200"},
		"/tenants?sort=-limit": {"Bar acme"},
		"/tenants?q=a23":       {"a230", "!a229"},
		"/tenants?name=a240":   {"a240 active"},
	} {
		began := time.Now()
		size := len(v.get(path).want(200, texts...).body)
		t.Logf("%-24s %4d ms %4d KB", path, time.Since(began).Milliseconds(), size/1000)
	}
}

func TestATenantsPageShowsWhatItHasLost(t *testing.T) {
	slots.Parallel(t)
	c := start(t)
	adminPort := visit(t, "http://"+c.Admin, nil)
	adminPort.post("/tenants/beta/create?listeners=OLD&principals=User:alice").want(200)
	adminPort.post("/tenants/beta/alter?listeners=&principals=").want(200)
	visit(t, c.url, nil).get("/tenants?name=beta").want(200, "closed=true", "Former principals", "User:alice", "Former listeners", "OLD")
}

func TestTheTrafficOfASharedTopicIsUnknownToItsReader(t *testing.T) {
	slots.Parallel(t)
	page := "http://" + testkit.FreeAddress(t)
	c := start(t, properties{
		"listeners": "PLAINTEXT://" + testkit.FreeAddress(t) + ",ACME://" + testkit.FreeAddress(t), "tenant.listener.names": "ACME",
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT", "console.listeners": page, "console.listener.names": "ACME",
	})
	testkit.CreateTenant(t, c.Admin, "acme", "listeners=ACME")
	testkit.CreateTenant(t, c.Admin, "globex")
	c.Run("topics create @globex/feed @acme/own")
	c.Run("tenants share @globex/feed --with acme")
	v := visit(t, page, nil)
	v.get("/topics").want(200, "feed shared 1 1 – –", "own 1 1 0 B/s 0 B/s")
	v.get("/topics/feed").want(200, "only that tenant sees its traffic", "!0 B/s")
	v.get("/topics/own").want(200, "0 B/s", "!only that tenant")
}
