package console

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestDeletingTheLastPermissionOpensNothingByAccident(t *testing.T) {
	slots.Parallel(t)
	const refusal = "would have no ACL left"
	c := start(t, testkit.CommandProperties(), properties{"allow.everyone.if.no.acl.found": "true"})
	shell := testkit.NewShell(t, c.Bootstrap)
	shell.MustRun(`set -e
chancery topics create orders other
chancery acls add --principal alice --operation read --topic orders --topic other --topic gone
chancery acls delete --topic gone --execute
echo '{manages: {acls: [alice]}, acls: [{principal: alice, topic: other, operations: read}]}' > acls.yaml`)
	for _, line := range []string{"acls delete --topic orders --execute", "apply -f acls.yaml --prune --execute"} {
		if got := shell.MustRun("! chancery " + line + " 2>&1"); !strings.Contains(got, refusal) {
			t.Errorf("%s: got %s, want %q", line, got, refusal)
		}
	}
	v := visit(t, c.url, nil)
	v.post(v.get("/acls?q=orders").links("Delete")[0], "confirm", "delete").want(400, refusal)
	if got := shell.MustRun("chancery acls delete --topic orders --force --execute 2>&1"); !strings.Contains(got, "Deleted 1 ACL") {
		t.Errorf("with --force: got %s, want the deletion", got)
	}
}

func TestATenantsLastPermissionOpensNothingByAccident(t *testing.T) {
	slots.Parallel(t)
	ofOperator := testkit.FreeAddress(t)
	ofTenant := testkit.FreeAddress(t)
	start(t, testkit.CommandProperties(), properties{
		"allow.everyone.if.no.acl.found": "true", "listeners": "PLAINTEXT://" + ofOperator + ",ACME://" + ofTenant,
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT", "tenant.listener.names": "ACME",
	})
	testkit.NewShell(t, ofOperator).MustRun("chancery tenants create acme listeners=ACME super.users=User:ANONYMOUS")
	shell := testkit.NewShell(t, ofTenant)
	shell.MustRun("chancery topics create orders && chancery acls add --principal alice --principal bob --operation read --topic orders")
	shell.MustRun("chancery acls delete --principal bob --execute")
	if got := shell.Run("chancery acls delete --principal alice --execute 2>&1"); !strings.Contains(got, "would have no ACL left") {
		t.Errorf("got %s, want a refusal", got)
	}
	if got := shell.MustRun("chancery configs get cluster"); strings.Contains(got, "authorizer") {
		t.Errorf("got %s, want none of the operator's settings", got)
	}
}
