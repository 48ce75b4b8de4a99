package metarecord

import (
	"fmt"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	for _, spec := range specs {
		for version := range spec.version + 1 {
			golden.Format[Record]{
				Sample: func(fill func(any)) Record {
					r := spec.make()
					fill(r)
					return r
				},
				Encode: func(r Record) []byte { return AppendVersion(nil, r, version) },
				Decode: Decode,
			}.Check(t, fmt.Sprintf("%s-v%d", strings.ToLower(spec.name), version))
		}
	}
}

func TestStoredHostOfAService(t *testing.T) {
	golden.Format[Record]{
		Sample: func(fill func(any)) Record {
			r := new(RegisterServiceRecord)
			fill(r)
			return r
		},
		Encode: func(r Record) []byte { return AppendVersion(nil, r, 0) },
		Decode: Decode,
	}.Check(t, "register_service_record-v0-host")
}
