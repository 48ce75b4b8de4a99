package browse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/schema"
)

// Confluent's serializers frame a key or a value: they put the id of its schema before the encoded bytes, or into a header. This file
// reads that id, fetches the schema from the registry, and decodes the rest as JSON. An Encoder does the reverse.

// Part is the key or the value of a record.
type Part string

// The parts, as they appear in the names of subjects and headers.
const (
	KeyPart   Part = "key"
	ValuePart Part = "value"
)

// Of returns the part of a record.
func (p Part) Of(r *kgo.Record) *[]byte {
	if p == KeyPart {
		return &r.Key
	}
	return &r.Value
}

func (p Part) subject(topic string) string { return topic + "-" + string(p) }

// isIDHeader recognizes the header in which Confluent's serializers can name the schema, in place of a prefix.
func (p Part) isIDHeader(h kgo.RecordHeader) bool {
	return p == KeyPart && h.Key == schema.KeyHeader || p == ValuePart && h.Key == schema.ValueHeader
}

// idHeader returns the value of the last such header that has one.
func (p Part) idHeader(r *kgo.Record) (value []byte) {
	for _, h := range r.Headers {
		if p.isIDHeader(h) && len(h.Value) > 0 {
			value = h.Value
		}
	}
	return value
}

// codec converts between JSON and the bytes that follow a schema's id.
type codec interface {
	format() Format
	decode(payload []byte) (string, error)
	// encoder takes the name of a Protobuf message, or nothing.
	encoder(ctx context.Context, message string) (encodeFunc, error)
}

type encodeFunc func(dst, text []byte) ([]byte, error)

// decode is like Decode, but applies the schema that the part or its header names.
func (r *Registry) decode(ctx context.Context, record *kgo.Record, part Part) Decoded {
	b := *part.Of(record)
	if r == nil || b == nil {
		return Decode(b)
	}
	named, payload, err := schema.Unframe(b, part.idHeader(record))
	if err != nil {
		return Decode(b)
	}
	// Each tenant has a registry of its own. A topic that another tenant shares is decoded with its owner's.
	source := r.schemaTopic(record)
	owner, topic := cmp.Or(r.shares[source], r).Of(source)
	id := schemaID{ID: named}
	if id.GUID == "" {
		id.subject = part.subject(topic)
	}
	s := owner.schema(ctx, id)
	var d Decoded
	err = s.err
	if err == nil {
		d.Format = s.format()
		d.Text, err = s.decode(payload)
	}
	if err != nil {
		d = Decode(b)
		d.Err = fmt.Errorf("schema %s: %w", id, err)
	}
	d.SchemaID = id.Number
	d.SchemaGUID = id.GUID
	return d
}

// Encoder writes JSON in a registered schema, as Confluent's serializers do.
type Encoder struct {
	part   Part
	id     int
	encode encodeFunc
}

// Encoder takes a schema as ID, SUBJECT for its latest version, or SUBJECT@VERSION. The message selects among those of a Protobuf
// schema; the default is the first.
func (r *Registry) Encoder(ctx context.Context, topic string, part Part, name, message string) (*Encoder, error) {
	owner, topic := r.Of(topic)
	if named, own := r.Of(name); named == owner {
		name = own
	}
	subject, version := SplitVersion(name)
	c, id, err := owner.load(ctx, func(ctx context.Context) (Version, error) {
		if id, err := strconv.ParseUint(name, 10, 31); err == nil {
			return owner.byID(ctx, schemaID{schema.ID{Number: int32(id)}, part.subject(topic)})
		}
		return owner.byVersion(ctx, subject, version, false)
	})
	e := &Encoder{part: part, id: id}
	switch {
	case errors.Is(err, errNotRegistered):
		err = fmt.Errorf("%w; expected an id, a subject such as %s, or SUBJECT@VERSION", err, part.subject(topic))
	case err != nil:
	case message != "" && c.format() != Protobuf:
		err = fmt.Errorf("it is %s, and only Protobuf has messages to choose from", c.format())
	default:
		e.encode, err = c.encoder(ctx, message)
	}
	if err != nil {
		return nil, fmt.Errorf("schema %q: %w", name, err)
	}
	return e, nil
}

// Encode replaces the JSON in its part of a record. Null stays null.
func (e *Encoder) Encode(r *kgo.Record) error {
	b := e.part.Of(r)
	if *b == nil {
		return nil
	}
	encoded, err := e.encode(schema.Frame(int32(e.id)), *b)
	if err != nil {
		return fmt.Errorf("the %s does not fit schema %d: %w", e.part, e.id, err)
	}
	// Readers would prefer the schema in the header to that in the prefix.
	*b = encoded
	r.Headers = slices.DeleteFunc(r.Headers, e.part.isIDHeader)
	return nil
}

// NamesSchema reports whether the part of a record begins with a schema's id, or has one in a header.
func (p Part) NamesSchema(r *kgo.Record) bool {
	_, _, err := schema.Unframe(*p.Of(r), nil)
	return err == nil || slices.ContainsFunc(r.Headers, p.isIDHeader)
}

// SubjectOf returns the subject of a topic's keys or values. It is empty unless there is a registry, and that shows such a subject.
func (r *Registry) SubjectOf(ctx context.Context, topic string, part Part) string {
	if r == nil {
		return ""
	}
	owner, topic := r.Of(topic)
	if _, err := owner.byVersion(ctx, part.subject(topic), Latest, false); err != nil {
		return ""
	}
	return part.subject(topic)
}
