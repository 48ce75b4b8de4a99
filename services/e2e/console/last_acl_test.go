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
