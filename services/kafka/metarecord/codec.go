package metarecord

import (
	"errors"
	"reflect"

	"chancery.example/chancery.git/services/kafka/fieldcodec"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Decoding errors.
var (
	// ErrCorrupt: the bytes are truncated, have a length beyond their end, or have trailing data.
	ErrCorrupt = errors.New("corrupt metadata record")
	// ErrUnknownType: a record type that this package does not know.
	ErrUnknownType = errors.New("unknown metadata record type")
	// ErrUnknownVersion: a version of a known record, or of the frame, that this package does not know.
	ErrUnknownVersion = errors.New("unknown metadata record version")
)

// irregular is a record with several versions or with tagged fields. It walks its fields itself, in the order of the wire.
type irregular interface {
	fields(c *fieldcodec.Codec)
}

// walk reads or writes a record, or an element of one of its arrays. Unless that is irregular, its declaration is its schema.
func walk[T any](c *fieldcodec.Codec, pointer T) {
	if r, ok := any(pointer).(irregular); ok {
		r.fields(c)
		return
	}
	v := reflect.ValueOf(pointer).Elem()
	for i := range v.NumField() {
		walkField(c, v.Field(i).Addr().Interface())
	}
	c.Tags()
}

// walkField takes a pointer to a field. TestSamplesAreComplete fails for a record with a type that is missing here.
func walkField(c *fieldcodec.Codec, field any) {
	switch p := field.(type) {
	case *bool:
		c.Bool(p)
	case *int8:
		c.Int8(p)
	case *int16:
		c.Int16(p)
	case *uint16:
		c.Uint16(p)
	case *int32:
		c.Int32(p)
	case *int64:
		c.Int64(p)
	case *float64:
		c.Float64(p)
	case *uuid.UUID:
		c.UUID(p)
	case *string:
		c.String(p)
	case **string:
		c.NullableString(p)
	case *[]byte:
		c.Bytes(p)
	case *[]string:
		c.Strings(p)
	case *[]Endpoint:
		fieldcodec.Array(c, p, 7, walk)
	case *[]Feature:
		fieldcodec.Array(c, p, 6, walk)
	case *[]QuotaEntity:
		fieldcodec.Array(c, p, 3, walk)
	}
}
