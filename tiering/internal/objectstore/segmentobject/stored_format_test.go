package segmentobject

import (
	"bytes"
	"testing"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/testkit/golden"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

func TestStoredFormats(t *testing.T) {
	golden.Format[Custom]{
		Sample: func(fill func(any)) (c Custom) {
			fill(&c)
			c.TailBytes = 1000
			c.Layout = ByTopicName
			return c
		},
		Encode: func(c Custom) []byte { return c.Encode() },
		Decode: DecodeCustom,
	}.Check(t, "custom-metadata")

	const logBytes = 777
	id := uuid.UUID{9, 8, 7}
	golden.Format[*objectstore.Indexes]{
		Sample: func(fill func(any)) (x *objectstore.Indexes) {
			fill(&x)
			x.Offset = bytes.Repeat(x.Offset, 8)
			x.Time = bytes.Repeat(x.Time, 12)
			x.Transaction = bytes.Repeat(x.Transaction, 34)
			return x
		},
		Encode: func(x *objectstore.Indexes) []byte {
			tail, _ := EncodeTail(id, logBytes, x)
			return tail
		},
		Decode: func(tail []byte) (*objectstore.Indexes, error) { return DecodeTail(id, logBytes, tail) },
	}.Check(t, "tail")
}
