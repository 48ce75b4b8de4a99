package recordbatch

import (
	"encoding/binary"
	"io"
)

// walker reads the records of a batch one after the other as far as a leader needs them, without holding more than the
// piece that the cursor is in. With out set it copies each record there, with the offset delta that it should have.
type walker struct {
	cursor *cursor
	header Header
	out    io.Writer

	offsetDelta int32
	timestamp   int64
	hasKey      bool
	// length is the size of the record without its length field.
	length int
}

// next reads the record at an index of the batch.
func (w *walker) next(index int32) {
	if w.out == nil && w.skim() {
		return
	}
	c := w.cursor
	length := c.varint()
	if c.err == nil && length < 0 {
		c.fail(errStructure)
		return
	}
	w.length = int(length)
	start := c.position()
	attributes := c.byte()
	timestampDelta := c.varlong()
	w.offsetDelta = c.varint()
	if c.err != nil {
		return
	}
	w.setTimestamp(timestampDelta)
	end := start + int64(length)
	if w.out != nil {
		w.begin(attributes, timestampDelta, index, end-c.position())
	}
	keyLength := w.field(end)
	w.hasKey = keyLength >= 0
	w.field(end)
	count := w.number()
	if c.err == nil && (count < 0 || int64(count) > end-c.position()) {
		c.fail(errStructure)
	}
	for i := int32(0); i < count && c.err == nil; i++ {
		if w.field(end) < 0 {
			c.fail(errStructure)
		}
		w.field(end)
	}
	if c.err == nil && c.position() != end {
		c.fail(errStructure)
	}
}

func (w *walker) setTimestamp(delta int64) {
	w.timestamp = w.header.BaseTimestamp() + delta
	if w.header.TimestampType() == LogAppendTime {
		w.timestamp = w.header.MaxTimestamp()
	}
}

// skim is the fast path of next, for a well-formed record within the cursor's piece whose varints have one or two bytes. For any
// other it consumes nothing and returns false.
func (w *walker) skim() bool {
	c := w.cursor
	if c.at == len(c.buf) && !c.fill() {
		return false
	}
	b := c.buf
	length, start := shortVarint(b, c.at)
	timestampDelta, at := shortVarint(b, start+1)
	offsetDelta, at := shortVarint(b, at)
	keyLength, at := shortVarint(b, at)
	n, at := shortVarint(b, at+max(0, keyLength))
	headers, at := shortVarint(b, at+max(0, n))
	for ; headers > 0 && at <= len(b); headers-- {
		n, at = shortVarint(b, at)
		if n < 0 {
			return false
		}
		n, at = shortVarint(b, at+n)
		at += max(0, n)
	}
	if headers != 0 || at > len(b) || at != start+length {
		return false
	}
	c.at = at
	w.offsetDelta = int32(offsetDelta)
	w.hasKey = keyLength >= 0
	w.length = length
	w.setTimestamp(int64(timestampDelta))
	return true
}

// shortVarint reads a zigzag varint of one or two bytes. If there is none, next is beyond the end of b.
func shortVarint(b []byte, at int) (value, next int) {
	if at >= len(b) {
		return 0, at + 1
	}
	u := int(b[at])
	if u >= 0x80 {
		at++
		if at >= len(b) || b[at] >= 0x80 {
			return 0, len(b) + 1
		}
		u = u&0x7f | int(b[at])<<7
	}
	return u>>1 ^ -(u & 1), at + 1
}

// field passes over a length and as many bytes, within the record, and returns the length.
func (w *walker) field(end int64) int32 {
	c := w.cursor
	n := w.number()
	if c.err != nil || n <= 0 {
		return n
	}
	if int64(n) > end-c.position() {
		c.fail(errStructure)
		return n
	}
	if rest := len(c.buf) - c.at; int(n) <= rest && w.out == nil {
		c.at += int(n)
		return n
	}
	c.out = w.out
	c.skip(int64(n))
	c.out = nil
	return n
}

// number reads a varint and copies it to out, byte by byte, since it may be longer than it had to be.
func (w *walker) number() int32 {
	if w.out == nil {
		return w.cursor.varint()
	}
	var raw [binary.MaxVarintLen32]byte
	var u uint64
	for i := range raw {
		raw[i] = w.cursor.byte()
		u |= uint64(raw[i]&0x7f) << (7 * i)
		if raw[i] < 0x80 {
			if w.cursor.err == nil && u>>32 == 0 {
				if _, err := w.out.Write(raw[:i+1]); err != nil {
					w.cursor.fail(err)
				}
				return int32(uint32(u)>>1) ^ -int32(u&1)
			}
			break
		}
	}
	w.cursor.fail(errVarint)
	return 0
}

// begin writes the start of a record of which rest bytes follow after the offset delta.
func (w *walker) begin(attributes byte, timestampDelta int64, index int32, rest int64) {
	var body [1 + binary.MaxVarintLen64 + binary.MaxVarintLen32]byte
	head := append(body[:0], attributes)
	head = binary.AppendVarint(head, timestampDelta)
	head = binary.AppendVarint(head, int64(index))
	var length [binary.MaxVarintLen64]byte
	_, err := w.out.Write(binary.AppendVarint(length[:0], int64(len(head))+rest))
	if err == nil {
		_, err = w.out.Write(head)
	}
	if err != nil {
		w.cursor.fail(err)
	}
}
