package compare

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"

	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// span is the result of comparing offsets up to the end of the batch that ends first.
type span struct {
	end int64
	// equal says that records or a batch were the same, and uncompared counts the records that only one side has for a reason.
	equal      bool
	uncompared int64
	// difference is at the offset end.
	difference string
}

// afterEpoch is the position in a batch that follows the base offset, the length and the leader epoch. A mirror may replace the epoch, so the
// bytes of two batches are compared from here on.
const afterEpoch = 16

// spanEnd returns where the first of two batches ends, which may be nil, or else a limit.
func spanEnd(here, there []byte, limit int64) int64 {
	for _, batch := range [][]byte{here, there} {
		if batch != nil {
			limit = min(limit, recordbatch.Header(batch).NextOffset())
		}
	}
	return limit
}

// compareSpan compares two batches, of which one may be nil, from an offset up to a limit. Where their bytes differ it compares the
// records, because compaction rewrites batches, and some brokers encode them again for each fetch.
func (p *Pair) compareSpan(here, there []byte, from, limit int64) (span, error) {
	s := span{end: spanEnd(here, there, limit)}
	a := recordbatch.Header(here)
	b := recordbatch.Header(there)
	overlap := here != nil && there != nil && max(a.BaseOffset(), b.BaseOffset()) < s.end
	same := overlap && a.BaseOffset() == b.BaseOffset() && bytes.Equal(here[afterEpoch:], there[afterEpoch:])
	if !same && here != nil && p.fillsGap(a) {
		here = nil
		overlap = false
	}
	if same || (overlap && b.Count() > 0) {
		at := max(from, a.BaseOffset(), b.BaseOffset())
		// A mirror raises an epoch that is missing or falls, and never lowers one.
		if a.LeaderEpoch() < b.LeaderEpoch() {
			return span{end: at, difference: fmt.Sprintf("the batch has the leader epoch %d here and %d at the source", a.LeaderEpoch(), b.LeaderEpoch())}, nil
		}
		if same {
			s.equal = true
			return s, nil
		}
		if a.ProducerID() != b.ProducerID() || a.IsControl() != b.IsControl() || a.IsTransactional() != b.IsTransactional() {
			return span{end: at, difference: fmt.Sprintf("the batch of the offsets %d to %d has the checksum %08x, the source's of %d to %d has %08x",
				a.BaseOffset(), a.LastOffset(), a.CRC(), b.BaseOffset(), b.LastOffset(), b.CRC())}, nil
		}
	}
	return p.compareRecords(here, there, from, s)
}

// fillsGap reports whether the local leader may have written a batch itself: an empty one for offsets that were skipped, or among
// them a marker for a transaction that was open.
func (p *Pair) fillsGap(h recordbatch.Header) bool {
	return h.Count() == 0 || (h.IsControl() && h.BaseOffset() < p.SkippedBelow)
}

// records are those of one batch within a range of offsets.
type records struct {
	all      recordbatch.Records
	from, to int64
	// offset is that of the current record; math.MaxInt64 after the last.
	offset int64
}

func (p *Pair) records(batch []byte, from, to int64) *records {
	r := &records{from: from, to: to, offset: math.MaxInt64}
	if batch != nil && recordbatch.Header(batch).BaseOffset() < to {
		r.all = p.Codecs.Records(batch, MaxDecompressedBytes)
		r.next()
	}
	return r
}

func (r *records) next() {
	for r.offset = math.MaxInt64; r.all.Next(); {
		if offset := r.all.Record().Offset; offset >= r.from && offset < r.to {
			r.offset = offset
			return
		}
	}
}

func unreadable(from int64, a, b *records) error {
	if err := cmp.Or(a.all.Err(), b.all.Err()); err != nil {
		return fmt.Errorf("the records from offset %d on cannot be read: %w", from, err)
	}
	return nil
}

// compareRecords merges the records of two batches by offset. A record that one side lacks is a difference, unless that side compacts, or the
// mirror has skipped the offset on purpose (SkippedBelow). Those records are counted as uncompared.
func (p *Pair) compareRecords(here, there []byte, from int64, s span) (span, error) {
	a := p.records(here, from, s.end)
	b := p.records(there, from, s.end)
	for {
		offset := min(a.offset, b.offset)
		if err := unreadable(from, a, b); err != nil {
			return s, err
		}
		switch {
		case offset == math.MaxInt64:
			return s, nil
		case a.offset == b.offset && sameRecord(a.all.Record(), b.all.Record()):
			s.equal = true
		case a.offset == b.offset:
			s.difference = "the record differs from the source's"
		case a.offset == offset && !p.SourceCompacts:
			s.difference = "the source lacks the record"
		case b.offset == offset && !p.LocalCompacts && offset >= p.SkippedBelow:
			s.difference = "the source has a record that is missing here"
		default:
			s.uncompared++
		}
		if s.difference != "" {
			s.end = offset
			return s, nil
		}
		for _, side := range []*records{a, b} {
			if side.offset == offset {
				side.next()
			}
		}
	}
}

func sameRecord(a, b *recordbatch.Record) bool {
	same := func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
	return a.Timestamp == b.Timestamp && same(a.Key, b.Key) && same(a.Value, b.Value) &&
		slices.EqualFunc(a.Headers(), b.Headers(), func(a, b recordbatch.RecordHeader) bool { return a.Key == b.Key && same(a.Value, b.Value) })
}
