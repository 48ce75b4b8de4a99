package recordbatch

import (
	"encoding/binary"
	"errors"
	"testing"

	"google.golang.org/grpc/mem"
)

// FuzzWalk compares the fast path with the general one, which is the only one for pieces of a byte.
func FuzzWalk(f *testing.F) {
	record := func(fields ...int64) []byte {
		body := []byte{0}
		for _, v := range fields {
			body = binary.AppendVarint(body, v)
		}
		return append(binary.AppendVarint(nil, int64(len(body))), body...)
	}
	f.Add(record(-70, 300, 1, 7, 2, 7, 7, 0))
	f.Add(record(1<<20, 0, -1, -1, 0))
	f.Add(record(0, 0, 0, -2, 2, 1, 7, -1, 0, 1, 7))
	f.Add(record(0, 0, -1, -1, 1, -1, 0)) // a header without a key
	f.Add(record(0, 0, -1, -1, -1))       // a negative count
	f.Add(record(0, 0, -1, -1, 0, 7))     // a byte too many
	f.Add(record(0, 0, -1, -1, 1, 0, 5))  // a value beyond the end
	f.Fuzz(func(t *testing.T, records []byte) {
		walk := func(pieces mem.BufferSlice) *walker {
			return &walker{cursor: &cursor{src: &bufferSource{buffers: pieces, length: len(records)}}, header: make(Header, HeaderSize)}
		}
		var pieces mem.BufferSlice
		for i := range records {
			pieces = append(pieces, mem.SliceBuffer(records[i:i+1]))
		}
		for fast, general := walk(one(records)), walk(pieces); ; {
			fast.next(0)
			general.next(0)
			if !errors.Is(fast.cursor.err, general.cursor.err) {
				t.Fatalf("got error %v, want %v", fast.cursor.err, general.cursor.err)
			}
			if fast.cursor.err != nil {
				return
			}
			if fast.cursor.position() != general.cursor.position() || fast.timestamp != general.timestamp ||
				fast.offsetDelta != general.offsetDelta || fast.hasKey != general.hasKey {
				t.Fatalf("got %+v, want %+v", fast, general)
			}
		}
	})
}
