// Package fieldcodec reads and writes the fields of records in the flexible encoding of Kafka's messages: big endian numbers,
// compact lengths, tagged fields at the end of each struct.
//
// It owns the encoding of a field, and knows no record. A decoder must never panic on its input, nor allocate for a length
// that the bytes left cannot hold.
package fieldcodec

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// Codec walks a record's fields in their order on the wire, either reading or writing. Each record describes its fields
// once, for both directions, so that they cannot drift apart.
//
// After the first error all calls do nothing.
type Codec struct {
	// buf is what is still to be read, or what has been written.
	buf     []byte
	reading bool
	version int16
	corrupt error
	err     error
}

// Read returns a codec that decodes b. Its errors wrap corrupt.
func Read(b []byte, corrupt error) Codec { return Codec{buf: b, reading: true, corrupt: corrupt} }

// Write returns a codec that appends to dst. It never has an error.
func Write(dst []byte) Codec { return Codec{buf: dst} }

// SetVersion sets the version of the record.
func (c *Codec) SetVersion(version int16) { c.version = version }

// Written returns the buffer passed to Write, with the encoded fields appended.
func (c *Codec) Written() []byte { return c.buf }

// Err returns the first error.
func (c *Codec) Err() error { return c.err }

// End is Err after the last field: there must be no more bytes.
func (c *Codec) End() error {
	if c.err == nil && len(c.buf) > 0 {
		c.fail("trailing bytes")
	}
	return c.err
}

// fail records a decoding error.
func (c *Codec) fail(what string) {
	if c.err == nil {
		c.err = fmt.Errorf("%w: %s", c.corrupt, what)
		c.buf = nil
	}
}

// take consumes n bytes, or returns nil if fewer are left.
func (c *Codec) take(n int) []byte {
	if n > len(c.buf) {
		c.fail("truncated")
		return nil
	}
	b := c.buf[:n]
	c.buf = c.buf[n:]
	return b
}

// Uvarint reads or writes an unsigned varint of at most 32 bits.
func (c *Codec) Uvarint(v *uint32) {
	if !c.reading {
		c.buf = binary.AppendUvarint(c.buf, uint64(*v))
		return
	}
	u, n := binary.Uvarint(c.buf)
	if n <= 0 || u > math.MaxUint32 {
		c.fail("bad unsigned varint")
		return
	}
	*v = uint32(u)
	c.buf = c.buf[n:]
}

// Bool reads or writes a boolean; any non-zero byte is true.
func (c *Codec) Bool(v *bool) {
	if !c.reading {
		var b byte
		if *v {
			b = 1
		}
		c.buf = append(c.buf, b)
		return
	}
	if b := c.take(1); b != nil {
		*v = b[0] != 0
	}
}

// Int8 reads or writes an int8.
func (c *Codec) Int8(v *int8) {
	if !c.reading {
		c.buf = append(c.buf, byte(*v))
		return
	}
	if b := c.take(1); b != nil {
		*v = int8(b[0])
	}
}

// Int16 reads or writes an int16.
func (c *Codec) Int16(v *int16) {
	u := uint16(*v)
	c.Uint16(&u)
	*v = int16(u)
}

// Uint16 reads or writes a uint16.
func (c *Codec) Uint16(v *uint16) {
	if !c.reading {
		c.buf = binary.BigEndian.AppendUint16(c.buf, *v)
		return
	}
	if b := c.take(2); b != nil {
		*v = binary.BigEndian.Uint16(b)
	}
}

// Int32 reads or writes an int32.
func (c *Codec) Int32(v *int32) {
	if !c.reading {
		c.buf = binary.BigEndian.AppendUint32(c.buf, uint32(*v))
		return
	}
	if b := c.take(4); b != nil {
		*v = int32(binary.BigEndian.Uint32(b))
	}
}

// Int64 reads or writes an int64.
func (c *Codec) Int64(v *int64) {
	if !c.reading {
		c.buf = binary.BigEndian.AppendUint64(c.buf, uint64(*v))
		return
	}
	if b := c.take(8); b != nil {
		*v = int64(binary.BigEndian.Uint64(b))
	}
}

// Float64 reads or writes a float64.
func (c *Codec) Float64(v *float64) {
	bits := int64(math.Float64bits(*v))
	c.Int64(&bits)
	*v = math.Float64frombits(uint64(bits))
}

// UUID reads or writes the 16 bytes of an id.
func (c *Codec) UUID(v *uuid.UUID) {
	if !c.reading {
		c.buf = append(c.buf, v[:]...)
		return
	}
	copy(v[:], c.take(len(v)))
}

// length reads or writes the compact length of something whose elements take at least elementBytes each: an unsigned varint of
// length + 1, where 0 is null. It returns the length, -1 for null. A claimed length that the bytes left cannot hold is
// refused, so that nothing is allocated for it.
func (c *Codec) length(n, elementBytes int) int {
	if !c.reading {
		c.buf = binary.AppendUvarint(c.buf, uint64(n+1))
		return n
	}
	var u uint32
	c.Uvarint(&u)
	n = int(u) - 1
	if n > 0 && n > len(c.buf)/elementBytes {
		c.fail("length beyond the end")
		return 0
	}
	return n
}

// String reads or writes a string that is never null.
func (c *Codec) String(v *string) {
	n := c.length(len(*v), 1)
	if !c.reading {
		c.buf = append(c.buf, *v...)
		return
	}
	if n < 0 {
		c.fail("null string")
		return
	}
	*v = string(c.take(n))
}

// NullableString reads or writes a string that may be null.
func (c *Codec) NullableString(v **string) {
	if !c.reading && *v == nil {
		c.length(-1, 1)
		return
	}
	if !c.reading {
		c.String(*v)
		return
	}
	n := c.length(0, 1)
	if n < 0 || c.err != nil {
		*v = nil
		return
	}
	s := string(c.take(n))
	*v = &s
}

// Bytes reads or writes bytes that are never null; they are copied.
func (c *Codec) Bytes(v *[]byte) {
	n := c.length(len(*v), 1)
	if !c.reading {
		c.buf = append(c.buf, *v...)
		return
	}
	if n < 0 {
		c.fail("null bytes")
		return
	}
	*v = append([]byte(nil), c.take(n)...)
}

// NullableBytes reads or writes bytes that may be null; they are copied.
func (c *Codec) NullableBytes(v *[]byte) {
	n := len(*v)
	if *v == nil {
		n = -1
	}
	n = c.length(n, 1)
	switch {
	case !c.reading:
		c.buf = append(c.buf, *v...)
	case n >= 0 && c.err == nil:
		*v = append([]byte{}, c.take(n)...)
	default:
		*v = nil
	}
}

// Array reads or writes an array that is never null. Its elements take at least elementBytes each. An empty one is read as nil.
func Array[T any](c *Codec, v *[]T, elementBytes int, element func(*Codec, *T)) {
	n := c.length(len(*v), elementBytes)
	if c.reading {
		*v = nil
		if n < 0 {
			c.fail("null array")
			return
		}
		if n == 0 || c.err != nil {
			return
		}
		*v = make([]T, n)
	}
	for i := range *v {
		element(c, &(*v)[i])
	}
}

// Tagged is a field of a tag buffer. It is written only when Present says that it differs from its default.
type Tagged struct {
	Tag uint32
	// Since is the first version of the record that has the field.
	Since   int16
	Present bool
	Walk    func(*Codec)
	// declared is used instead of Walk for a field that Struct has found by reflection.
	declared reflect.Value
	nullable bool
}

func (t *Tagged) walk(c *Codec) {
	if t.Walk != nil {
		t.Walk(c)
		return
	}
	c.value(t.declared, t.nullable)
}

// Tags reads or writes the tag buffer at the end of a struct. The fields are in the order of their tags. Unknown tags are
// skipped: records are always forwarded as bytes, never decoded and re-encoded.
func (c *Codec) Tags(fields ...Tagged) {
	if c.reading {
		c.readTags(fields)
		return
	}
	var n uint32
	for i := range fields {
		if fields[i].Present && c.version >= fields[i].Since {
			n++
		}
	}
	c.Uvarint(&n)
	for i := range fields {
		if !fields[i].Present || c.version < fields[i].Since {
			continue
		}
		c.Uvarint(&fields[i].Tag)
		c.writeSized(&fields[i])
	}
}

// writeSized writes a field with its size before it. The size is a varint that is known only afterwards, so the field is written first, and
// then shifted to make room.
func (c *Codec) writeSized(field *Tagged) {
	start := len(c.buf)
	field.walk(c)
	size := len(c.buf) - start
	var prefix [binary.MaxVarintLen32]byte
	n := binary.PutUvarint(prefix[:], uint64(size))
	c.buf = append(c.buf, prefix[:n]...)
	copy(c.buf[start+n:], c.buf[start:start+size])
	copy(c.buf[start:], prefix[:n])
}

func (c *Codec) readTags(fields []Tagged) {
	var n, tag, size uint32
	c.Uvarint(&n)
	for i := uint32(0); i < n && c.err == nil; i++ {
		c.Uvarint(&tag)
		c.Uvarint(&size)
		if uint64(size) > uint64(len(c.buf)) {
			c.fail("tagged field beyond the end")
			return
		}
		rest := c.buf[size:]
		for j := range fields {
			if fields[j].Tag == tag && c.version >= fields[j].Since {
				c.buf = c.buf[:size]
				fields[j].walk(c)
				if len(c.buf) > 0 {
					c.fail("trailing bytes in a tagged field")
				}
			}
		}
		if c.err == nil {
			c.buf = rest
		}
	}
}
