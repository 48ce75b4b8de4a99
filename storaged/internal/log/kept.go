package log

import (
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/storage"
)

// keptBytes is the part of a segment that a checked read may return, in a borrowed buffer. It only saves reading that part a second
// time: without it the read returns a region of the file. The zero value keeps nothing.
type keptBytes struct {
	// lender is nil once it has been asked. maxBytes is the read's limit.
	lender   storage.Lender
	maxBytes int

	buffer   mem.Buffer
	data     []byte
	position int64
}

// load reads from the position of the read's first batch on. Later calls do nothing.
func (k *keptBytes) load(file vfs.File, position int64, batchBytes int, fileBytes int64) {
	lender := k.lender
	k.lender = nil
	if lender == nil || batchBytes > k.maxBytes {
		return
	}
	k.position = position
	k.buffer, k.data = lender.Lend(int(min(int64(k.maxBytes), fileBytes-position)))
	if k.buffer != nil && readFull(file, k.data, position) != nil {
		k.release() // The walker's own reads will find out where the fault begins.
	}
}

// reference returns a new reference to the bytes between two positions, or nil unless all of them are kept.
func (k *keptBytes) reference(from, to int64) mem.Buffer {
	if within(k.data, from-k.position, int(to-from)) == nil {
		return nil
	}
	return k.buffer.Slice(int(from-k.position), int(to-k.position))
}

func (k *keptBytes) release() {
	if k.buffer != nil {
		k.buffer.Free()
	}
	k.buffer = nil
	k.data = nil
}
