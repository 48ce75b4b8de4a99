package share

import (
	"fmt"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// A share fetch locks records by batch, so it must know each batch's offsets, and whether it is aborted. This file finds that out from
// the headers alone, so that the records themselves can stay in their file.

const (
	// After a batch below smallBatchBytes, one read of scanBytes is cheaper than a system call for each header.
	smallBatchBytes = 2 << 10
	scanBytes       = 16 << 10
)

type batch struct {
	baseOffset, lastOffset int64
	position, size         int
	// void is set if the batch is aborted, or holds no records: compaction has emptied it, or it stands for lost remote segments.
	void bool
	// marker is set if the batch ends a transaction.
	marker bool
}

// batchScanner walks the batch headers of what one read has returned: a file region, or buffers.
type batchScanner struct {
	batch batch
	err   error

	region *storage.FileRegion
	length int
	// data holds the bytes from dataAt on; without a region, all of them.
	data   []byte
	dataAt int
	// upcoming are the aborted transactions that the scan has not reached, by first offset. aborting has the producers whose aborted
	// transaction it is inside: from the first offset until the marker.
	upcoming []storage.AbortedTransaction
	aborting map[int64]bool
}

func newBatchScanner(records *storage.Records, aborted []storage.AbortedTransaction) batchScanner {
	s := batchScanner{upcoming: aborted}
	if len(aborted) > 0 {
		s.aborting = map[int64]bool{}
	}
	if len(records.Files) > 0 {
		s.region = &records.Files[0]
		s.length = records.Files[0].Length
		return s
	}
	if len(records.Buffers) == 1 {
		s.data, _ = records.Buffers[0].(mem.SliceBuffer) // not pooled, so it may be shared without a reference
	}
	if s.data == nil {
		s.data = records.Buffers.Materialize()
	}
	s.length = len(s.data)
	return s
}

// next moves s.batch to the next batch. It returns false at the end, or with s.err set.
func (s *batchScanner) next() bool {
	at := s.batch.position + s.batch.size
	if at+recordbatch.HeaderSize > s.length {
		return false
	}
	if at+recordbatch.HeaderSize > s.dataAt+len(s.data) {
		s.err = s.fill(at)
		if s.err != nil {
			return false
		}
	}
	h := recordbatch.Header(s.data[at-s.dataAt:][:recordbatch.HeaderSize])
	if h.Magic() != recordbatch.Magic || h.Size() < recordbatch.HeaderSize || at+h.Size() > s.length || h.LastOffsetDelta() < 0 {
		s.err = fmt.Errorf("corrupt batch header %s", h)
		return false
	}
	for len(s.upcoming) > 0 && s.upcoming[0].FirstOffset <= h.LastOffset() {
		s.aborting[s.upcoming[0].ProducerID] = true
		s.upcoming = s.upcoming[1:]
	}
	if h.IsControl() {
		delete(s.aborting, h.ProducerID())
	}
	void := h.Count() == 0 || h.IsTransactional() && s.aborting[h.ProducerID()]
	s.batch = batch{h.BaseOffset(), h.LastOffset(), at, h.Size(), void, h.IsControl()}
	return true
}

// fill reads the header at a position of the file region into s.data. After a small batch it reads ahead.
func (s *batchScanner) fill(at int) error {
	n := recordbatch.HeaderSize
	if at > 0 && s.batch.size < smallBatchBytes {
		n = min(scanBytes, s.length-at)
	}
	if cap(s.data) < n {
		s.data = make([]byte, n)
	}
	s.data = s.data[:n]
	s.dataAt = at
	_, err := s.region.File.ReadAt(s.data, s.region.Offset+int64(at))
	return err
}

// moveTo appends the bytes between two positions to out, which takes over the hold on the file.
func (s *batchScanner) moveTo(out *storage.Records, from, to int) {
	if s.region == nil {
		out.Buffers = append(out.Buffers, mem.SliceBuffer(s.data[from:to]))
		return
	}
	part := *s.region
	part.Offset += int64(from)
	part.Length = to - from
	s.region.Done = nil
	out.Files = append(out.Files, part)
}
