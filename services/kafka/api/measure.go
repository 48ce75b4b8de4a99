package api

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// entryBytes is what the services build for one entry of a request: indexes, parts for other services, and its result.
	entryBytes = 384
	// tagsBytes is the map that the codec makes for a struct with tagged fields, and tagBytes one field in it.
	tagsBytes, tagBytes = 384, 96
	// stringBytes is a string's header, which the codec allocates if the string is nullable.
	stringBytes = 16
	// abridgedEntries is how many entries Abridge keeps of each array.
	abridgedEntries = 8
)

// Size is the memory that a message takes.
type Size struct {
	// Entries counts the elements of all arrays.
	Entries                    int64
	DecodedBytes, EncodedBytes int64
}

// ResponseCost is the memory that it takes to receive a response, decode it, and encode it again.
func (z Size) ResponseCost() int64 { return z.DecodedBytes + 2*z.EncodedBytes }

// RequestCost estimates the memory that it takes to serve a request, except for what its response shows of stored state.
func (s *Spec) RequestCost(z Size) int64 {
	cost := z.Entries * entryBytes
	switch kmsg.Key(s.Key) {
	case kmsg.Produce:
		return cost + 2*z.DecodedBytes // Records are never copied.
	case kmsg.InitializeShareGroupState, kmsg.ReadShareGroupState, kmsg.WriteShareGroupState, kmsg.DeleteShareGroupState,
		kmsg.ReadShareGroupStateSummary:
		cost *= 2 // Each partition is also a command of its own for the coordinator.
	}
	// It is encoded again for a tenant and for another service, and its names return in the response.
	return cost + 2*z.DecodedBytes + 4*z.EncodedBytes
}

// MeasureRequest returns the size of a request body without decoding it, and allocates nothing. Of a malformed body it returns what
// a decoder may allocate before it fails.
func (s *Spec) MeasureRequest(version int16, body []byte) Size {
	if version < 0 || version > s.Max {
		return Size{EncodedBytes: int64(len(body))}
	}
	return layouts[s.Key][version].request().measure(body)
}

// MeasureResponse is MeasureRequest for a response body.
func (s *Spec) MeasureResponse(version int16, body []byte) Size {
	if version < 0 || version > s.Max {
		return Size{EncodedBytes: int64(len(body))}
	}
	return layouts[s.Key][version].response().measure(body)
}

// Abridge returns a request body with only the first entries of each array, and without bytes and tagged fields. That is enough to
// build the error response to a request that is too large to decode. It returns nil for a malformed body.
func (s *Spec) Abridge(version int16, body []byte) []byte {
	if !s.Serves(version) {
		return nil
	}
	l := layouts[s.Key][version].request()
	w := walker{in: kbin.Reader{Src: body}, flexible: l.flexible}
	if out := w.abridge([]byte{}, l.fields); w.in.Ok() {
		return out
	}
	return nil
}

func (l layout) measure(body []byte) Size {
	w := walker{in: kbin.Reader{Src: body}, flexible: l.flexible, size: Size{EncodedBytes: int64(len(body))}}
	w.skip(l.fields)
	return w.size
}

// walker passes over an encoded message.
type walker struct {
	in       kbin.Reader
	flexible bool
	size     Size
}

// length reads the length of a string, of bytes or of an array. It is negative for null, and never more than what is left.
func (w *walker) length(f *field) int {
	var n int
	switch {
	case w.flexible:
		n = int(int32(w.in.Uvarint()) - 1)
	case f.form == textForm:
		n = int(w.in.Int16())
	default:
		n = int(w.in.Int32())
	}
	if n > len(w.in.Src) {
		w.in.Span(n) // fails the reader
		return 0
	}
	return n
}

func (w *walker) skip(fields []field) {
	for i := range fields {
		switch f := &fields[i]; f.form {
		case fixedForm:
			w.in.Span(f.bytes)
		case textForm:
			w.size.DecodedBytes += stringBytes + int64(len(w.in.Span(max(0, w.length(f)))))
		case blobForm:
			w.in.Span(max(0, w.length(f)))
		case listForm:
			w.skipElements(f, max(0, w.length(f)))
		case optionalForm:
			if w.in.Int8() != -1 {
				w.skipElements(f, 1)
			}
		case tagsForm:
			w.skipTags()
		}
	}
}

func (w *walker) skipElements(f *field, n int) {
	w.size.DecodedBytes += int64(n) * int64(f.bytes)
	if f.bytes > 1 { // Single bytes are flags, not entries.
		w.size.Entries += int64(n)
	}
	if len(f.element) == 1 && f.element[0].form == fixedForm {
		w.in.Span(n * f.element[0].bytes)
		return
	}
	for ; n > 0 && w.in.Ok(); n-- {
		w.skip(f.element)
	}
}

func (w *walker) skipTags() {
	n := w.in.Uvarint()
	if n > 0 {
		w.size.DecodedBytes += tagsBytes
	}
	for ; n > 0 && w.in.Ok(); n-- {
		w.in.Uvarint()
		w.size.DecodedBytes += tagBytes + int64(len(w.in.Span(int(w.in.Uvarint()))))
	}
}

func (w *walker) abridge(out []byte, fields []field) []byte {
	for i := range fields {
		switch f, from := &fields[i], w.in.Src; f.form {
		case fixedForm, textForm:
			w.skip(fields[i : i+1])
			out = append(out, from[:len(from)-len(w.in.Src)]...)
		case blobForm:
			w.skip(fields[i : i+1])
			out = w.appendLength(out, 0)
		case listForm:
			n := max(-1, w.length(f))
			out = w.appendLength(out, min(n, abridgedEntries))
			for range min(n, abridgedEntries) {
				out = w.abridge(out, f.element)
			}
			w.skipElements(f, max(0, n-abridgedEntries))
		case optionalForm:
			present := w.in.Int8()
			out = kbin.AppendInt8(out, present)
			if present != -1 {
				out = w.abridge(out, f.element)
			}
		case tagsForm:
			w.skipTags()
			out = append(out, 0)
		}
	}
	return out
}

func (w *walker) appendLength(out []byte, n int) []byte {
	if w.flexible {
		return binary.AppendUvarint(out, uint64(n+1))
	}
	return kbin.AppendInt32(out, int32(n))
}
