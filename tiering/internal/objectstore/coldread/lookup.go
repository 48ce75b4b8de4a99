package coldread

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// AbortedTransactions returns the transactions that a reader of a half-open offset range must skip, according to the
// segments' indexes. complete is false if later, local segments may list more: a transaction is indexed in the segment that
// holds its marker.
func (r *Reader) AbortedTransactions(ctx context.Context, segments []Segment, from, to int64) (list []storage.AbortedTransaction, complete bool, err error) {
	for i := max(0, segmentAt(segments, from)); i < len(segments); i++ {
		s := &segments[i]
		if s.TxnIndexEmpty {
			continue
		}
		x, err := r.checks(ctx, s.SegmentMetadata)
		if err != nil && !objectstore.MayRetry(err) && r.TransactionsEndIn(ctx, segments[:i], to) {
			return list, true, nil
		}
		if err != nil {
			return nil, false, err
		}
		entries, err := segmentindex.ParseAborted(x.Transaction)
		if err != nil {
			return nil, false, r.malformed(s, fmt.Errorf("segment %s: %w: %w", s.ID, objectstore.ErrCorrupt, err))
		}
		for _, t := range entries {
			if t.Last > s.LastOffset {
				break // it ended in a divergent history; in the reader's it may have been committed
			}
			// Segments of different replicas overlap; a transaction listed twice would make clients skip the next one too.
			if t.Last >= max(from, s.FirstOffset) && t.First < to {
				list = append(list, storage.AbortedTransaction{ProducerID: t.ProducerID, FirstOffset: t.First})
			}
			if t.LastStable >= to {
				return list, true, nil
			}
		}
	}
	return list, false, nil
}

// OffsetForTimestamp finds the first record, from minOffset on, whose timestamp is at least timestampMs.
func (r *Reader) OffsetForTimestamp(ctx context.Context, segments []Segment, timestampMs, minOffset int64) (TimestampOffset, bool, error) {
	q := timeSearch{atLeastMs: timestampMs, minOffset: minOffset}
	for i := 0; i < len(segments) && !q.ok; i++ {
		if err := r.search(ctx, segments[i], &q); err != nil {
			return TimestampOffset{}, false, err
		}
	}
	return q.found, q.ok, nil
}

// OffsetOfMaxTimestamp finds the first record with the largest timestamp from minOffset on, if that is at least atLeastMs.
func (r *Reader) OffsetOfMaxTimestamp(ctx context.Context, segments []Segment, atLeastMs, minOffset int64) (TimestampOffset, bool, error) {
	newestFirst := slices.DeleteFunc(slices.Clone(segments), func(s Segment) bool { return s.MaxTimestampMs < atLeastMs })
	slices.SortStableFunc(newestFirst, func(a, b Segment) int { return cmp.Compare(b.MaxTimestampMs, a.MaxTimestampMs) })
	best := TimestampOffset{Offset: math.MaxInt64, TimestampMs: max(0, atLeastMs)}
	beats := func(timestampMs, offset int64) bool {
		return timestampMs > best.TimestampMs || timestampMs == best.TimestampMs && offset < best.Offset
	}
	for _, s := range newestFirst {
		if !beats(s.MaxTimestampMs, s.FirstOffset) {
			break
		}
		q := timeSearch{atLeastMs: s.MaxTimestampMs, minOffset: minOffset}
		err := r.search(ctx, s, &q)
		if err == nil && !q.ok {
			// The segment's newest record was deleted or truncated, so only a scan can tell.
			q.atLeastMs = best.TimestampMs
			q.largest = true
			err = r.search(ctx, s, &q)
		}
		if err != nil {
			return TimestampOffset{}, false, err
		}
		if q.ok && beats(q.found.TimestampMs, q.found.Offset) {
			best = q.found
		}
	}
	return best, best.Offset != math.MaxInt64, nil
}

// timeSearch is a search by timestamp, with its result so far.
type timeSearch struct {
	atLeastMs, minOffset int64
	// largest continues past the first match, to the largest timestamp.
	largest bool

	found TimestampOffset
	ok    bool
}

func (q *timeSearch) wants(timestampMs, offset int64) bool {
	return timestampMs >= q.atLeastMs && offset >= q.minOffset && (!q.ok || q.largest && timestampMs > q.found.TimestampMs)
}

// search looks through one segment.
func (r *Reader) search(ctx context.Context, s Segment, q *timeSearch) error {
	if !q.wants(s.MaxTimestampMs, s.LastOffset) {
		return nil
	}
	x, err := r.Indexes(ctx, s.SegmentMetadata)
	if err != nil {
		return err
	}
	q.minOffset = max(q.minOffset, s.FirstOffset)
	from := max(q.minOffset, min(offsetBefore(x, s.BaseOffset, q.atLeastMs), s.LastOffset))
	w := &walk{r: r, req: &ReadRequest{Segments: []Segment{s}}, next: from}
	defer w.release()
	if err := w.begin(ctx, false); err != nil {
		return err
	}
	began := w.position
	for w.position < s.SizeBytes && (q.largest || !q.ok) {
		if w.position-began >= firstWindow {
			w.stream.window = 2 * firstWindow // a long scan reads ahead as a consumer does
		}
		h, err := w.nextHeader(ctx)
		if err != nil || h.BaseOffset() > s.LastOffset {
			return err
		}
		if !q.wants(h.MaxTimestamp(), h.LastOffset()) {
			r.readAhead(w.req.Segments, 0, w.position, &w.stream)
		} else if err := w.searchBatch(ctx, h.Size(), q); err != nil {
			return err
		}
		w.position += int64(h.Size())
	}
	return nil
}

// searchBatch looks through the records of the batch at the position.
func (w *walk) searchBatch(ctx context.Context, size int, q *timeSearch) error {
	parts, err := w.at(ctx, w.position, size)
	if err != nil {
		return err
	}
	batch := parts.Materialize()
	parts.Free()
	err = w.r.codecs.Stamps(batch, func(offset, timestampMs int64) bool {
		if q.wants(timestampMs, offset) && offset <= w.segment().LastOffset {
			q.found = TimestampOffset{offset, timestampMs, recordbatch.Header(batch).LeaderEpoch()}
			q.ok = true
		}
		return true
	})
	if err != nil {
		return w.r.malformed(w.segment(), fmt.Errorf("%w: %w", objectstore.ErrCorrupt, err))
	}
	return nil
}
