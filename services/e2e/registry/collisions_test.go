package registry

import (
	"fmt"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// The id 1 means another schema in each registry, and the id 2 the same one.
func TestNothingBringsRecordsUnderAnotherSchemaUnasked(t *testing.T) {
	slots.Parallel(t)
	c := start(t, withRecoveryPoints(t))
	shell := c.Shell()
	shell.Env = append(shell.Env, "SELF="+c.Bootstrap, "ADMIN="+c.Admin)
	shell.MustRun(`set -e; for t in acme globex empty; do chancery tenants create $t; done
		chancery topics create orders harmless @acme/orders @acme/by-record @acme/harmless @acme/later @globex/copy`)
	acme := api{t: t, url: c.url + "/tenants/acme"}
	globex := api{t: t, url: c.url + "/tenants/globex"}
	for name, registry := range map[string]api{"operator": c.api, "acme": acme, "globex": globex} {
		registry.importAs(1, "orders-value", name)
		registry.importAs(2, "harmless-value", "common")
	}
	ids := []int32{c.register("later-value", "a"), acme.register("later-value", "a"), globex.register("x", "b")}
	if ids[0] != 3 || min(ids[1], ids[2]) < 1_000_000 || ids[1] == ids[2] {
		t.Errorf("got the new ids %v, want 3 for the operator, and one at a random place for each tenant", ids)
	}
	shell.MustRun(`set -e; for t in orders @acme/orders @acme/by-record; do chancery produce $t --value-schema 1 '{}'; done
		chancery produce @acme/harmless --value-schema 2 '{}'`)
	wait.Until(t, "a recovery point with the topics", func() error {
		if out := shell.Run("chancery topics restore @acme/harmless --as preview -o json"); !strings.Contains(out, `"end": 1`) {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})

	const collides = "the schema id 1, which means another schema"
	apply := func(file string) string { return "echo \"" + file + "\" | chancery apply -f - --execute" }
	for _, row := range []struct {
		command string
		// remedy is in the refusal, and empty if the command succeeds.
		remedy string
	}{
		{"chancery tenants share @acme/orders --with globex --as feed", "/shared/feed"},
		{"chancery tenants share @acme/orders --with globex --dry-run", "--accept-schema-collisions"},
		{"chancery tenants share @acme/orders --with globex --admin $ADMIN", "/shared/orders"},
		{"chancery tenants share orders --with globex", "/shared/orders"},
		{"chancery tenants share @acme/by-record --with globex", "/shared/by-record"},
		{apply("shares: {globex/feed: {topic: '@acme/orders'}}"), "accept-schema-collisions: true"},
		{"chancery topics restore @acme/orders --as @globex/back --execute", "the registry of @acme/orders"},
		{"chancery topics restore @acme/orders --as back --dry-run", "the operator's registry"},
		{"chancery links create in --source $SELF --topics orders --tenant globex", "the registry of the link's source"},
		{apply("links: {in: {source: '$SELF', topics: orders, tenant: globex}}"), "accept-schema-collisions: true"},
		{"chancery topics copy @acme/orders @globex/copy --execute", "--accept-schema-collisions"},

		{"chancery tenants share @acme/harmless --with globex --as same", ""},
		{"chancery tenants share @acme/later --with globex", ""},
		{"chancery tenants share @acme/orders --with empty", ""},
		{"chancery topics restore @acme/harmless --as @globex/restored --execute", ""},
		{"chancery topics copy @acme/harmless @globex/copy --execute", ""},
		{"chancery links create in --source $SELF --topics harmless --tenant globex", ""},
		{"chancery links alter in --topics 'harmless|orders'", "the registry of the link's source"},

		{apply("shares: {globex/feed: {topic: '@acme/orders', accept-schema-collisions: true}}"), ""},
		{"chancery tenants share @acme/orders --with globex --as feed", ""},
		{"chancery tenants share @acme/by-record --with globex --accept-schema-collisions --admin $ADMIN", ""},
		{"chancery topics restore @acme/orders --as @globex/back --execute --accept-schema-collisions", ""},
		{"chancery topics copy @acme/orders @globex/copy --execute --accept-schema-collisions", ""},
		{"chancery links alter in --topics 'harmless|orders' --accept-schema-collisions", ""},
	} {
		out := shell.Run(row.command)
		refused := row.remedy != ""
		if strings.Contains(out, "[exit status") != refused || strings.Contains(out, collides) != refused || !strings.Contains(out, row.remedy) {
			t.Errorf("%s: got %s\nwant refused=%v, with %q", row.command, out, refused, row.remedy)
		}
	}
	wait.Until(t, "diagnose to name the collisions", func() error {
		out := shell.Run("chancery diagnose")
		for _, want := range []string{"4 topics whose schema ids", "/shared/feed", "/shared/by-record", "topic @globex/back has", "topic @globex/orders has"} {
			if !strings.Contains(out, want) {
				return fmt.Errorf("got %s, want %s", out, want)
			}
		}
		return nil
	})
	// Nothing ends an accepted collision, so it must not fail every run.
	c.shows("chancery diagnose", "INFO 4 topics whose schema ids")
	c.shows("chancery diagnose --topic @globex/back", "WARNING 1 topic whose schema ids")
	shell.MustRun("chancery links alter in --rate 1MB")

	shell.MustRun("chancery tenants delete acme --delete-topics")
	stored := strings.TrimSpace(shell.MustRun("chancery recovery list -o name | grep -- '^_t.*-by-record$'"))
	restore := "chancery topics restore " + stored + " --as lost --execute"
	if out := shell.Run(restore); !strings.Contains(out, "was deleted with its tenant") || !strings.Contains(out, "[exit status 1]") {
		t.Errorf("got %s, want a refusal, because the ids cannot be compared", out)
	}
	shell.MustRun(restore + " --accept-schema-collisions")
}

func TestALinkSaysWhyItsIDsWereNotCompared(t *testing.T) {
	slots.Parallel(t)
	source := start(t, map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
	})
	source.register("orders-value", "theirs")
	source.Run("topics create orders")
	source.Run("acls add --deny --principal 'User:*' --operation all --topic _schemas")
	c := start(t, nil)
	c.register("invoices-value", "ours")
	const why = "schema ids were not compared, because the source's topic _schemas cannot be read: TOPIC_AUTHORIZATION_FAILED"
	c.shows("chancery links create in --topics orders --dry-run --source "+source.Bootstrap, why)
	c.shows("echo \"links: {in: {source: '"+source.Bootstrap+"', topics: orders}}\" | chancery apply -f -", why)
}
