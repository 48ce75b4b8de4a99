package log

import (
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// transactions follows the transactions in stored batches, to check or rebuild a transaction index, the list of a segment's aborted
// transactions.
//
// A filler, an empty batch for offsets without records, makes that uncertain. It stands either for a gap in a mirror's source, which ends
// no transaction, or for offsets that were given up, which may have held a commit marker. An existing entry is accepted if it is right in
// one of these cases. A new entry assumes a gap, as recovery and a new replica do. Otherwise it would show readers the aborted records
// before the filler.
type transactions struct {
	// open has the first offset of each transaction whose marker has not been seen.
	open openTransactions
	// surelyOpen counts only records that have been seen, and only since the last filler. Compaction keeps the markers of those.
	surelyOpen openTransactions
	// ended has the offset of each producer's last marker.
	ended map[int64]int64
	// exact means that open has all open transactions and no others, and that none began earlier than it says.
	exact bool
	// next is the offset after the last batch, and fillerEnd that after the last filler.
	next, fillerEnd int64
}

// openTransactions has first offsets by producer id.
type openTransactions map[int64]int64

// add takes a transactional batch, which begins a transaction unless its producer has one.
func (o openTransactions) add(batch header) {
	if _, begun := o[batch.ProducerID()]; !begun {
		o[batch.ProducerID()] = batch.BaseOffset()
	}
}

// end removes the transaction of a marker, and returns its entry for the index. First is -1 if there was none.
func (o openTransactions) end(marker header, committed bool) segmentindex.AbortedTxn {
	offset := marker.BaseOffset()
	txn := segmentindex.AbortedTxn{ProducerID: marker.ProducerID(), First: -1, Last: offset, LastStable: offset + 1}
	if first, begun := o[txn.ProducerID]; begun {
		txn.First = first
	}
	delete(o, txn.ProducerID)
	if !committed {
		for _, other := range o {
			txn.LastStable = min(txn.LastStable, other)
		}
	}
	return txn
}

// unknownTransactions returns a state that knows nothing of what came before.
func unknownTransactions() *transactions {
	return &transactions{open: openTransactions{}, surelyOpen: openTransactions{}, ended: map[int64]int64{}}
}

// transactionsAt returns the state before a segment, as far as its producer snapshot tells. That of a compacted log may list
// transactions of which nothing is left. Gaps that a walk has found do not count here, since take notices them: a repair must begin
// with the same state as the check before it, or it would leave the fault.
func (l *Log) transactionsAt(s *segment) *transactions {
	t := unknownTransactions()
	t.next = s.base
	l.mu.RLock()
	compacted := l.cleanerCovers(s)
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

// txnEnd is a marker, with what the batches before it say about its transaction. First is -1 if none of them belongs to it.
type txnEnd struct {
	// AbortedTxn is the entry that a new index gets, and sure is the least that an existing entry must cover.
	segmentindex.AbortedTxn
	sure             segmentindex.AbortedTxn
	committed, exact bool
	// mayHaveEnded means that a filler follows all records of the transaction, so that the marker may belong to a later, empty one.
	mayHaveEnded bool
	// previous is the offset of the producer's marker before this one, or -1.
	previous int64
}

// needsEntry reports whether a new index must tell readers to skip the transaction.
func (e *txnEnd) needsEntry() bool { return !e.committed && e.First >= 0 }

// surelyNeedsEntry reports whether an existing index without the transaction is wrong.
func (e *txnEnd) surelyNeedsEntry() bool { return !e.committed && e.sure.First >= 0 }

// fits reports whether an entry of the index makes readers skip just the right records.
func (e *txnEnd) fits(entry segmentindex.AbortedTxn) bool {
	// The entry must begin after the producer's previous marker. If records of the transaction were seen, it must begin with the first of
	// them, or earlier if some may be missing.
	first := entry.First > e.previous && entry.First <= e.Last
	if e.sure.First >= 0 {
		first = entry.First == e.sure.First || (first && !e.exact && entry.First < e.sure.First)
	}
	return !e.committed && entry.ProducerID == e.ProducerID && first && entry.LastStable <= e.sure.LastStable
}

// forget is for offsets that cannot be read, and may have begun or ended any transaction.
func (t *transactions) forget() {
	clear(t.open)
	clear(t.surelyOpen)
	t.exact = false
}

// take follows a batch, and returns the end of a transaction if it is a marker. A marker without its record counts as committed.
func (t *transactions) take(batch header) (end txnEnd, isMarker bool) {
	if batch.BaseOffset() > t.next {
		t.exact = false // Compaction has been at work, here or at a mirror's source.
	}
	t.next = batch.NextOffset()
	switch {
	case isFiller(batch):
		clear(t.surelyOpen)
		t.exact = false
		t.fillerEnd = batch.NextOffset()
	case batch.IsControl():
		return t.end(batch), true
	case batch.IsTransactional() && batch.Count() > 0:
		t.open.add(batch)
		t.surelyOpen.add(batch)
	case batch.IsTransactional() && t.exact:
		t.open.add(batch)
	}
	return end, false
}

func (t *transactions) end(marker header) txnEnd {
	end := txnEnd{committed: !isAbort(marker), exact: t.exact, previous: -1}
	end.AbortedTxn = t.open.end(marker, end.committed)
	end.sure = t.surelyOpen.end(marker, end.committed)
	if t.exact {
		end.sure = end.AbortedTxn
	}
	end.mayHaveEnded = end.sure.First < 0 && end.First < t.fillerEnd
	if previous, ok := t.ended[end.ProducerID]; ok {
		end.previous = previous
	}
	t.ended[end.ProducerID] = end.Last
	return end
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
