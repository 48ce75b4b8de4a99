package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestSchemaPages(t *testing.T) {
	slots.Parallel(t)
	address := testkit.FreeAddress(t)
	c := start(t, properties{"schema.registry.listeners": address})
	v := visit(t, c.url, nil)
	v.get("/schemas").want(200, "No subjects")

	client, err := sr.NewClient(sr.URLs("http://" + address))
	check(t, err)
	for _, kind := range []string{"int", "long"} {
		for _, subject := range []string{"orders-value", "a/<b>"} {
			_, err := client.CreateSchema(t.Context(), subject, sr.Schema{Schema: `{"type":"record","name":"R","fields":[{"name":"id","type":"` + kind + `"}]}`})
			check(t, err)
		}
	}
	v.get("/schemas?q=orders").want(200, "orders-value AVRO 2 2", "!a/<b>")
	v.get("/schemas/subject?"+form("name", "a/<b>")).
		want(200, "a/<b>", "BACKWARD", "Version 2 can read version 1", "Version 1 cannot read version 2", `+ "type": "long"`)
	v.get("/schemas/subject?name=orders-value&version=1").want(200, `"type": "int"`, "!Changes from")
	v.get("/schemas/subject?name=orders-value&from=3").want(404, "Version 3 not found")
	v.get("/schemas/subject?name=orders-value&version=x").want(400, "must be a number")
}

func TestTheOperatorUsesTheRegistryOfATopicsTenant(t *testing.T) {
	slots.Parallel(t)
	address := testkit.FreeAddress(t)
	c := start(t, properties{"schema.registry.listeners": address})
	testkit.CreateTenant(t, c.Admin, "acme")
	t.Log(testkit.NewShell(t, c.Bootstrap).Run("chancery topics create @acme/orders"))
	for path, field := range map[string]string{"": "minutes", "/tenants/acme": "loaves"} {
		client, err := sr.NewClient(sr.URLs("http://" + address + path))
		check(t, err)
		text := `{"type":"record","name":"R","fields":[{"name":"` + field + `","type":"int"}]}`
		_, err = client.CreateSchema(t.Context(), "orders-value", sr.Schema{Schema: text})
		check(t, err)
	}
	v := visit(t, c.url, nil)
	topic := v.get("/topics?q=orders").attribute("<th><a href")
	v.post(topic+"/send", "value", `{"loaves":12}`, "value-format", "schema").want(200)
	v.get(topic+"/records").want(200, "loaves", "!minutes")
}

func TestFormsRefuseRecordsWhoseIDsMeanOtherSchemas(t *testing.T) {
	slots.Parallel(t)
	address := testkit.FreeAddress(t)
	c := start(t, properties{"schema.registry.listeners": address})
	for name, text := range map[string]string{"acme": `"int"`, "globex": `"string"`} {
		testkit.CreateTenant(t, c.Admin, name)
		client, err := sr.NewClient(sr.URLs("http://" + address + "/tenants/" + name))
		check(t, err)
		check(t, client.SetMode(t.Context(), sr.ModeImport)[0].Err)
		_, err = client.RegisterSchema(t.Context(), "orders-value", sr.Schema{Schema: text}, 1, 1)
		check(t, err)
	}
	testkit.NewShell(t, c.Bootstrap).MustRun("chancery topics create @acme/orders @globex/copy && chancery produce @acme/orders --value-schema 1 7")
	v := visit(t, c.url, nil)
	const collides = "the schema id 1, which means another schema"
	v.post("/tenants/acme/share", "topic", "orders", "reader", "globex").want(422, collides, "/shared/orders")
	v.post("/tenants/acme/share", "topic", "orders", "reader", "globex", "accept-schema-collisions", "on").want(200, "Shared @acme/orders")
	resend := v.get("/topics?q=acme/orders").attribute("<th><a href") + "/records/0/0/resend"
	v.post(resend, "to", "@globex/copy").want(409, collides, "Send anyway")
	v.post(resend, "to", "@globex/copy", "anyway", "").want(200, "Resent to @globex/copy")
}
