package wire

import (
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Reader reads the primitive fields of a message. After a truncated field it returns zeros and Failed is true, so a decoder only
// needs to check at the end and before allocating.
type Reader struct {
	kbin.Reader
	size int
}

// NewReader reads from b, which it never changes.
func NewReader(b []byte) Reader { return Reader{kbin.Reader{Src: b}, len(b)} }

// Failed reports whether anything was missing or broken so far.
func (r *Reader) Failed() bool { return !r.Ok() }

// Fail marks the message as broken.
func (r *Reader) Fail() {
	// kbin keeps its flag private, and sets it only when a read fails.
	const impossibleLength = -1
	r.Bytes(impossibleLength)
}

// Offset is the position of the next byte in the whole message.
func (r *Reader) Offset() int { return r.size - len(r.Src) }

// Left is the number of bytes not read yet.
func (r *Reader) Left() int { return len(r.Src) }

// Bytes returns the next n bytes, which are part of the message. A negative n, such as the length of a null, fails the reader.
func (r *Reader) Bytes(n int) []byte { return r.Reader.Span(n) }

// length reads the length of a field that may be null: compact in flexible versions, otherwise of the given width.
func (r *Reader) length(flexible bool, wide bool) int {
	switch {
	case flexible:
		n := int(int32(r.Uvarint())) - 1
		if !wide && n > math.MaxInt16 {
			r.Fail()
		}
		return n
	case wide:
		return int(r.Int32())
	default:
		return int(r.Int16())
	}
}

// String returns a string that must not be null, as bytes of the message.
func (r *Reader) String(flexible bool) []byte { return r.Bytes(r.length(flexible, false)) }

// NullableString returns a string and whether it is there at all.
func (r *Reader) NullableString(flexible bool) ([]byte, bool) {
	n := r.length(flexible, false)
	if n < 0 {
		return nil, false
	}
	return r.Bytes(n), true
}

// Span returns position and size of a run of bytes that may be null, in which case the size is -1.
func (r *Reader) Span(flexible bool) (at, size int) {
	n := r.length(flexible, true)
	if n < 0 {
		return r.Offset(), -1
	}
	at = r.Offset()
	r.Bytes(n)
	return at, n
}

// Count reads the length of an array that must not be null, whose elements take at least minSize bytes each. A count for
// which the message has no room fails before anything is allocated for it.
func (r *Reader) Count(flexible bool, minSize int) int {
	n := r.length(flexible, true)
	if n < 0 || n > r.Left()/minSize {
		r.Fail()
		return 0
	}
	return n
}

// SkipTags skips the tagged fields at the end of a flexible structure. Unknown tags in any order are fine.
func (r *Reader) SkipTags(flexible bool) {
	if flexible {
		r.Tags(func(uint32, []byte) {})
	}
}

// Tags calls f for each tagged field.
func (r *Reader) Tags(f func(tag uint32, value []byte)) {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		tag := r.Uvarint()
		value := r.Bytes(int(r.Uvarint()))
		if r.Ok() {
			f(tag, value)
		}
	}
}
