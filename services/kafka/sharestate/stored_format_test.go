package sharestate

import (
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	for name, kind := range map[string]RecordKind{"snapshot": Snapshot, "update": Update} {
		golden.Format[Record]{
			Sample: func(fill func(any)) (r Record) {
				fill(&r)
				r.Kind = kind
				r.Batches[0].State = Archived
				return r
			},
			Encode: func(r Record) []byte { return golden.Join(r.AppendKey(nil), r.AppendValue(nil)) },
			Decode: func(data []byte) (Record, error) {
				r, _, err := DecodeRecord(golden.Split(data))
				return r, err
			},
		}.Check(t, name)
	}
}
