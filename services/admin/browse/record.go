package browse

import (
	"bytes"
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/base/lists"
)

// Record is a record whose key and value are decoded on first use. It is not safe for concurrent use.
type Record struct {
	*kgo.Record
	// Transaction is set only by a scan of uncommitted records.
	Transaction Outcome

	registry   *Registry
	decoders   Decoders
	key, value Decoded
	verdict    verdict
}

// verdict is what a scan's filter has returned for a record.
type verdict struct {
	known, match bool
	failure      error
}

// NewRecord wraps a record. The registry may be nil.
func NewRecord(r *kgo.Record, registry *Registry) *Record {
	return &Record{Record: r, registry: registry}
}

// With sets the decoders of a record that has not been decoded yet.
func (r *Record) With(d Decoders) *Record {
	r.decoders = d
	return r
}

// Decodes reports whether decoding can show more than the bytes do.
func (r *Record) Decodes() bool {
	return r.registry != nil || r.decoders.Chosen() || r.decodeInternal()
}

// isPlain reports whether a part is sure to be decoded by its look alone.
func (r *Record) isPlain(part Part) bool {
	return !r.decoders.Chosen() && !r.mayBeInternal() && (r.registry == nil || !part.NamesSchema(r.Record))
}

// DecodedKey returns the key in readable form.
func (r *Record) DecodedKey(ctx context.Context) Decoded {
	return r.decoded(ctx, KeyPart, r.decoders.Key, &r.key)
}

// DecodedValue returns the value in readable form.
func (r *Record) DecodedValue(ctx context.Context) Decoded {
	return r.decoded(ctx, ValuePart, r.decoders.Value, &r.value)
}

func (r *Record) decoded(ctx context.Context, part Part, chosen Decoder, kept *Decoded) Decoded {
	if kept.Format == "" && chosen.decode != nil {
		*kept = chosen.apply(*part.Of(r.Record))
	} else if kept.Format == "" && !r.decodeInternal() {
		*kept = r.registry.decode(ctx, r.Record, part)
	}
	return *kept
}

// Size returns the bytes of key, value and headers.
func (r *Record) Size() int {
	return len(r.Key) + len(r.Value) + lists.Sum(r.Headers, func(h kgo.RecordHeader) int { return len(h.Key) + len(h.Value) })
}

// detached copies a record, which would otherwise hold on to its whole fetch response.
func detached(r *kgo.Record) *kgo.Record {
	c := *r
	c.Key = bytes.Clone(r.Key)
	c.Value = bytes.Clone(r.Value)
	c.Context = nil
	c.Headers = nil
	for _, h := range r.Headers {
		c.Headers = append(c.Headers, kgo.RecordHeader{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
	}
	return &c
}
