package producerstate

import (
	"io"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/cluster/storage"
)

// A large snapshot is written beside the appends that follow it, without a copy of the state. BeginSnapshot only notes the list of
// producers. From then on, the first change to a producer saves its old value, and WriteSnapshot prefers a saved value to the live
// one. Both hold the lock while they do so, so each entry is as it was at the snapshot's offset, whichever of them comes first.

// dueSnapshot is a snapshot that has begun and is not stored yet. It shares the producers with the live state.
type dueSnapshot struct {
	offset int64
	list   []*producer
	// before holds the state at the offset of those that have changed since.
	before map[*producer]*producer
}

// preserve must precede a change to a producer. The caller holds the state's lock.
func (d *dueSnapshot) preserve(p *producer) {
	if d != nil && d.before[p] == nil {
		d.before[p] = new(*p)
	}
}

// BeginSnapshot makes a snapshot at End due, and returns its number of entries. No other may be due.
func (s *State) BeginSnapshot() (entries int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.due.Store(&dueSnapshot{offset: s.end, list: s.all, before: map[*producer]*producer{}})
	return len(s.all)
}

// DueSnapshot returns the offset of the snapshot that is due, if one is. It never waits.
func (s *State) DueSnapshot() (offset int64, isDue bool) {
	due := s.due.Load()
	if due == nil {
		return 0, false
	}
	return due.offset, true
}

// WriteSnapshot writes the snapshot that is due. Any goroutine may call it, but not beside EndSnapshot.
func (s *State) WriteSnapshot(to io.WriterAt) error {
	due := s.due.Load()
	return writeSnapshot(to, due.list, func(b []byte, chunk []*producer) []byte {
		s.mu.Lock()
		defer s.mu.Unlock()
		return appendSnapshotEntries(b, chunk, due.before)
	})
}

// EndSnapshot records that the due snapshot is stored.
func (s *State) EndSnapshot() { s.due.Store(nil) }

// Derive stands in for a lost snapshot. It returns what a reader of the records from an offset on cannot learn from them: the
// producers that have not written since, and the transactions that began before. It leaves out those that are committed by now, which
// hide nothing. abortedAcross reads from the transaction indexes those that began before the offset and were aborted after it.
func (s *State) Derive(offset int64, abortedAcross func() ([]storage.AbortedTransaction, error)) (Snapshot, error) {
	byID := map[int64]*producer{}
	begun := func(id, first int64) {
		if byID[id] == nil {
			byID[id] = new(newProducer(id))
		}
		byID[id].txnStart = first
	}
	s.mu.Lock()
	for _, p := range s.all {
		if p.n == 0 || p.batches[p.n-1].lastOffset < offset {
			byID[p.id] = new(*p)
			byID[p.id].txnStart = -1
		}
	}
	for _, t := range slices.Concat(s.ongoing, s.unreplicated) {
		if t.first < offset && (t.last < 0 || t.last >= offset) {
			begun(t.producerID, t.first)
		}
	}
	s.mu.Unlock()
	// The indexes come second, so that a transaction that is aborted meanwhile is in one of the two.
	aborted, err := abortedAcross()
	if err != nil {
		return nil, err
	}
	for _, t := range aborted {
		begun(t.ProducerID, t.FirstOffset)
	}
	var list []*producer
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		list = append(list, byID[id])
	}
	return list, nil
}
