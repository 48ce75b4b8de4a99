package fieldcodec

import (
	"reflect"
	"strconv"
	"sync"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// Struct reads or writes the struct that pointer points to. Its declaration is its schema: the fields have the order of the wire, and
// a pointer is nullable. Struct tags say the rest, in the words of Kafka's schemas:
//
//	since:"2"        the first version that has the field
//	tag:"0"          a tagged field, which is left out while it has its default; tags must ascend
//	default:"-1"     the default of a tagged number, if that is not 0
//	nullable:"true"  an array in which nil is null; otherwise an empty one is read as nil
//
// So a change to such a struct changes a stored format, and it must contain no struct of a library, which an upgrade could change.
// Struct panics if it meets a field that has no encoding.
func (c *Codec) Struct(pointer any) { c.structure(reflect.ValueOf(pointer).Elem()) }

// field is what the declaration of a struct says about one of its fields.
type field struct {
	index            int
	since            int16
	tagged, nullable bool
	tag              uint32
	absent           int64
}

// schemas has the []field of each type of struct.
var schemas sync.Map

func fieldsOf(t reflect.Type) (fields []field) {
	if known, ok := schemas.Load(t); ok {
		return known.([]field)
	}
	for f := range t.Fields() {
		number := func(key string) int64 {
			n, _ := strconv.ParseInt(f.Tag.Get(key), 10, 32) // It is 0 without the key.
			return n
		}
		if !f.IsExported() {
			noEncoding("the unexported field " + t.String() + "." + f.Name)
		}
		fields = append(fields, field{
			index:    f.Index[0],
			since:    int16(number("since")),
			nullable: f.Tag.Get("nullable") == "true",
			tagged:   f.Tag.Get("tag") != "",
			tag:      uint32(number("tag")),
			absent:   number("default"),
		})
	}
	schemas.Store(t, fields)
	return fields
}

func (f *field) isSet(v reflect.Value) bool {
	switch {
	case v.CanInt():
		return v.Int() != f.absent
	case v.Kind() == reflect.Slice && !f.nullable:
		return v.Len() > 0
	}
	return !v.IsZero()
}

func (c *Codec) structure(v reflect.Value) {
	tagged := make([]Tagged, 0, 10) // This many stay on the stack.
	for _, f := range fieldsOf(v.Type()) {
		switch value := v.Field(f.index); {
		case f.tagged:
			if c.reading && f.absent != 0 {
				value.SetInt(f.absent)
			}
			tagged = append(tagged, Tagged{Tag: f.tag, Since: f.since, Present: f.isSet(value), declared: value, nullable: f.nullable})
		case c.version >= f.since:
			c.value(value, f.nullable)
		}
	}
	c.Tags(tagged...)
}

func (c *Codec) value(v reflect.Value, nullable bool) {
	switch p := v.Addr().Interface().(type) {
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
	default:
		c.composite(v, nullable)
	}
}

func (c *Codec) composite(v reflect.Value, nullable bool) {
	switch v.Kind() {
	case reflect.Struct:
		c.structure(v)
	case reflect.Pointer:
		c.optional(v)
	case reflect.Slice:
		c.count(v, nullable)
		fallthrough
	case reflect.Array: // It stands for so many fields, and has no length on the wire.
		for i := range v.Len() {
			c.value(v.Index(i), false)
		}
	default:
		noEncoding("the type " + v.Type().String())
	}
}

// noEncoding stops at a mistake in the declaration of a record, before wrong bytes are stored. The tests of the stored formats fill
// every field of every record, so they meet it first.
func noEncoding(what string) {
	panic("fieldcodec: no encoding for " + what) //nolint:forbidigo // Only a declaration can cause it, and no input.
}

// optional walks a nullable struct, which starts with a byte that is positive if it is present.
func (c *Codec) optional(v reflect.Value) {
	present := int8(-1)
	if !v.IsNil() {
		present = 1
	}
	c.Int8(&present)
	if present <= 0 {
		return
	}
	if c.reading {
		v.Set(reflect.New(v.Type().Elem()))
	}
	c.structure(v.Elem())
}

// count walks the length of an array, and makes room for the elements that are to be read.
func (c *Codec) count(v reflect.Value, nullable bool) {
	n := v.Len()
	if nullable && v.IsNil() {
		n = -1
	}
	n = c.length(n, minBytes(v.Type().Elem()))
	switch {
	case !c.reading:
	case n > 0 || n == 0 && nullable:
		v.Set(reflect.MakeSlice(v.Type(), n, n))
	case n < 0 && !nullable:
		c.fail("null array")
	default:
		v.SetZero()
	}
}

// minBytes is the least that a value takes on the wire.
func minBytes(t reflect.Type) int {
	switch t.Kind() {
	case reflect.String, reflect.Slice, reflect.Pointer:
		return 1
	case reflect.Array:
		return t.Len() * minBytes(t.Elem())
	case reflect.Struct:
		n := 1
		for _, f := range fieldsOf(t) {
			if !f.tagged && f.since == 0 {
				n += minBytes(t.Field(f.index).Type)
			}
		}
		return n
	}
	return int(t.Size())
}
