package onboard

import (
	"fmt"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit/pki"
)

func listener(name, address, mechanism string) report.Listener {
	return report.Listener{Name: name, Address: address, Protocol: "SASL_PLAINTEXT", Mechanisms: []string{mechanism}}
}

func TestPlan(t *testing.T) {
	const admin, shared = "_t1aaaaa-admin", "@acme/admin at [a:3 b:3]"
	for name, c := range map[string]struct {
		request Request
		exists  bool
		topics  int
		// users has a name for each password.
		users, missing []string
		want           string
	}{
		"new":                {want: "create [User:admin] " + shared},
		"more super users":   {request: Request{Configs: map[string][]string{"super.users": {"Group:a"}}}, want: "create [Group:a;User:admin]"},
		"own listener":       {request: Request{Configs: map[string][]string{"listeners": {"spare"}}}, want: "] admin at [a:4]"},
		"chosen listener":    {request: Request{Listener: "spare"}, want: "@acme/admin at [a:4]"},
		"in a pool":          {request: Request{Configs: map[string][]string{"gateway.pool": {"gold"}}}, want: "at [gold:3 a:3 b:3]"},
		"another's":          {request: Request{Listener: "globex"}, want: "leads to tenant globex"},
		"without SCRAM":      {request: Request{Listener: "oauth"}, want: "has no SCRAM"},
		"unknown listener":   {request: Request{Listener: "x"}, want: `"x" is not among them`},
		"a silent gateway":   {missing: []string{"gateway 3 does not answer"}, want: shared},
		"the name is taken":  {users: []string{"@acme/admin"}, want: "choose another name"},
		"no password yet":    {exists: true, want: "alter [Group:ops;User:admin] " + shared},
		"one password":       {exists: true, users: []string{admin}, want: "cannot be shown again"},
		"another's password": {exists: true, users: []string{"_t2bbbbb-admin"}, want: "alter "},
		"complete":           {exists: true, users: []string{admin, admin}, want: "cannot be shown again"},
		"with topics":        {exists: true, topics: 1, want: "has topics or users"},
		"with another user":  {exists: true, users: []string{"_t1aaaaa-bob"}, want: "has topics or users"},
		"updated":            {request: Request{Update: true}, exists: true, topics: 1, users: []string{admin, admin}, want: "alter "},
	} {
		in := cluster{
			tenants: []report.Tenant{{Name: "globex", Configs: map[string]string{"prefix": "_t2bbbbb-", "listeners": "GLOBEX"}}},
			listeners: report.Result[report.Listener]{Gaps: report.Gaps{Missing: c.missing}, Rows: []report.Listener{
				listener("OAUTH", "a:1", "OAUTHBEARER"), listener("GLOBEX", "a:2", "SCRAM-SHA-512"), listener("SHARED", "a:3", "SCRAM-SHA-512"),
				listener("SPARE", "a:4", "SCRAM-SHA-256"), listener("SHARED", "b:3", "SCRAM-SHA-512"), listener("SHARED", "b:3", "SCRAM-SHA-512"),
			}},
		}
		pooled := listener("SHARED", "gold:3", "SCRAM-SHA-512")
		pooled.Pool = "gold"
		in.listeners.Rows = append(in.listeners.Rows, pooled)
		if c.exists {
			configs := map[string]string{"prefix": "_t1aaaaa-", "super.users": "Group:ops"}
			in.tenants = append(in.tenants, report.Tenant{Name: "acme", Topics: c.topics, Configs: configs})
		}
		for _, user := range c.users {
			in.credentials = append(in.credentials, kafkaadmin.Credential{User: user})
		}
		c.request.Tenant = "acme"
		c.request.User = "admin"
		p, err := in.plan(c.request)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintln(p.action, p.request.Configs["super.users"], p.Client.Username, "at", p.Client.Bootstrap, p.Warnings)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestTheCAComesFromTheOperatorIfTheGatewayLacksIt(t *testing.T) {
	ca := pki.New(t)
	l := report.Listener{Name: "SHARED", Protocol: "SASL_SSL", Chain: ca.Issue("server").TLS.Certificate[:1]}
	client, warnings := newClient([]report.Listener{l, l}, Request{Roots: ca.Pool})
	if strings.Count(client.CA, "BEGIN CERTIFICATE") != 1 || warnings != nil {
		t.Errorf("got %q and the warnings %q, want one CA", client.CA, warnings)
	}
	client, warnings = newClient([]report.Listener{l}, Request{Roots: pki.New(t).Pool})
	if client.CA != "" || len(warnings) != 1 {
		t.Errorf("with another CA: got %q and the warnings %q, want only a warning", client.CA, warnings)
	}
}

func TestOnlyAUserThatHasNeverHadAPasswordGetsOne(t *testing.T) {
	for name, c := range map[string]struct {
		superUsers, user string
		keeps            bool
	}{
		"it has a password":      {"User:admin", "admin", true},
		"it was deleted":         {"User:admin", "bob", true},
		"it is no super user":    {"", "admin", true},
		"it is new":              {"User:bob", "bob", false},
		"the first run has died": {"User:admin", "", false},
	} {
		in := cluster{
			tenants:   []report.Tenant{{Name: "acme", Configs: map[string]string{"prefix": "_t1aaaaa-", "super.users": c.superUsers}}},
			listeners: report.Result[report.Listener]{Rows: []report.Listener{listener("SHARED", "a:3", "SCRAM-SHA-512")}},
		}
		if c.user != "" {
			in.credentials = []kafkaadmin.Credential{{User: "_t1aaaaa-" + c.user}}
		}
		p, err := in.plan(Request{Tenant: "acme", User: "admin", Update: true, KeepPassword: true})
		if err != nil || p.KeepsPassword != c.keeps {
			t.Errorf("%s: got %+v and %v, want the password to be kept: %t", name, p, err, c.keeps)
		}
	}
}
