package storagerpc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"chancery.example/chancery.git/services/kafka/uuid"
)

// payloadField is the field number of the payload in AppendFrame and FetchResultFrame.
const payloadField = 15

var (
	errTruncated = errors.New("message ends inside a field")
	errUTF8      = errors.New("string is not valid UTF-8")
	errToken     = errors.New("file channel token is not 16 bytes")
	errTopicID   = errors.New("topic id is not 16 bytes")
	errSizes     = errors.New("sizes of the partitions do not add up to the payload")
)

// fields receives the decoded fields of a message. As in protobuf, fields with an unexpected wire type count as unknown and are
// skipped before they get here.
type fields interface {
	// number is called for a field that is a varint on the wire.
	number(field protowire.Number, v uint64)
	// bytes is called for a length-delimited field. b is only valid during the call.
	bytes(field protowire.Number, b []byte) error
}

// decodeFrame decodes a message that spans several buffers. Unless payloadField is 0, it returns that field as references to
// the buffers; the caller must free it, even on error. Fields may appear in any order.
func decodeFrame(data mem.BufferSlice, payloadField protowire.Number, f fields) (payload mem.BufferSlice, err error) {
	c := cursor{buffers: data, left: data.Len()}
	for c.left > 0 {
		tag, err := c.varint()
		if err != nil {
			return payload, err
		}
		num, kind := protowire.DecodeTag(tag)
		if !num.IsValid() {
			return payload, fmt.Errorf("invalid field number in tag %#x", tag)
		}
		switch kind {
		case protowire.VarintType:
			v, err := c.varint()
			if err != nil {
				return payload, err
			}
			f.number(num, v)
		case protowire.BytesType:
			n, err := c.varint()
			if err != nil {
				return payload, err
			}
			if n > uint64(c.left) {
				return payload, errTruncated
			}
			if num == payloadField {
				payload.Free() // the last one wins
				payload = c.references(int(n))
				continue
			}
			if err := f.bytes(num, c.contiguous(int(n))); err != nil {
				return payload, err
			}
		default:
			// None of our fields has another wire type, so this one is unknown. protowire needs the rest of the message in one piece to skip it.
			rest := cursor{buffers: c.buffers, index: c.index, offset: c.offset, left: c.left}
			n := protowire.ConsumeFieldValue(num, kind, rest.contiguous(rest.left))
			if n < 0 {
				return payload, protowire.ParseError(n)
			}
			c.advance(n)
		}
	}
	return payload, nil
}

// countFields counts the occurrences of a field in a message, up to the first malformed one.
func countFields(b []byte, field protowire.Number) (count int) {
	for {
		num, _, n := protowire.ConsumeField(b)
		if n < 0 {
			return count
		}
		if num == field {
			count++
		}
		b = b[n:]
	}
}

// decodeNested decodes a contiguous message.
func decodeNested(b []byte, f fields) error {
	for len(b) > 0 {
		// Nearly all tags and most numbers have one byte, for which a call into protowire costs more than the decoding.
		num := protowire.Number(b[0] >> 3)
		kind := protowire.Type(b[0] & 7)
		n := 1
		if b[0] >= 0x80 {
			num, kind, n = protowire.ConsumeTag(b)
			if n < 0 {
				return protowire.ParseError(n)
			}
		}
		if !num.IsValid() {
			return fmt.Errorf("invalid field number %d", num)
		}
		b = b[n:]
		switch kind {
		case protowire.VarintType:
			var v uint64
			n := 1
			if len(b) > 0 && b[0] < 0x80 {
				v = uint64(b[0])
			} else {
				v, n = protowire.ConsumeVarint(b)
				if n < 0 {
					return protowire.ParseError(n)
				}
			}
			b = b[n:]
			f.number(num, v)
		case protowire.BytesType:
			v, n := protowire.ConsumeBytes(b)
			if n < 0 {
				return protowire.ParseError(n)
			}
			b = b[n:]
			if err := f.bytes(num, v); err != nil {
				return err
			}
		default:
			n := protowire.ConsumeFieldValue(num, kind, b)
			if n < 0 {
				return protowire.ParseError(n)
			}
			b = b[n:]
		}
	}
	return nil
}

// cursor walks over the bytes of several buffers.
type cursor struct {
	buffers mem.BufferSlice
	// index and offset are the current position; left is the total number of bytes remaining.
	index  int
	offset int
	left   int
}

// current is what is left of the buffer under the cursor; it is empty only at the end.
func (c *cursor) current() []byte {
	for c.index < len(c.buffers) {
		b := c.buffers[c.index].ReadOnlyData()
		if c.offset < len(b) {
			return b[c.offset:]
		}
		c.index++
		c.offset = 0
	}
	return nil
}

// advance skips n bytes, which must be available.
func (c *cursor) advance(n int) {
	c.left -= n
	for n > 0 {
		step := min(n, len(c.current()))
		c.offset += step
		n -= step
	}
}

func (c *cursor) varint() (uint64, error) {
	if b := c.current(); len(b) > 0 && b[0] < 0x80 {
		c.offset++
		c.left--
		return uint64(b[0]), nil
	}
	var scratch [10]byte
	peek := cursor{buffers: c.buffers, index: c.index, offset: c.offset, left: c.left}
	b := scratch[:peek.copyTo(scratch[:min(len(scratch), c.left)])]
	v, n := protowire.ConsumeVarint(b)
	if n < 0 {
		return 0, protowire.ParseError(n)
	}
	c.advance(n)
	return v, nil
}

// copyTo fills dst. Enough bytes must be available.
func (c *cursor) copyTo(dst []byte) int {
	done := 0
	for done < len(dst) {
		n := copy(dst[done:], c.current())
		done += n
		c.offset += n
		c.left -= n
	}
	return done
}

// contiguous returns the next n bytes in one piece, copied only when they span several buffers.
func (c *cursor) contiguous(n int) []byte {
	if b := c.current(); n <= len(b) {
		c.offset += n
		c.left -= n
		return b[:n:n]
	}
	out := make([]byte, n)
	c.copyTo(out)
	return out
}

// references returns the next n bytes as references to the underlying buffers; never nil, so that empty and absent differ.
func (c *cursor) references(n int) mem.BufferSlice {
	return c.appendReferences(make(mem.BufferSlice, 0, c.span(n)), n)
}

func (c *cursor) appendReferences(out mem.BufferSlice, n int) mem.BufferSlice {
	c.left -= n
	for n > 0 {
		step := min(n, len(c.current()))
		out = append(out, c.buffers[c.index].Slice(c.offset, c.offset+step))
		c.offset += step
		n -= step
	}
	return out
}

// span is how many buffers the next n bytes span.
func (c *cursor) span(n int) int {
	n -= len(c.current())
	count := 1
	for i := c.index + 1; n > 0 && i < len(c.buffers); i++ {
		n -= c.buffers[i].Len()
		count++
	}
	return count
}

// appendTag is protowire.AppendTag, but small enough to be inlined.
func appendTag(b []byte, field protowire.Number, kind protowire.Type) []byte {
	return binary.AppendUvarint(b, protowire.EncodeTag(field, kind))
}

// appendNumber writes a varint field; zero is omitted, as in proto3. Signed numbers that are not zigzag are sign-extended to 64
// bits by the conversion.
func appendNumber(b []byte, field protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	return binary.AppendUvarint(appendTag(b, field, protowire.VarintType), v)
}

// appendZigZag writes an sint32 or sint64 field.
func appendZigZag(b []byte, field protowire.Number, v int64) []byte {
	return appendNumber(b, field, protowire.EncodeZigZag(v))
}

func appendBool(b []byte, field protowire.Number, v bool) []byte {
	if !v {
		return b
	}
	return appendNumber(b, field, 1)
}

func appendPacked(b []byte, field protowire.Number, numbers []uint64) []byte {
	if len(numbers) == 0 {
		return b
	}
	b, mark := openNested(b, field)
	for _, n := range numbers {
		b = protowire.AppendVarint(b, n)
	}
	return closeNested(b, mark)
}

func decodePacked(b []byte, numbers *[]uint64) error {
	for len(b) > 0 {
		v, n := protowire.ConsumeVarint(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		*numbers = append(*numbers, v)
		b = b[n:]
	}
	return nil
}

func appendString(b []byte, field protowire.Number, s string) []byte {
	if s == "" {
		return b
	}
	return protowire.AppendString(appendTag(b, field, protowire.BytesType), s)
}

// topicIDField is the number of the topic id in every message that has one.
const topicIDField = 1

func appendTopicID(b []byte, id uuid.UUID) []byte {
	b = appendTag(b, topicIDField, protowire.BytesType)
	return append(append(b, byte(len(id))), id[:]...)
}

// openNested begins a message field; closeNested, given the returned mark, fills in its length. Most are below 128 bytes, so
// one byte is reserved, and the content is shifted if the length needs more.
func openNested(b []byte, field protowire.Number) (_ []byte, mark int) {
	b = append(appendTag(b, field, protowire.BytesType), 0)
	return b, len(b)
}

func closeNested(b []byte, mark int) []byte {
	n := len(b) - mark
	extra := protowire.SizeVarint(uint64(n)) - 1
	if extra > 0 {
		var zeros [9]byte
		b = append(b, zeros[:extra]...)
		copy(b[mark+extra:], b[mark:mark+n])
	}
	binary.AppendUvarint(b[:mark-1], uint64(n)) // This writes the length in place, over the reserved bytes.
	return b
}

func toTopicID(b []byte, id *uuid.UUID) error {
	parsed, ok := uuid.FromBytes(b)
	if !ok {
		return errTopicID
	}
	*id = parsed
	return nil
}

func toString(b []byte, s *string) error {
	if !utf8.Valid(b) {
		return errUTF8
	}
	*s = string(b)
	return nil
}

func zigZag32(v uint64) int32 { return int32(protowire.DecodeZigZag(v & 0xffffffff)) }
