package console

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/console"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

const sentAlready = "had been sent already"

// startForForms starts a cluster with ACLs and tenants. The operator also has a listener with SCRAM, on which pat has a PLAIN password.
// The console of the tenants is at tenantsURL.
func startForForms(t *testing.T) (c *consoleServer, tenantsURL string) {
	tenantsURL = "http://" + testkit.FreeAddress(t)
	c = start(t, testkit.CommandProperties(), properties{
		"listeners":                      "PLAINTEXT://" + testkit.FreeAddress(t) + ",SHARED://" + testkit.FreeAddress(t) + ",STAFF://" + testkit.FreeAddress(t),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SHARED:SASL_PLAINTEXT,STAFF:SASL_PLAINTEXT",
		"tenant.listener.names":          "SHARED",
		"sasl.enabled.mechanisms":        "SCRAM-SHA-512",
		"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                    "User:ANONYMOUS",
		"console.listeners":              "http://" + testkit.FreeAddress(t) + "," + tenantsURL,
		"console.listener.names":         "PLAINTEXT,SHARED",
		"console.session.secret":         sessionSecret,

		"listener.name.staff.sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
		"listener.name.staff.plain.sasl.jaas.config":  `org.apache.kafka.common.security.plain.PlainLoginModule required user_pat="p";`,
	})
	return c, tenantsURL
}

// state returns all that forms change, except passwords.
func (c *consoleServer) state() string {
	ctx := c.t.Context()
	admin := kafkaadmin.New(c.Client)
	var parts []any
	add := func(part any, err error) {
		if !kafkaadmin.Unanswered(err) && err != nil { // A cluster may have ACLs off, or no groups yet.
			part = err.Error()
		}
		parts = append(parts, part)
	}
	topics, err := admin.Topics(ctx)
	check(c.t, err)
	for _, t := range slices.DeleteFunc(topics, func(t kafkaadmin.Topic) bool { return t.Internal }) {
		bounds, err := admin.Bounds(ctx, t.Partitions, kafkaadmin.ReadUncommitted)
		add(fmt.Sprint(t.Name, t.ID, bounds), err)
		add(admin.ChangedConfigsOf(ctx, kafkaadmin.TopicResource, []string{t.Name}))
	}
	groups, err := c.AdminClient.ListGroups(ctx)
	check(c.t, err)
	for _, group := range groups.Groups() {
		offsets, err := c.AdminClient.FetchOffsets(ctx, group)
		add(fmt.Sprint(group, offsets.Offsets().Sorted()), err)
	}
	add(admin.Quotas(ctx, nil))
	add(admin.ACLs(ctx))
	add(admin.Credentials(ctx))
	add(report.Tenants.Get(ctx, c.Client, report.TenantQuery{}))
	add(report.Shares.Get(ctx, c.Client, report.Query{}))
	balancer, err := report.Balancer.Get(ctx, c.Client, report.BalancerQuery{})
	add(len(balancer.Rows) > 0 && balancer.Rows[0].Paused, err)
	text, err := json.Marshal(parts)
	check(c.t, err)
	return string(text)
}

// formCase is how to use one form.
type formCase struct {
	route string
	// before are the commands that make the form's subject, and gone those that delete it. A form that makes its subject has neither.
	before, gone string
	// page has the form, or else the link that begins with link.
	page, link string
	enter      []string
	// button is set if the form needs no entry to do its work.
	button bool
	notice string
}

func (f formCase) open(v *visitor) *response {
	v.t.Helper()
	page := v.get(f.page).want(200)
	if f.link == "" {
		return page
	}
	_, rest, found := strings.Cut(page.body, `href="`+f.link)
	if !found {
		v.t.Fatalf("%s: want a link to %s, got %.2000s", f.page, f.link, page.text)
	}
	return v.get(f.link + (&response{body: `="` + rest}).attribute("")).want(200)
}

// try sends a form unchanged, then filled in, then twice more, and at last after its subject was deleted.
func (f formCase) try(c *consoleServer, v *visitor, run func(string)) {
	c.t.Helper()
	idle := func(when string, by *visitor, sent filled) *response {
		c.t.Helper()
		before := c.state()
		got := by.send(sent)
		if after := c.state(); after != before || strings.Contains(got.body, "notice good") {
			c.t.Errorf("%s, %s: got %.900s\nand the state %s\nwant no change from %s", f.route, when, got.text, after, before)
		}
		return got
	}
	run(f.before)
	if !f.button {
		idle("unchanged", v, f.open(v).form())
	}
	sent := f.open(v).form(f.enter...)
	stale := f.open(v).form(f.enter...)
	secondClick := v.copy() // It has not got the cookies of the first answer.
	v.send(sent).want(200, f.notice)
	idle("clicked twice", secondClick, sent).want(200, sentAlready)
	idle("reloaded", v, sent).want(200, sentAlready)
	run(f.gone)
	idle("without its subject", v, stale)
}

func formCases() []formCase {
	const topic, noTopic = "topics create t; echo a | chancery produce t", "topics delete t"
	const group, noGroup = topic + "; chancery groups reset g --topic t --to start --execute", "groups delete g; chancery " + noTopic
	const tenant, noTenant = "tenants create acme", "tenants delete acme"
	const shared = tenant + "; chancery tenants create reader; chancery topics create @acme/s"
	const user = "echo p | chancery users set u"
	return []formCase{
		{route: "/new-topic", page: "/new-topic", enter: []string{"name", "new"}, notice: "Created topic"},
		{route: "/topics/{topic}/send", before: topic, gone: noTopic, page: "/topics/t/send", enter: []string{"value", "v"}, notice: "Sent to"},
		{route: "/topics/{topic}/records/{partition}/{offset}/resend", before: topic, gone: noTopic, page: "/topics/t/records/0/0/resend", button: true, notice: "Resent"},
		{route: "/topics/{topic}/grow", before: topic, gone: noTopic + "; chancery topics create t", page: "/topics/t/grow", enter: []string{"total", "3"}, notice: "now has 3"},
		{route: "/topics/{topic}/delete", gone: topic, page: "/topics/t/delete", enter: []string{"confirm", "t"}, notice: "Deleted topic"},
		{route: "/topics/{topic}/empty", gone: noTopic + "; chancery " + topic, page: "/topics/t/empty", enter: []string{"confirm", "t"}, notice: "Deleted all"},
		{route: "/settings/edit", gone: noTopic, page: "/settings/edit?kind=topic&name=t&key=retention.ms", enter: []string{"value", "30 Days"}, notice: "Set retention.ms"},
		{route: "/groups/{group}/reset", before: group, gone: noGroup, page: "/groups/g/reset?to=end", button: true, notice: "Reset the offsets"},
		{route: "/groups/{group}/delete", before: group, gone: noTopic, page: "/groups/g/delete", enter: []string{"confirm", "delete"}, notice: "Deleted group"},
		{route: "/transactions/terminate", page: "/transactions/terminate?id=open", enter: []string{"confirm", "terminate"}, notice: "Terminated"},
		{route: "/nodes/elect", page: "/nodes", button: true},
		{route: "/balance/pause", page: "/balance", button: true, notice: "is paused"},
		{route: "/balance/resume", page: "/balance", button: true, notice: "has resumed"},
		{route: "/quotas/edit", page: "/quotas/edit", enter: []string{"user", "u", "value", "1MB"}, notice: "Set producer_byte_rate"},
		{route: "/quotas/edit", gone: "quotas delete --user u", page: "/quotas", link: "/quotas/edit?", enter: []string{"value", "2MB"}, notice: "to 2MB"},
		{route: "/acls/edit", page: "/acls/edit", enter: []string{"principal", "u", "name", "t", "operation", "read"}, notice: "Added"},
		{route: "/acls/edit", page: "/acls", link: "/acls/edit?", enter: []string{"operation", "write"}, notice: "Deleted: allow"},
		{route: "/acls/delete", page: "/acls", link: "/acls/delete?", enter: []string{"confirm", "delete"}, notice: "Deleted: allow"},
		{route: "/users/new", page: "/users/new", enter: []string{"name", "u", "password", "p", "again", "p"}, notice: "Created user"},
		{route: "/users/password", gone: "users delete u", page: "/users/password?name=u", enter: []string{"password", "q", "again", "q"}, notice: "Changed the password"},
		{route: "/users/delete", before: "version; " + user, page: "/users/delete?name=u", enter: []string{"confirm", "delete"}, notice: "Deleted user"},
		{route: "/tenants/new", page: "/tenants/new", enter: []string{"name", "fresh"}, notice: "is ready"},
		{route: "/tenants/{tenant}/limits", before: tenant, gone: noTenant + "; chancery " + tenant, page: "/tenants/acme/limits", enter: []string{"max.topics", "1,000"}, notice: "Changed max.topics"},
		{route: "/tenants/{tenant}/suspend", gone: noTenant, page: "/tenants/acme/suspend", enter: []string{"confirm", "acme"}, notice: "Suspended"},
		{route: "/tenants/{tenant}/resume", before: tenant + "; chancery tenants suspend acme", gone: noTenant, page: "/tenants?name=acme", button: true, notice: "Resumed"},
		{route: "/tenants/{tenant}/share", before: shared, gone: "topics delete @acme/s", page: "/tenants/acme/share", enter: []string{"topic", "s", "reader", "reader"}, notice: "Shared"},
		{
			route: "/tenants/{tenant}/unshare", before: "topics create @acme/s; chancery tenants share @acme/s --with reader", page: "/tenants/reader/unshare?topic=@acme/s",
			enter: []string{"confirm", "reader"}, notice: "Stopped sharing",
		},
	}
}

func TestEveryFormChangesOnce(t *testing.T) {
	slots.Parallel(t)
	c, _ := startForForms(t)
	v := visit(t, c.url, nil)
	shell := testkit.NewShell(t, c.Bootstrap)
	run := func(commands string) {
		t.Helper()
		if commands != "" {
			shell.MustRun("set -e; chancery " + commands)
		}
	}
	c.topic("held", 1)
	c.begin("held", "open", "k", 0)
	// No client can leave a transaction hanging, and a mirror needs a second cluster: TestMirrors tries its forms.
	const abort = "/transactions/abort/{topic}/{partition}/{offset}"
	v.get("/transactions/abort/held/0/0").want(422, "!to confirm")
	v.post("/transactions/abort/absent/0/0", "confirm", "abort").want(404)
	tried := []string{abort, "/mirrors/{topic}/pause", "/mirrors/{topic}/resume"}
	for _, f := range formCases() {
		tried = append(tried, f.route)
		switch f.route {
		case "/nodes/elect", "/transactions/terminate": // Their subjects cannot be deleted.
			sent := f.open(v).form(f.enter...)
			v.send(sent).want(200, f.notice, "!"+sentAlready)
			v.send(sent).want(200, sentAlready)
		default:
			f.try(c, v, run)
		}
	}
	for _, route := range console.ChangingPaths() {
		if !slices.Contains(tried, route) {
			t.Errorf("the form at %s is not tried: want a row in formCases", route)
		}
	}
}

func TestFormsDoWhatTheySayInCI(t *testing.T) {
	slots.Parallel(t)
	c, tenantsURL := startForForms(t)
	shell := testkit.NewShell(t, c.Bootstrap)
	for _, name := range []string{"orders", "payments"} {
		c.topic(name, 1, kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c"))
	}
	for name, test := range map[string]func(*testing.T, *visitor){
		"an undo survives a reload, Back and a refusal": func(_ *testing.T, v *visitor) {
			c.Commit("undone", "orders", 1)
			v.await("/groups/undone/reset?to=end", "2 skipped")
			apply := v.get("/groups/undone/reset?to=end").form()
			v.send(apply).want(200, "Applied")
			reloaded := v.send(apply).want(200, "orders / 0 1 3")
			v.get("/groups/undone/reset?to=end").want(200, "has these offsets already", "Preview the return")
			v.get("/groups/undone/reset?back").want(200, "orders / 0 3 1")
			member := c.NewClient(kgo.ConsumerGroup("undone"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
			v.await("/groups/undone", "Stable")
			refused := v.send(reloaded.form("undo", "")).want(422, "Undo")
			member.Close()
			v.send(refused.form("undo", "")).want(200, "Restored the previous", "Lag in records 2")
			v.send(apply).want(200, sentAlready)
			v.get("/groups/undone").want(200, "Lag in records 2")
		},
		"a reset applies what it has previewed": func(_ *testing.T, v *visitor) {
			c.Commit("edited", "orders", 2)
			v.await("/groups/edited/reset?to=start", "2 read again")
			preview := v.get("/groups/edited/reset?to=start")
			v.send(preview.form("to", "end")).want(200, "new preview", "1 skipped", "!Applied")
			c.Commit("edited", "orders", 3)
			v.send(preview.form()).want(409, "new preview", "3 read again")
		},
		"a list may have commas": func(t *testing.T, v *visitor) {
			v.get("/groups/listed/reset?"+form("to", "end", "topics", "orders, payments")).want(200, "Partitions 2")
			wantText(t, shell.Run("chancery groups reset listed --to end -t 'orders, payments:0'"), "payments", "orders", "!rror")
		},
		"a retention needs a unit": func(t *testing.T, v *visitor) {
			v.post("/settings/edit?kind=topic&name=payments&key=retention.ms", "value", "30").want(400, "needs a unit")
			v.post("/settings/edit?kind=cluster&key=log.retention.bytes", "value", "30").want(400, "needs a unit")
			v.post("/new-topic", "name", "short", "configs", "retention.ms=30").want(400, "needs a unit")
			v.post("/tenants/new", "name", "short", "user", "admin", "configs", "log.retention.ms=30").want(400, "needs a unit")
			wantText(t, shell.Run("chancery topics create plain retention.ms=30 preallocate=off -p ' 2' && chancery configs get topic plain"), "30ms", "false")
		},
		"an inherited value can be set on purpose": func(_ *testing.T, v *visitor) {
			v.send(v.get("/settings/edit?kind=topic&name=orders&key=segment.ms").form("own", "")).want(200, "Set segment.ms")
		},
		"a wrong word gets a message": func(_ *testing.T, v *visitor) {
			asked := v.post("/settings/edit?kind=topic&name=orders&key=retention.bytes", "value", "1B").want(200, "Data loss")
			v.send(asked.form("confirm", "yes")).want(400, `you typed "yes"`)
		},
		"a refusal comes before the confirmation": func(_ *testing.T, v *visitor) {
			c.CreateTopic("protected", 1, -1, "deletion.protection.enable=true")
			c.CreateTopic("compacted", 1, -1, "cleanup.policy=compact")
			v.get("/topics/protected/delete").want(422, "is protected", "!to confirm")
			v.get("/topics/compacted/empty").want(422, "lacks delete", "!to confirm")
			v.get("/groups/absent/delete").want(404)
			v.get("/transactions/terminate?id=absent").want(404)
			v.get("/topics/compacted/delete").want(200, "no recovery points", "See Recovery")
		},
		"New tenant edits none": func(t *testing.T, v *visitor) {
			shell.MustRun("chancery tenants create bare max.topics=7")
			v.post("/tenants/new", "name", "bare", "user", "admin").want(409, "exists already")
			wantText(t, shell.Run("chancery tenants create bare max.topics=9 --user admin"), "exists already with max.topics=7")
		},
		"a tenant keeps its only super user": func(t *testing.T, v *visitor) {
			ready := v.post("/tenants/new", "name", "solo", "user", "admin").want(200, "console is at "+tenantsURL)
			_, password, _ := strings.Cut(ready.text, "sasl.password=")
			own := visit(t, tenantsURL, nil)
			own.post("/login?next=/users", "user", "@solo/admin", "password", strings.Fields(password)[0]).want(200, "Signed in")
			own.post("/users/delete?name=admin", "confirm", "delete").want(409, "only super user")
		},
		"a form after its session leads to a page": func(t *testing.T, v *visitor) {
			shell.MustRun("chancery tenants create late; echo p | chancery users set @late/u")
			own := visit(t, tenantsURL, nil)
			login := own.post("/mirrors/m/pause").want(200, "nothing was changed")
			own.send(login.form("user", "@late/u", "password", "p")).want(200, "Signed in", "!Not found")
		},
		"Edit changes the opened quota": func(_ *testing.T, v *visitor) {
			shell.MustRun("chancery quotas set --user first producer_byte_rate=1MB; chancery quotas set --user taken producer_byte_rate=1MB")
			opened := formCase{page: "/quotas?q=first", link: "/quotas/edit?"}.open(v)
			v.send(opened.form("user", "taken")).want(409, "already")
			v.send(opened.form("user", "second", "key", "consumer_byte_rate")).want(200, "user second consumer_byte_rate", "!user first")
			opened = formCase{page: "/quotas?q=second", link: "/quotas/edit?"}.open(v)
			v.send(opened.form("user", "other", "remove", "")).want(200, "Removed consumer_byte_rate for user=second", "!user second")
		},
		"a tenant has a default quota": func(t *testing.T, v *visitor) {
			shell.MustRun("chancery tenants create acme")
			wantText(t, shell.Run("chancery quotas set --user '@acme/*' consumer_byte_rate=1MB; chancery diagnose"), "!nobody", "!warning:")
			v.post("/quotas/edit", "user", "@acme/*", "key", "producer_byte_rate", "value", "1MB").want(200, "!nobody", "!did you mean")
			opened := formCase{page: "/quotas?q=@acme", link: "/quotas/edit?"}.open(v)
			wantText(t, opened.form().fields.Get("user"), "@acme/*")
			v.send(opened.form("value", "3MB")).want(200, "to 3MB", "!in the place")
		},
		"a password from a file remains": func(t *testing.T, v *visitor) {
			const remains = "PLAIN password on listener STAFF"
			wantText(t, shell.Run("echo p | chancery users set pat"), remains)
			v.post("/users/password?name=pat", "password", "q", "again", "q").want(200, remains)
			v.send(v.get("/users/delete?name=pat").want(200, remains).form("confirm", "delete")).want(200, "Deleted user", remains)
		},
	} {
		t.Run(name, func(t *testing.T) { test(t, visit(t, c.url, nil)) })
	}
}

func TestChangesDuringAnOutage(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1})
	v := visit(t, consoleOf(t, p, "gateway-1"), nil)
	v.post("/new-topic", "name", "t", "partitions", "8", "replicas", "2").want(200)
	p.Stop("storage-2")
	v.post("/nodes/elect").want(200, "Nodes and disks", "not all could", "ode 2 is down or not in sync, so it cannot lead 4 partitions")

	save := v.get("/settings/edit?kind=topic&name=t&key=segment.ms").form("value", "1h")
	p.Pause("controller-1")
	defer p.Resume("controller-1")
	command := make(chan string)
	go func() {
		command <- testkit.NewShell(t, p.Bootstrap[0]).Run("chancery configs set topic t segment.ms=2h")
	}()
	v.send(save).want(504, "may have been made")
	wantText(t, <-command, "have been made")
}

// wantText checks that a text has each part, or with a leading "!" has not.
func wantText(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if part, absent := strings.CutPrefix(part, "!"); strings.Contains(got, part) == absent {
			t.Errorf("got %.1500s\nwant %q", got, parts)
		}
	}
}
