package backlog

import (
	"cmp"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// A group's lag in offsets overstates what it has left to read if the log is compacted or has transactions. This file counts the records
// themselves. It reads a small probe first. If that has neither gaps nor transactions, each further offset is taken for one record.
// Otherwise the batches are read and counted.

const (
	// probeBytes is read to find the first record, and whether offsets and records correspond one to one.
	probeBytes = 16 << 10
	chunkBytes = 1 << 20
	// maxInspectedBytes bounds the reading for one offset where they do not.
	maxInspectedBytes = 8 << 20
	// toleranceMs is the error in a timestamp that is not worth decompressing a batch for.
	toleranceMs = 1000
)

// chunk is whole batches, with at least the aborted transactions that overlap them. It is empty if the range has no batch.
type chunk struct {
	data    []byte
	aborted []storage.AbortedTransaction
}

type reader func(from, to int64, maxBytes int) (chunk, error)

// count is the number of records from some offset up to next. It can be extended as the log grows.
type count struct {
	next, records int64
	// firstMs is the timestamp of the first record, if there is one.
	firstMs int64
	// sparse means that the log is compacted or has transactions, so that offsets say little.
	sparse         bool
	inspectedBytes int
}

// extend counts up to an offset, or as far as maxInspectedBytes allows. Until it finds a record only the reader stops it: a
// group that has nothing to read must reach a lag of zero.
func (c *count) extend(to int64, read reader, codecs *recordbatch.Codecs) error {
	for c.next < to && c.inspectedBytes < maxInspectedBytes {
		size := probeBytes
		before := c.next
		if c.sparse {
			size = chunkBytes
		}
		got, err := read(c.next, to, size)
		if err == nil {
			err = c.add(got, codecs)
		}
		switch {
		case err != nil:
			return err
		case c.next == before:
			c.next = to
		case !c.sparse:
			c.records += to - c.next
			c.next = to
		case c.records > 0:
			c.inspectedBytes += len(got.data)
		}
	}
	return nil
}

// add counts a chunk's records as a read_committed consumer filters them.
func (c *count) add(got chunk, codecs *recordbatch.Codecs) error {
	data := got.data
	aborted := got.aborted
	aborting := map[int64]bool{}
	slices.SortFunc(aborted, func(a, b storage.AbortedTransaction) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	c.sparse = c.sparse || len(aborted) > 0
	for len(data) >= recordbatch.HeaderSize {
		h := recordbatch.Header(data)
		if h.Size() < recordbatch.HeaderSize || h.Size() > len(data) {
			return fmt.Errorf("corrupt batch at offset %d: %s", c.next, h)
		}
		for ; len(aborted) > 0 && aborted[0].FirstOffset <= h.LastOffset(); aborted = aborted[1:] {
			aborting[aborted[0].ProducerID] = true
		}
		c.sparse = c.sparse || h.IsTransactional() || h.BaseOffset() > c.next || hasGaps(h)
		switch {
		case h.IsControl():
			delete(aborting, h.ProducerID())
		case h.Count() == 0, h.NextOffset() <= c.next, h.IsTransactional() && aborting[h.ProducerID()]:
		default:
			if err := c.addBatch(data[:h.Size()], codecs); err != nil {
				return err
			}
		}
		c.next = max(c.next, h.NextOffset())
		data = data[h.Size():]
	}
	return nil
}

func hasGaps(h recordbatch.Header) bool { return h.Count() != h.LastOffsetDelta()+1 }

// addBatch counts one batch. Only the first batch with records is special, since the count may begin inside it and needs the first
// timestamp. It is decompressed unless its header tells both closely enough.
func (c *count) addBatch(batch []byte, codecs *recordbatch.Codecs) error {
	h := recordbatch.Header(batch)
	_, hasHorizon := h.DeleteHorizon() // It takes the place of the base timestamp.
	switch {
	case c.records > 0:
		c.records += int64(h.Count())
	case !hasGaps(h) && !hasHorizon && h.MaxTimestamp()-h.BaseTimestamp() <= toleranceMs:
		c.records = h.NextOffset() - max(c.next, h.BaseOffset())
		c.firstMs = min(h.BaseTimestamp(), h.MaxTimestamp())
	default:
		err := codecs.Stamps(batch, func(offset, timestampMs int64) bool {
			if offset >= c.next {
				c.records++
				if c.records == 1 {
					c.firstMs = timestampMs
				}
			}
			return true
		})
		if err != nil {
			c.records = 0
			return err
		}
	}
	return nil
}
