package registry

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit/slots"
)

// shows runs a shell's line, which may fail, and checks that its output has some texts.
func (c *registryServer) shows(line string, texts ...string) {
	c.t.Helper()
	out := c.Shell().Run(line)
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			c.t.Errorf("%s: want %q in:\n%s", line, text, out)
		}
	}
}

func TestAnImportKeepsIDsAndGoesOn(t *testing.T) {
	slots.Parallel(t)
	source := start(t, nil)
	c := start(t, nil)
	source.register("orders-value", "first")
	source.register("orders-value", "second")
	source.register("a%2Fb", "third")
	source.want("DELETE /subjects/orders-value/versions/1", "", "1")
	source.Run("schemas set-level orders-value full")
	source.want("POST /subjects/a-list/versions",
		`{"schema":"{\"type\":\"array\",\"items\":\"R\"}","references":[{"name":"R","subject":"orders-value","version":2}]}`, `"id":4,`)

	c.shows("chancery schemas import "+source.url+"; chancery schemas list", "This is a preview", "No subjects")
	c.Run("schemas import --execute " + source.url)
	c.shows("chancery schemas list 'a*'; echo end", "FORMAT a-list 1 4 AVRO a/b 1 3 AVRO end")
	c.want("GET /subjects/orders-value/versions", "", "[2]")
	c.want("GET /schemas/ids/1", "", "first")
	c.want("GET /config/orders-value", "", `"FULL"`)
	c.shows("chancery schemas import --execute "+source.url, "has all versions")

	c.want("POST /subjects/here/versions", avro("here"), `"id":5,`)
	source.register("there", "there")
	c.shows("chancery schemas import --execute "+source.url, "id 5 is here@1 here", "nothing was changed", "[exit status 1]")
}

func TestAMistypedSubjectIsNoted(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	c.shows(`echo '"int"' > int.avsc; chancery schemas check order-value int.avsc`, "compatible", "order-value has no versions")
	c.shows("chancery schemas set-level order-value none", "NONE", "order-value has no versions")
	c.Run("schemas register order-value int.avsc")
	if out := c.Run("schemas set-level order-value full"); strings.Contains(out, "no versions") {
		t.Errorf("got a note about a subject that exists:\n%s", out)
	}
	c.shows("chancery schemas set-level order-value strict", "expected NONE, BACKWARD", "[exit status 2]")
}

func TestAnImportNoticesAnIDWithOtherMessageIndexes(t *testing.T) {
	slots.Parallel(t)
	register := func(c *registryServer, notes string) {
		text := `syntax = 'proto3'; message Payment { ` + notes + ` message Charge {} message Refund {} }`
		c.want("POST /subjects/s/versions", `{"schemaType":"PROTOBUF","schema":"`+text+`"}`, `"id":1,`)
	}
	source := start(t, nil)
	c := start(t, nil)
	register(source, "repeated NotesEntry notes = 1; message NotesEntry { option map_entry = true; string key = 1; string value = 2; }")
	register(c, "map<string, string> notes = 1;")
	c.shows("chancery schemas import "+source.url, "id 1 is s@1 here, and another schema", "[exit status 1]")
}

func TestSchemasInFiles(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	const apply = "chancery apply -f s.yaml --prune --execute"
	money := func(fields string) string {
		return `echo 'syntax = "proto3"; message Money { ` + fields + ` }' > money.proto; `
	}
	c.shows(money("int64 cents = 1;")+`echo 'syntax = "proto3"; import "money.proto"; message Bill { Money sum = 1; }' > bill.proto; `+
		`echo 'schemas: {money: {file: money.proto}, bills: {file: bill.proto, compatibility: FULL, references: {money.proto: money}}}' > s.yaml; `+
		apply, "Made 2 changes")
	c.shows(money("string cents = 1;")+apply, "Bill.sum.cents: the type is string", "nothing was changed")
	c.shows(money("int64 cents = 1; string currency = 2;")+apply+"; chancery schemas list", "bills 2 4 PROTOBUF money 2 3 PROTOBUF")

	c.shows("chancery export --only schemas | tee all.yaml; chancery apply -f all.yaml", "string currency = 2;", "The cluster matches")
	c.shows(money("int64 cents = 1;")+apply, `schema "money" is version 1 already, but version 2 stays the latest`)

	c.want("PUT /config/bills", `{"normalize":true}`, "true")
	c.shows("sed 's/compatibility: FULL,//' s.yaml > t.yaml; chancery apply -f t.yaml --prune --execute", "Made 1 change")
	c.want("GET /config/bills", "", `{"normalize":true}`)
}

func TestDelete(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	c.register("s", "first")
	c.register("s", "second")
	c.want("POST /subjects/user/versions", `{"schema":"[\"R\"]","references":[{"name":"R","subject":"s","version":1}]}`, `"id":3,`)
	c.shows("chancery schemas delete s --execute", "id 3 refers to s@1", "[exit status 1]")
	c.shows("chancery schemas delete s@3", "Version 3 not found", "[exit status 1]")
	c.shows("chancery schemas delete other", "Subject 'other' not found", "[exit status 1]")
	c.Run("schemas delete user --execute")
	c.shows("chancery schemas delete s", "s 2 2", "s 1 1")
	c.shows("chancery schemas delete s --permanent", "id 3 refers to s@1", "[exit status 1]")
	c.Run("schemas delete user --permanent --execute")
	c.shows("chancery schemas delete s --permanent", "s 2 2", "s 1 1", "cannot be decoded", "This is a preview")
	c.want("GET /subjects/s/versions", "", "[1,2]")

	c.Run("schemas delete s@latest --execute")
	c.want("GET /subjects/s/versions", "", "[1]")
	c.want("GET /schemas/ids/2", "", "second")
	c.shows("chancery schemas delete s@2", "soft-deleted already")
	c.Run("schemas delete s --permanent --execute")
	c.want("GET /subjects?deleted=true", "", "[]")
}

func TestAPolicyCanExemptTheTopicsOfStreams(t *testing.T) {
	slots.Parallel(t)
	c := start(t, nil)
	const rule = "policies set confluent.value.schema.validation --allow true"
	c.Run(rule)
	c.shows("chancery topics create app-counts-changelog", "policies set --except", "[exit status 1]")
	c.Run(rule + " --except '.*-(changelog|repartition)'")
	c.Run("topics create app-counts-changelog app-counts-repartition")
	c.Run("policies check")
	c.shows("chancery topics create app-changelog-of-orders", "the policy requires", "[exit status 1]")
	c.shows("chancery export --only policies | tee p.yaml; chancery apply -f p.yaml", "except:", "The cluster matches")
}

func TestDroppedSchemasReturnFromAFile(t *testing.T) {
	slots.Parallel(t)
	old := start(t, nil)
	c := start(t, nil)
	for _, r := range []*registryServer{old, c} {
		r.register("orders-value", "first")
	}
	// As after a failover, the two registries give the next version to different schemas, and never the same id.
	old.register("orders-value", "lost")
	old.want("POST /subjects/a-list/versions",
		`{"schema":"{\"type\":\"array\",\"items\":\"R\"}","references":[{"name":"R","subject":"orders-value","version":2}]}`, `"id":3,`)
	old.register("withdrawn", "withdrawn")
	old.want("DELETE /subjects/withdrawn", "", "1")
	old.register("purged", "purged")
	old.want("DELETE /subjects/purged", "", "1")
	old.want("DELETE /subjects/purged?permanent=true", "", "1")
	c.importAs(100, "orders-value", "later")
	old.Run("consume _schemas -o json > " + c.Shell().Dir + "/saved.jsonl")

	c.shows("chancery schemas import saved.jsonl", "version 4, id 100, which stays the latest", "version 3, id 2", "This is a preview")
	c.Run("schemas import saved.jsonl --execute")
	c.want("GET /schemas/ids/2", "", "lost")
	c.want("GET /subjects/orders-value/versions/latest", "", `"id":100,`)
	c.want("GET /subjects/a-list/versions/1", "", `"subject":"orders-value","version":3`)
	c.want("GET /schemas/ids/4", "", "withdrawn")
	c.want("GET /subjects", "", `["a-list","orders-value"]`)
	c.want("GET /mode", "", "READWRITE")
	c.shows("chancery schemas import saved.jsonl --execute", "no schema that is missing")
	c.shows("echo '{}' > other; chancery schemas import other", "record 1 is not as", "[exit status 1]")
	c.shows("chancery schemas import localhost:8081", "expected a URL", "[exit status 1]")
}
