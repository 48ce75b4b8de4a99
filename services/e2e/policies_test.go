package e2e_test

import (
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestTopicPolicies(t *testing.T) {
	slots.Parallel(t)
	acme := testkit.FreeAddress(t)
	admin := testkit.FreeAddress(t)
	console := testkit.FreeAddress(t)
	operator := testkit.FreeAddress(t)
	testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{
		"listeners": "PLAINTEXT://" + operator + ",ACME://" + acme, "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT",
		"tenant.listener.names": "ACME", "admin.listeners": admin, "console.listeners": "http://" + console,
	}})
	flags := map[string]string{operator: "-b", acme: "-b", admin: "--admin"}
	for _, step := range []struct {
		address, command string
		succeeds         bool
		want             string
	}{
		{operator, "tenants create acme listeners=ACME", true, "acme"},
		{acme, "topics create Old -c retention.ms=-1", true, "Old"},
		{operator, "policies set retention.ms --max 604800000 --dry-run", true, "@acme/Old  retention.ms  forever"},
		{admin, "policies set name --pattern [A-Z][a-z]+ --dry-run --json", true, "[]"},
		{operator, "policies check", true, "No violations"},
		{admin, "policies set retention.ms --max 604800000 --message <b>One-week.", true, "at most 7d"},
		{operator, "policies set name --pattern [a-z]+ --tenant acme", true, "a match of [a-z]+"},
		{acme, "policies check", false, "\nOld    name"},
		{acme, "policies list", true, "preallocate"},
		{acme, "policies remove preallocate --tenant acme", false, "Only the configs of topics"},
		{acme, "policies set name --pattern x --dry-run", false, "only for the operator"},
		{acme, "topics create orders -c retention.ms=-1", false, "<b>One-week (POLICY_VIOLATION)"},
		{acme, "topics create Orders", false, "Topic 'Orders' would have name=Orders; the policy requires a match of [a-z]+"},
		{acme, "topics create orders -c segment.ms=1", false, "at least 600000"},
		{operator, "topics create Orders -c segment.ms=1", true, "Orders"},
		{admin, "policies remove segment.ms --tenant acme", true, "removed"},
		{acme, "topics create orders -c segment.ms=1 -c deletion.protection.enable=true", true, "orders"},
		{acme, "produce orders x", true, ""},
		{acme, "topics trim orders --before end --execute", false, "deletion.protection.enable"},
		{acme, "topics delete orders", false, "Topic 'orders' is protected"},
		{operator, "tenants delete acme --delete-topics", false, "is protected"},
		{acme, "configs set topic orders deletion.protection.enable=false", true, ""},
		{operator, "tenants alter acme principals=User:alice", true, "alice"},
		{operator, "tenants delete acme --delete-topics", true, `Its principals "User:alice" can log in nowhere`},
		{operator, "tenants release acme principals=User:alice --dry-run", true, "nothing was changed"},
		{admin, "tenants release acme principals=User:alice", true, "released"},
		{operator, "tenants release acme principals=User:alice", false, "released already"},
		{operator, "tenants create acme principals=User:alice", true, "alice"},
		{operator, "tenants open acme", false, "first remove them"},
		{operator, "tenants alter acme principals=", true, "acme"},
		{operator, "tenants open acme", true, "opened"},
	} {
		out, err := exec.Command(testkit.Binary(t), append(strings.Fields(step.command), flags[step.address], step.address)...).CombinedOutput()
		if (err == nil) != step.succeeds || !strings.Contains(string(out), step.want) {
			t.Errorf("chancery %s: got %v and\n%s\nwant success: %t, and %q", step.command, err, out, step.succeeds, step.want)
		}
	}
	resp, err := http.Get("http://" + console + "/new-topic")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if page, _ := io.ReadAll(resp.Body); !strings.Contains(string(page), "&lt;b&gt;One-week.") {
		t.Errorf("got the page\n%s\nwant the rule's message as text", page)
	}
}
