package remotelog

import (
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	for name, r := range map[string]Record{"segment": new(Segment), "update": new(SegmentUpdate), "partition": new(PartitionDelete)} {
		golden.Format[Record]{
			Sample: func(fill func(any)) Record {
				fill(r)
				return r
			},
			Encode: func(r Record) []byte { return Append(nil, r) },
			Decode: Decode,
		}.Check(t, name)
	}
}
