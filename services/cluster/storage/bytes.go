package storage

import (
	"io"
	"os"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// Buffers is a byte sequence in one or more reference-counted buffers. Ownership rules:
//
//   - There is one owner, who calls Free once or passes ownership on.
//   - Shared bytes are immutable: offsets and epochs go into a copy of the batch header.
//   - To keep bytes beyond a call, take a reference (Ref on each buffer, or Slice) and free it later.
//   - Never assume one contiguous slice, and materialize one only below 16 KiB.
type Buffers = mem.BufferSlice

// Lender lends buffers out of a bounded amount of memory.
type Lender interface {
	// Lend returns a buffer and its bytes for the caller to fill, or nil if there is no memory for it. It does not block.
	Lend(size int) (mem.Buffer, []byte)
}

// FileRegion is a range of a segment file, opened read-only. The file stays open until Release, even if the segment is
// deleted.
type FileRegion struct {
	File   *os.File
	Offset int64
	Length int
	// Done releases the hold on the file; nil when there is none.
	Done func()
}

// Records is a sequence of whole record batches to send: either file regions, for sendfile, or buffers. The zero value is
// empty.
type Records struct {
	Files   []FileRegion
	Buffers Buffers
	// Shared is set if another owner accounts for the buffers' memory. Release calls it.
	Shared func()
}

// Len is the number of bytes.
func (r *Records) Len() int {
	n := r.Buffers.Len()
	for i := range r.Files {
		n += r.Files[i].Length
	}
	return n
}

// Release frees the buffers and unpins the files. It is idempotent.
func (r *Records) Release() {
	for i := range r.Files {
		if d := r.Files[i].Done; d != nil {
			d()
		}
	}
	r.Files = nil
	r.Buffers.Free()
	r.Buffers = nil
	if r.Shared != nil {
		r.Shared()
		r.Shared = nil
	}
}

// Headers iterates over the headers of the batches, each valid until the next. It stops at one that cannot be read.
func (r *Records) Headers(yield func(recordbatch.Header) bool) {
	for it := recordbatch.IterateBuffers(r.Buffers); it.Next(); {
		if it.Header().Magic() != recordbatch.Magic || !yield(it.Header()) {
			return
		}
	}
	for _, f := range r.Files {
		header := make(recordbatch.Header, recordbatch.HeaderSize)
		for at := 0; at < f.Length; at += header.Size() {
			_, err := f.File.ReadAt(header, f.Offset+int64(at))
			if err != nil || header.Size() < recordbatch.HeaderSize || !yield(header) {
				return
			}
		}
	}
}

// FirstHeader returns the bytes of the first batch's header; none if it cannot be read.
func (r *Records) FirstHeader() string {
	for header := range r.Headers {
		return string(header[:recordbatch.HeaderSize])
	}
	return ""
}

// Truncate releases all but the first bytes.
func (r *Records) Truncate(bytes int) {
	var kept Records
	if bytes > 0 {
		kept.Shared = r.Shared
		r.Shared = nil
	}
	for i := 0; i < len(r.Files) && bytes > 0; i++ {
		region := r.Files[i]
		region.Length = min(region.Length, bytes)
		kept.Files = append(kept.Files, region)
		r.Files[i].Done = nil
		bytes -= region.Length
	}
	for i := 0; i < len(r.Buffers) && bytes > 0; i++ {
		length := min(r.Buffers[i].Len(), bytes)
		kept.Buffers = append(kept.Buffers, r.Buffers[i].Slice(0, length))
		bytes -= length
	}
	r.Release()
	*r = kept
}

// ReadAll copies the bytes. It is for readers that parse them (followers, coordinators), not for sending to a client.
func (r *Records) ReadAll() ([]byte, error) {
	if len(r.Files) == 0 {
		return r.Buffers.Materialize(), nil
	}
	out := make([]byte, r.Len())
	if err := r.readFiles(out); err != nil {
		return nil, err
	}
	return out, nil
}

// ReadInto copies the bytes into a slice of length Len.
func (r *Records) ReadInto(to []byte) error {
	if len(r.Files) == 0 {
		r.Buffers.CopyTo(to)
		return nil
	}
	return r.readFiles(to)
}

func (r *Records) readFiles(to []byte) error {
	for _, f := range r.Files {
		n, err := f.File.ReadAt(to[:f.Length], f.Offset)
		if n < f.Length {
			if err == nil || err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return err
		}
		to = to[n:]
	}
	return nil
}
