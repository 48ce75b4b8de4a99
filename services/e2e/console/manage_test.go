package console

import (
	"fmt"
	"html"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// startBelowPath returns a secure cluster whose console is at /kafka, and that samples lag often.
func startBelowPath(t *testing.T, l *testkit.Logins) *consoleServer {
	address := "https://" + testkit.FreeAddress(t)
	c := startSecure(t, l, func() string { return l.CA.Token("carol", nil) }, properties{
		"console.listeners": address, "console.url": address + "/kafka", "group.lag.history.interval.ms": "500",
		"share.coordinator.state.topic.num.partitions": "1", "remote.log.storage.system.enable": "true",
		"remote.log.manager.task.interval.ms": "200", "log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0",
	})
	c.url += "/kafka"
	return c
}

func (c *consoleServer) signIn(l *testkit.Logins, user, password string) *visitor {
	v := visit(c.t, c.url, l.TLS())
	v.post("/login?next=/topics", "user", user, "password", password).want(200, "Signed in")
	return v
}

// link returns the first address below /kafka with a prefix, as the visitor's methods take it.
func (r *response) link(prefix string) string {
	r.t.Helper()
	found := regexp.MustCompile(`href="/kafka(` + regexp.QuoteMeta(prefix) + `[^"]*)"`).FindStringSubmatch(r.body)
	if found == nil {
		r.t.Fatalf("%s: want a link to %s, got %.2000s", r.Request.URL, prefix, r.text)
	}
	return html.UnescapeString(found[1])
}

// workQueue has the group workers reject the first of four jobs, accept the second, and hold the others.
func (c *consoleServer) workQueue() {
	t := c.t
	c.topic("jobs", 1, kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c"), kgo.StringRecord("d"))
	_, err := c.AdminClient.CreateTopic(t.Context(), 1, -1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, "dlq.jobs")
	check(t, err)
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")}, {Name: "errors.deadletterqueue.topic.name", Value: new("dlq.jobs")},
			{Name: "share.record.lock.duration.ms", Value: new("60000")},
		},
	}}}
	if resp, err := req.RequestWith(t.Context(), c.Client); err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatalf("configure the group: %v, %v", resp, err)
	}
	worker := c.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.ClientID("worker-1"), kgo.FetchMaxWait(100*time.Millisecond))
	var jobs []*kgo.Record
	for len(jobs) == 0 {
		fetches := worker.PollFetches(t.Context())
		check(t, fetches.Err())
		jobs = fetches.Records()
	}
	jobs[0].Ack(kgo.AckReject)
	jobs[1].Ack(kgo.AckAccept)
	check(t, worker.FlushAcks(t.Context()))
}

// tier creates a topic whose records end up in the remote tier alone.
func (c *consoleServer) tier(name string) {
	c.CreateTopic(name, 1, -1, "remote.storage.enable=true", "local.retention.ms=1", "segment.ms=100")
	c.Produce(name, kgo.StringRecord("kept"))
}

func TestManagingBelowAPath(t *testing.T) {
	slots.Parallel(t)
	l := testkit.NewLogins(t)
	c := startBelowPath(t, l)
	c.topic("orders", 1, kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c"))
	c.topic("secret", 1, kgo.StringRecord("d"))
	c.tier("archive")
	c.Commit("billing", "orders", 1)
	c.Commit("billing", "secret", 0)
	alice := c.signIn(l, "alice", "alice-secret")
	bob := c.signIn(l, "bob", "bob")

	// Every link stays below the path.
	outside := regexp.MustCompile(`(href|src|action|hx-get)="/[^k][^"]*`)
	for _, path := range append([]string{"", "/topics/orders/records", "/groups/billing", "/runbooks/stuck-group"}, sections...) {
		if got := alice.get(c.url + path).want(200); outside.MatchString(got.body) {
			t.Errorf("%s: got %s, want only links below /kafka", path, outside.FindString(got.body))
		}
	}
	alice.get(strings.TrimSuffix(c.url, "/kafka")+"/topics").want(200, "orders")
	alice.get("/runbooks/stuck-group").want(200, "A group stands still").link("/runbooks/lag")
	alice.get("/runbooks/nothing").want(404)

	// ACLs
	rule := func(principal, resource, name string, more ...string) []string {
		return append([]string{"permission", "allow", "pattern", "literal", "principal", principal, "resource", resource, "name", name}, more...)
	}
	bob.post("/acls/edit", rule("bob", "topic", "*", "operation", "all")...).want(403)
	alice.post("/acls/edit", rule("bob", "topic", "orders")...).want(400, "Choose an operation")
	alice.post("/acls/edit", rule("bob", "topic", "ord*", "operation", "read")...).want(400, "no wildcard")
	alice.post("/acls/edit", rule("bob", "topic", "secret", "operation", "describe")...).want(200, "Added: allow User:bob to describe on topic secret", "1 ACL")
	edit := alice.get("/acls").link("/acls/edit?rule")
	if got := alice.get(edit).attribute(`name="name" value`); got != "secret" {
		t.Errorf("the form has the name %q, want the ACL's", got)
	}
	alice.post(edit, rule("bob", "topic", "orders", "consumer", "on")...).want(200, "read, describe on topic orders", "Deleted: allow User:bob to describe on topic secret", "2 ACLs")
	alice.get(edit).want(404)
	alice.post(`/acls/delete?`+form("rule", `{"principal":"User:bob"}`), "confirm", "delete").want(404)
	alice.post("/acls/edit", rule("bob", "group", "billing", "consumer", "on")...).want(200, "3 ACLs")

	// The history has only the topics that the user may see.
	lags := func(v *visitor) string {
		_, values, _ := strings.Cut(v.get("/groups/billing").attribute("data-series"), "],")
		return values
	}
	wait.Until(t, "a past sample of both topics, besides the current lag", func() error {
		if got := lags(alice); strings.Count(got, "3") < 2 {
			return fmt.Errorf("the plot has %s", got)
		}
		return nil
	})
	if got := lags(bob); strings.Count(got, "2") < 2 || strings.Contains(got, "3") {
		t.Errorf("bob's plot has %s, want only the 2 records of orders", got)
	}
	remove := alice.get("/acls?q=group").link("/acls/delete")
	bob.post(remove, "confirm", "delete").want(403)
	alice.post(remove, "confirm", "delete").want(200, "2 ACLs")

	// Queues
	c.workQueue()
	alice.await("/groups/workers?tab=queue", "Offset rejected by client. 1")
	alice.get("/groups/workers?tab=queue").want(200, "Locked 2 for up to 1 min", "jobs / 0 2–3 locked worker-1", "1 of 5")
	alice.get(alice.get("/groups/workers?tab=queue").link("/topics/dlq.jobs/records?filter")).want(200, "1 record found")
	bob.get("/groups/workers?tab=queue").want(403, "!worker-1")

	// Users
	dave := []string{"name", "dave", "password", "first-secret", "again", "first-secret"}
	bob.post("/users/new", dave...).want(403)
	if got := alice.post("/users/new", "name", "dave", "password", "first-secret", "again", "other").want(400, "differ"); strings.Contains(got.body, "first-secret") {
		t.Error("the form came back with the password, want it empty")
	}
	alice.post("/users/new", dave...).want(200, "dave SCRAM-SHA-256 SCRAM-SHA-512")
	alice.post("/users/new", dave...).want(409, "exists already")
	alice.post("/users/password?name=dave", "password", "second", "again", "second").want(200, "Changed the password")
	signedIn := c.signIn(l, "dave", "second")
	alice.post("/users/delete?name=dave", "confirm", "delete").want(200, "Deleted user dave")
	signedIn.await("/topics", loginPage)
	alice.get("/users/password?name=dave").want(404)

	// Settings and sizes
	alice.get("/topics/orders/settings?q=tombstones").want(200, "delete.retention.ms How long tombstones", "In milliseconds. 86400000 24 h")
	setting := "/settings/edit?kind=topic&name=orders&key=retention.ms"
	alice.post(setting, "value", "36h").want(200, "129600000")
	if got := alice.get(setting).want(200, "A value such as").attribute(`name="value" value`); got != "36h" {
		t.Errorf("the form has %q, want 36h", got)
	}
	alice.await("/topics", "B remote 0 B on disk")
	for line, want := range map[string]string{
		"topics list archive -b " + c.Bootstrap: `0B\+\d+B\(remote\)`, "topics describe archive -o json -b " + c.Bootstrap: `(?s)"size_bytes": 0,.*"remote_bytes": [1-9]`,
		"runbook docs/runbooks/stuck-group.md": "# A group stands still",
	} {
		if got, err := exec.Command(testkit.Binary(t), strings.Fields(line)...).CombinedOutput(); err != nil || !regexp.MustCompile(want).Match(got) {
			t.Errorf("%s: got %s and %v, want %s", line, got, err, want)
		}
	}
}
