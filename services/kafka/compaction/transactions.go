package compaction

import (
	"cmp"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
)

// transactions tracks the transactions of a log while its batches are read in order.
type transactions struct {
	// coming are aborted transactions whose first record has not been reached, sorted by first offset.
	coming []segmentindex.AbortedTxn
	// aborted holds the open transactions that end in an abort, committed the producers whose open transaction does not,
	// with whether it has records.
	aborted   map[int64]*abortedTxn
	committed map[int64]bool
	// unlisted returns the error for an abort marker whose records were taken for committed, because the index lacks it.
	unlisted func(offset int64) error
	// next is the offset after the segment that was entered last.
	next int64
}

type abortedTxn struct {
	segmentindex.AbortedTxn
	// seen means that a record of the transaction is still in the log.
	seen bool
}

func newTransactions(unlisted func(offset int64) error) *transactions {
	return &transactions{aborted: map[int64]*abortedTxn{}, committed: map[int64]bool{}, unlisted: unlisted}
}

// enter begins a segment. The offsets before it may have been lost, or not read to their end, and may have had markers.
func (t *transactions) enter(s Segment) {
	// An abort among them must not reach later records.
	maps.DeleteFunc(t.aborted, func(_ int64, a *abortedTxn) bool { return a.Last < s.Base })
	t.coming = slices.DeleteFunc(t.coming, func(a segmentindex.AbortedTxn) bool { return a.Last < s.Base })
	if s.Base > t.next { // A later abort proves nothing about the records before a gap.
		for id := range t.committed {
			t.committed[id] = false
		}
	}
	t.next = s.End
}

// expect registers aborted transactions. One that spans several segments is passed once for each.
func (t *transactions) expect(list []segmentindex.AbortedTxn) {
	t.coming = append(t.coming, list...)
	slices.SortStableFunc(t.coming, func(a, b segmentindex.AbortedTxn) int { return cmp.Compare(a.First, b.First) })
}

// reach activates the aborted transactions that start at or before an offset.
func (t *transactions) reach(offset int64) {
	n := 0
	for ; n < len(t.coming) && t.coming[n].First <= offset; n++ {
		a := t.coming[n]
		if t.aborted[a.ProducerID] == nil {
			t.aborted[a.ProducerID] = &abortedTxn{AbortedTxn: a}
		}
	}
	t.coming = t.coming[n:]
}

// data records a data batch and reports whether it has been aborted.
func (t *transactions) data(h recordbatch.Header) bool {
	t.reach(h.LastOffset())
	if !h.IsTransactional() {
		return false
	}
	if a := t.aborted[h.ProducerID()]; a != nil {
		a.seen = true
		return true
	}
	t.committed[h.ProducerID()] = t.committed[h.ProducerID()] || h.Count() > 0
	return false
}

// marker records a control batch and reports whether nothing is left of its transaction, so that the marker can eventually be
// removed. For an abort that the index lists, it returns the transaction.
func (t *transactions) marker(batch []byte) (superfluous bool, ended *abortedTxn, err error) {
	h := recordbatch.Header(batch)
	t.reach(h.LastOffset())
	if h.Count() == 0 {
		return true, nil, nil // an earlier pass removed its record
	}
	records := recordbatch.RecordsOf(batch)
	if !records.Next() {
		return false, nil, records.Err()
	}
	kind, err := recordbatch.ControlTypeOf(records.Record().Key)
	if err != nil {
		return false, nil, err
	}
	id := h.ProducerID()
	switch kind {
	case recordbatch.Abort:
		a := t.aborted[id]
		delete(t.aborted, id)
		if a == nil && t.committed[id] {
			return false, nil, t.unlisted(h.BaseOffset())
		}
		return a == nil || !a.seen, a, nil
	case recordbatch.Commit:
		_, seen := t.committed[id]
		delete(t.committed, id)
		return !seen, nil, nil
	default:
		return false, nil, nil
	}
}
