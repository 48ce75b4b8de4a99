package registry_test

import (
	"bytes"
	"fmt"
	"testing"

	"chancery.example/chancery.git/services/schema/registry"
	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	// The bytes are the records of some requests, and the fields are the answers of a registry that has read them.
	golden.Format[map[string]string]{
		Encode: func(map[string]string) (data []byte) {
			r := newRig(t)
			r.register("purged", body(record("Purged")))
			r.purge("purged")
			r.register("deleted", body(`{"type":"string"}`, `"schemaType":"JSON"`))
			r.want("DELETE /subjects/deleted", "", "[1]")
			r.register("inner", body(record("Inner")))
			r.register("inner", body(record("Inner", optionalField)))
			r.register("outer", body(record("Outer", `{"name":"part","type":"Inner"}`),
				`"references":[{"name":"Inner","subject":"inner","version":2}]`, `"metadata":{"properties":{"team":"sales"}}`))
			r.want("PUT /config/outer", `{"compatibility":"FULL"}`, "FULL")
			r.want("PUT /mode/inner", `{"mode":"READONLY"}`, "READONLY")
			for _, record := range r.topic {
				data = fmt.Appendf(data, "%s\t%s\n", record.Key, record.Value)
			}
			return data
		},
		Decode: func(data []byte) (map[string]string, error) {
			r := newRig(t)
			for line := range bytes.Lines(data) {
				key, value, _ := bytes.Cut(bytes.TrimSpace(line), []byte("\t"))
				r.append(registry.Record{Key: key, Value: value})
			}
			answers := map[string]string{}
			for _, path := range []string{"/subjects", "/schemas?deleted=true", "/config/outer", "/mode/inner"} {
				answers[path] = string(r.do("GET "+path, "").Body)
			}
			return answers, nil
		},
	}.Check(t, "records")
}
