package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
)

// errBadRequest is for a request that is not as this program's loads make them.
var errBadRequest = errors.New("bad produce request")

// floorLog appends to segment files, and retains as many closed ones as its part of a bounded topic.
type floorLog struct {
	dir      string
	retained int

	mu        sync.Mutex
	segments  []*os.File
	roomBytes int
}

func (l *floorLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.roomBytes < len(p) {
		f, err := os.CreateTemp(l.dir, "segment")
		if err != nil {
			return 0, err
		}
		l.trim(l.retained)
		l.segments = append(l.segments, f)
		l.roomBytes = segmentBytes
	}
	l.roomBytes -= len(p)
	return l.segments[len(l.segments)-1].Write(p)
}

func (l *floorLog) trim(keep int) {
	for ; len(l.segments) > keep; l.segments = l.segments[1:] {
		l.segments[0].Close()
		os.Remove(l.segments[0].Name())
	}
}

// floorWriter gathers the small batches of one connection for each partition's log.
type floorWriter []*bufio.Writer

func newFloorWriter(logs []*floorLog) floorWriter {
	var w floorWriter
	for _, log := range logs {
		w = append(w, bufio.NewWriterSize(log, 16<<10))
	}
	return w
}

// store checks the checksums of a request's batches, as every replica must, and appends them.
func (w floorWriter) store(request []byte) error {
	return eachBatch(request, func(partition int, batch []byte) error {
		if binary.BigEndian.Uint32(batch[17:]) != crc32.Checksum(batch[21:], castagnoli) {
			return fmt.Errorf("%w: the batch for partition %d has a wrong checksum", errBadRequest, partition)
		}
		_, err := w[partition].Write(batch)
		return err
	})
}

func (w floorWriter) flush() (err error) {
	for _, partition := range w {
		err = errors.Join(err, partition.Flush())
	}
	return err
}

// eachBatch walks through a produce request for one topic, without allocating.
func eachBatch(request []byte, use func(partition int, batch []byte) error) error {
	r := kbin.Reader{Src: request}
	r.Span(requestHeaderBytes + 1 + 2 + 4 + 1) // No transactional id, acks, the timeout, one topic.
	r.CompactBytes()                           // Its name.
	for range r.CompactArrayLen() {
		partition := int(r.Int32())
		batch := r.CompactBytes()
		if r.Uvarint() != 0 || partition < 0 || partition >= topicPartitions || len(batch) < batchHeaderBytes {
			return errBadRequest
		}
		if err := use(partition, batch); err != nil {
			return err
		}
	}
	if !r.Ok() {
		return errBadRequest
	}
	return nil
}
