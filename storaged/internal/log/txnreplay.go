package log

import (
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// transactions follows the transactions in stored batches, to check or rebuild a transaction index.
type transactions struct {
	// open has the first offset of each producer's open transaction, and ended the offset of its last marker.
	open, ended map[int64]int64
	// exact means that no open transaction is unknown, and none began earlier than open says.
	exact bool
	// next is the offset after the last batch.
	next int64
}

// transactionsAt returns the state before a segment, as far as its producer snapshot tells. That of a compacted log may list
// transactions of which nothing is left.
func (l *Log) transactionsAt(s *segment) *transactions {
	t := &transactions{open: map[int64]int64{}, ended: map[int64]int64{}, next: s.base}
	l.mu.RLock()
	compacted := l.mayHaveGaps(s)
	l.mu.RUnlock()
	if compacted {
		return t
	}
	data, _ := l.dir.fs.ReadFile(l.snapshots.path(s.base)) // No data is no valid snapshot.
	snapshot, err := producerstate.ParseSnapshot(data)
	t.open = snapshot.OpenTransactions()
	t.exact = err == nil || s.base == 0
	return t
}

// txnEnd is a marker, with what the batches before it say about its transaction. first is -1 if none of them belongs to it.
type txnEnd struct {
	producerstate.AbortedTxn
	committed, exact bool
	// previous is the offset of the producer's marker before this one, or -1.
	previous int64
}

// needsEntry reports whether readers must be told to skip the transaction.
func (e *txnEnd) needsEntry() bool { return !e.committed && e.First >= 0 }

// fits reports whether an entry of the index makes readers skip just the right records.
func (e *txnEnd) fits(entry producerstate.AbortedTxn) bool {
	first := entry.First > e.previous && entry.First <= e.Last
	if e.First >= 0 {
		first = entry.First == e.First || first && !e.exact && entry.First < e.First
	}
	return !e.committed && entry.ProducerID == e.ProducerID && first && entry.LastStable <= e.LastStable
}

// forget is for offsets whose records are lost, and may have begun or ended any transaction.
func (t *transactions) forget() {
	clear(t.open)
	t.exact = false
}

// take follows a batch, and returns the end of a transaction if it is a marker. A marker without its record counts as committed.
func (t *transactions) take(batch header) (end txnEnd, isMarker bool) {
	if t.exact && batch.BaseOffset() > t.next {
		t.forget()
	}
	t.next = batch.NextOffset()
	id := batch.ProducerID()
	first, open := t.open[id]
	switch {
	case isFiller(batch):
		t.forget()
		return end, false
	case !batch.IsControl():
		if batch.IsTransactional() && !open && (batch.Count() > 0 || t.exact) {
			t.open[id] = batch.BaseOffset()
		}
		return end, false
	case !open:
		first = -1
	}
	offset := batch.BaseOffset()
	txn := producerstate.AbortedTxn{ProducerID: id, First: first, Last: offset, LastStable: offset + 1}
	end = txnEnd{AbortedTxn: txn, committed: !isAbort(batch), exact: t.exact, previous: -1}
	if previous, ok := t.ended[id]; ok {
		end.previous = previous
	}
	delete(t.open, id)
	t.ended[id] = offset
	if !end.committed {
		for _, other := range t.open {
			end.LastStable = min(end.LastStable, other)
		}
	}
	return end, true
}

func isAbort(batch header) bool {
	if len(batch) < batch.Size() || batch.Count() == 0 {
		return false
	}
	records := recordbatch.RecordsOf(batch)
	if !records.Next() {
		return false
	}
	kind, err := recordbatch.ControlTypeOf(records.Record().Key)
	return err == nil && kind == recordbatch.Abort
}
