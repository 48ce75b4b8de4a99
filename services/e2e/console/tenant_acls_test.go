package console

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestTheOperatorManagesATenantsACLs(t *testing.T) {
	slots.Parallel(t)
	open := testkit.FreeAddress(t)
	own := testkit.FreeAddress(t)
	c := start(t, testkit.CommandProperties(), properties{
		"listeners":                      "PLAINTEXT://" + open + ",ACME://" + own,
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT",
		"tenant.listener.names":          "ACME",
	})
	adminPort := visit(t, "http://"+c.Admin, nil)
	adminPort.post("/tenants/acme/create?listeners=ACME").want(200)
	adminPort.post("/tenants/globex/create").want(200)
	stored := strings.TrimSpace(c.Run("topics create @acme/orders -o name"))
	principal := "User:" + strings.TrimSuffix(stored, "orders") + "ANONYMOUS"
	wantWrite := func(want error) {
		t.Helper()
		producer := connect(t, own, kgo.DisableIdempotentWrite())
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); !errors.Is(err, want) {
			t.Errorf("the tenant's write: got %v, want %v", err, want)
		}
	}
	says := func(line, want string) {
		t.Helper()
		if got := c.Shell().Run("chancery " + line); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %q", line, got, want)
		}
	}

	c.Run("acls add --principal @acme/ANONYMOUS --producer --topic orders")
	wantWrite(nil)
	const denial = " --principal @acme/ANONYMOUS --deny --operation write --topic @acme/orders"
	c.Run("acls add" + denial)
	wantWrite(kerr.TopicAuthorizationFailed)

	// The same rule from another tool is stored in the same form.
	_, err := kadm.NewClient(connect(t, open)).CreateACLs(t.Context(),
		kadm.NewACLs().Deny(principal).DenyHosts("*").Topics(stored).ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite))
	check(t, err)
	says("acls delete --execute"+denial, "Deleted 1 ACL")
	wantWrite(nil)

	v := visit(t, c.url, nil)
	denialOf := func(topic string) []string {
		return []string{"permission", "deny", "pattern", "literal", "principal", "@acme/ANONYMOUS", "resource", "topic", "name", topic, "operation", "write"}
	}
	v.post("/acls/edit", denialOf("@acme/orders")...).want(200, "Added", "4 ACLs")
	wantWrite(kerr.TopicAuthorizationFailed)
	v.get("/acls?q="+principal).want(200, "4 ACLs", "deny")
	v.get("/acls?q=@acme/ANONYMOUS+deny").want(200, "4 ACLs", "write", "!describe")

	v.post("/acls/edit", denialOf("@globex/orders")...).want(400, "only its own tenant")
	says("acls add --principal @acme/ANONYMOUS --operation read --topic @globex/orders", "only its own tenant")
	says("acls list --topic @acme/orders", "only with --principal")
	says("acls add --principal @acme/User:bob --operation read --topic orders", "the type comes first")
	c.Run("acls add --principal @@acme/namesake --operation read --topic orders")
	v.get("/acls").want(200, "User:@@acme/namesake", "Tenants have ACLs")
	v.get("/acls?q=@acme/").want(200, "User:@acme/ANONYMOUS")
}
