package registry_test

import (
	"encoding/json"
	"testing"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/schema"
	"chancery.example/chancery.git/services/schema/registry"
)

const (
	writtenMap = `map<string, string> notes = 1;`
	spelledMap = `repeated NotesEntry notes = 1; message NotesEntry { option map_entry = true; string key = 1; string value = 2; }`
	twoNested  = `message Charge {} message Refund {}`
)

func payment(members string, more ...string) string {
	return body(`syntax = "proto3"; message Payment { `+members+` }`, append(more, protobuf)...)
}

func TestNoClientGetsAnIDThatMisreadsItsMessages(t *testing.T) {
	r := newRig(t)
	r.register("one", payment(writtenMap+"message Charge {}"))
	r.register("two", payment(writtenMap+twoNested))

	r.rights = []string{"DESCRIBE one", "DESCRIBE two"}
	r.want("POST /subjects/one/versions", payment(spelledMap+"message Charge {}"), `"id":1`)
	r.want("POST /subjects/two", payment(spelledMap+twoNested), "would be read as other messages")
	r.want("POST /subjects/two/versions", payment(spelledMap+twoNested), "would be read as other messages")
	r.want("POST /subjects/two?normalize=true", payment(spelledMap+twoNested), `"id":2`)

	r.rights = nil
	r.want("POST /subjects/one/versions", payment(spelledMap+"message Charge {}"), `"id":3`)
	r.want("POST /subjects/two/versions", payment(spelledMap+twoNested), `"id":4`)
	var descriptor struct{ Schema string }
	json.Unmarshal(r.do("GET /schemas/ids/4?format=serialized", "").Body, &descriptor)
	r.want("POST /subjects/two?normalize=true", body(descriptor.Schema, protobuf), `"id":4`)
}

// Release 0.7 stored the entry of a map spelled out, with or without normalize.
func TestAStoredSchemaKeepsItsIndexes(t *testing.T) {
	r := newRig(t, registry.Record{
		Key: []byte(`{"keytype":"SCHEMA","subject":"Payment.Refund","version":1,"magic":1}`), Value: []byte(payment(spelledMap+twoNested, `"id":1`)),
	})
	r.want("POST /subjects/Payment.Refund/versions?normalize=true", payment(spelledMap+twoNested), `"id":2`)
	rules := registry.RulesOf("t", map[string]string{
		"value.payload.validation": "true", "confluent.value.subject.name.strategy": configdef.RecordNameStrategy,
	})
	for id, refund := range map[int32]int{1: 2, 2: 1} {
		checker := registry.Checker{Rule: rules[0]}
		if err := checker.Check(r.State, schema.AppendMessagePath(schema.Frame(id), []int{0, refund}), nil); err != nil {
			t.Errorf("id %d, index %d: got %v, want a refund", id, refund, err)
		}
	}
}

func TestTheOrderOfFieldsCountsOnlyWithoutNormalize(t *testing.T) {
	r := newRig(t)
	unsorted := payment("int32 b = 2; int32 a = 1;")
	r.want("POST /subjects/s/versions?normalize=true", unsorted, `"version":1`)
	r.want("POST /subjects/s/versions?normalize=true", unsorted, `"version":1`)
	r.want("POST /subjects/s", unsorted, `"version":1`)
	r.want("POST /subjects/s/versions", unsorted, `"version":2`)
}

func TestTheConfigNormalizeMovesNoMessage(t *testing.T) {
	r := newRig(t)
	r.want("PUT /config", `{"normalize":true}`, "true")
	r.want("POST /subjects/s/versions", payment(spelledMap+twoNested), "map_entry")
	r.want("POST /subjects/s/versions", payment(spelledMap+twoNested), `"id":1`)
	r.want("POST /subjects/unmoved/versions", payment(twoNested+spelledMap), "string, string")
	r.want("PUT /mode/imported", `{"mode":"IMPORT"}`, "IMPORT")
	r.want("POST /subjects/imported/versions", payment(spelledMap+twoNested, `"id":7`), "map_entry")
}
