package registry_test

import (
	"testing"

	"chancery.example/chancery.git/services/schema/registry"
)

// FuzzRecords wants the registry to answer whatever another writer has put into its topic.
func FuzzRecords(f *testing.F) {
	f.Add(`{"keytype":"SCHEMA","subject":"s","version":2}`, `{"id":7,"schema":"\"R\"","references":[{"name":"R","subject":"s","version":2}]}`)
	f.Add(`{"keytype":"SCHEMA","subject":"s","version":1}`, ``)
	f.Add(`{"keytype":"CONFIG","subject":"s"}`, `{"compatibilityLevel":1,"alias":"s","defaultMetadata":[]}`)
	f.Add(`{"keytype":"DELETE_SUBJECT","subject":"s"}`, `{"version":1}`)
	f.Add(`{"keytype":"NOOP","subject":"chancery:id-1"}`, `{"id":2147483647,"digest":"0"}`)
	f.Fuzz(func(t *testing.T, key, value string) {
		r := newRig(t)
		r.register("s", body(record("R")))
		if r.Apply(registry.Record{Key: []byte(key), Value: []byte(value)}) != nil {
			r.want("GET /schemas/ids/1/versions", "", `[{"subject":"s","version":1}]`)
		}
		for _, line := range []string{"GET /schemas", "POST /subjects/s/versions", "DELETE /subjects/s", "DELETE /subjects/s?permanent=true"} {
			if resp := r.do(line, body(record("R", optionalField))); resp.Status >= 500 {
				t.Errorf("%s: got %d %s, want no error of the server", line, resp.Status, resp.Body)
			}
		}
	})
}
