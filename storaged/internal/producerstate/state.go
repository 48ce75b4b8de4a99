// Package producerstate is what a log knows about its idempotent and transactional producers, as Kafka's ProducerStateManager does:
// their epochs, their newest batches and their open transactions. It decides whether a batch is a duplicate or out of sequence, and
// where the last stable offset is.
//
// It also owns the format of producer snapshots. It must never open a file or read a clock: package log gives it the batches in
// their order, and stores its snapshots.
package producerstate

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/segmentindex"
)

// openTxn is a transaction that has no marker yet, or, with last set, whose marker is not yet committed.
type openTxn struct {
	producerID int64
	first      int64
	last       int64
}

// State is the state of all producers of a log. Only the log's writer may check and add batches, or replace the state. It has its own
// lock, so that any goroutine can describe or expire producers without going through that writer.
type State struct {
	mu sync.Mutex
	// expiration is how long a producer without an open transaction is remembered after its last batch.
	expiration time.Duration

	byID map[int64]*producer
	// all has the same producers in the order of their allocation, in which a snapshot reads them much faster than from the map.
	all []*producer
	// count is the length of all, for readers that must not wait for the lock.
	count atomic.Int64
	// pending are copies of producers with the batches that were checked and are about to be appended.
	pending map[int64]*producer
	// spare is a former entry of pending, for reuse.
	spare *producer
	// ongoing has the transactions without a marker, and unreplicated those whose marker is not below the high watermark yet. Both are
	// sorted by their first offset.
	ongoing      []openTxn
	unreplicated []openTxn

	// end is the offset that the state reflects.
	end int64
	// due is the snapshot that has begun and is not stored yet, or nil.
	due atomic.Pointer[dueSnapshot]
}

// New returns the state of an empty log. expiration is producer.id.expiration.ms.
func New(expiration time.Duration) *State { return &State{expiration: expiration} }

// End returns the offset up to which the state reflects the log.
func (s *State) End() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.end
}

// SetEnd records that the log has no further batch with a producer id before an offset.
func (s *State) SetEnd(offset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end = offset
}

// get returns a producer for the caller to change.
func (s *State) get(id int64) *producer {
	p := s.byID[id]
	if p == nil {
		fresh := newProducer(id)
		p = &fresh
		if s.byID == nil {
			s.byID = make(map[int64]*producer)
		}
		s.byID[id] = p
		s.all = append(s.all, p)
		s.count.Add(1)
	} else {
		s.due.Load().preserve(p)
	}
	p.idleSinceMs = 0
	return p
}

// newest returns the state of an incoming batch's producer, including its pending batches, or nil if it is unknown. The caller
// holds the lock.
func (s *State) newest(h recordbatch.Header) *producer {
	if h.BaseOffset() <= s.end && len(s.pending) > 0 {
		// This batch is stamped with the log end, so it is the first of a new append. The pending batches were checked but never written.
		s.spare = s.pending[h.ProducerID()]
		clear(s.pending)
	}
	if p := s.pending[h.ProducerID()]; p != nil {
		return p
	}
	return s.byID[h.ProducerID()]
}

// Check validates a batch with a producer id, already stamped with its offset. It returns the original if the batch is a duplicate,
// or the error for the producer. A batch that passes counts as written for later checks, so that several can share one append;
// checking a batch at the log end forgets those.
func (s *State) Check(h recordbatch.Header, origin recordbatch.Origin) (Duplicate, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := h.ProducerID()
	p := s.newest(h)
	fresh := newProducer(id)
	if p == nil {
		p = &fresh
	}
	if origin == recordbatch.FromClient {
		if d := p.duplicate(h); d.Found {
			return d, nil
		}
	}
	if err := p.admit(h, origin); err != nil {
		return Duplicate{}, err
	}
	next := *p
	next.addBatch(h)
	if s.pending == nil {
		s.pending = make(map[int64]*producer)
	}
	at := s.pending[id]
	if at == nil {
		at = s.spare
		s.spare = nil
		if at == nil {
			at = new(producer)
		}
		s.pending[id] = at
	}
	*at = next
	return Duplicate{}, nil
}

// CheckMarker validates a transaction marker. With transaction version 2 the coordinator bumps the epoch for each marker, so a
// marker with the same epoch as the data is stale; but a retry of a marker already written must be accepted.
func (s *State) CheckMarker(id int64, epoch int16, m recordbatch.EndTxnMarker, transactionVersion int16) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.byID[id]
	if p == nil {
		return nil
	}
	late := epoch < p.epoch
	if transactionVersion >= 2 && epoch == p.epoch {
		// Without an open transaction, the marker is a retry. The highest epoch cannot be bumped, so it is accepted too.
		late = p.txnStart >= 0 && epoch != math.MaxInt16
	}
	if late {
		return errcode.InvalidProducerEpoch.Errorf("Epoch of producer %d is %d in a transaction marker, the last seen epoch is %d",
			id, epoch, p.epoch)
	}
	if p.coordinatorEpoch > m.CoordinatorEpoch {
		return errcode.TransactionCoordinatorFenced.Errorf("Invalid coordinator epoch for producerId %d: %d (zombie), %d (current)",
			id, m.CoordinatorEpoch, p.coordinatorEpoch)
	}
	return nil
}

// Batch is a batch with a producer id.
type Batch struct {
	Header [recordbatch.HeaderSize]byte
	// Marker is nil for a data batch.
	Marker *recordbatch.EndTxnMarker
}

// Append records the batches of one write, after which the log ends at an offset. It returns the transactions that they abort, and
// the new FirstUnstable.
func (s *State) Append(batches []Batch, end int64) (aborted []segmentindex.AbortedTxn, unstable int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.pending)
	for i := range batches {
		if t, aborts := s.apply(batches[i].Header[:], batches[i].Marker); aborts {
			aborted = append(aborted, t)
		}
	}
	s.end = end
	return aborted, s.firstUnstable()
}

// Replay records a batch that was read from the log, and returns the transaction that it aborts. marker is nil for a data batch.
func (s *State) Replay(h recordbatch.Header, marker *recordbatch.EndTxnMarker) (segmentindex.AbortedTxn, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.apply(h, marker)
}

func (s *State) apply(h recordbatch.Header, marker *recordbatch.EndTxnMarker) (segmentindex.AbortedTxn, bool) {
	if marker != nil {
		return s.ended(h, *marker)
	}
	s.appended(h)
	return segmentindex.AbortedTxn{}, false
}

// appended records a data batch that is in the log.
func (s *State) appended(h recordbatch.Header) {
	p := s.get(h.ProducerID())
	before := p.txnStart
	p.addBatch(h)
	if before < 0 && p.txnStart >= 0 {
		s.ongoing = append(s.ongoing, openTxn{producerID: p.id, first: p.txnStart, last: -1})
	}
	s.end = h.NextOffset()
}

// ended records a transaction marker that is in the log at an offset. It returns the transaction that it aborts, for the
// transaction index; false when it commits one, or ends none.
func (s *State) ended(h recordbatch.Header, m recordbatch.EndTxnMarker) (segmentindex.AbortedTxn, bool) {
	p := s.get(h.ProducerID())
	first := p.txnStart
	p.setEpoch(h.ProducerEpoch())
	p.coordinatorEpoch = m.CoordinatorEpoch
	p.lastTimestamp = h.MaxTimestamp()
	p.txnStart = -1
	s.end = h.NextOffset()
	if first < 0 {
		return segmentindex.AbortedTxn{}, false
	}
	offset := h.BaseOffset()
	if i := slices.IndexFunc(s.ongoing, func(t openTxn) bool { return t.first == first }); i >= 0 {
		s.ongoing = slices.Delete(s.ongoing, i, i+1)
	}
	at := sort.Search(len(s.unreplicated), func(i int) bool { return s.unreplicated[i].first > first })
	s.unreplicated = slices.Insert(s.unreplicated, at, openTxn{producerID: p.id, first: first, last: offset})
	if m.Type != recordbatch.Abort {
		return segmentindex.AbortedTxn{}, false
	}
	stable := offset + 1
	if len(s.ongoing) > 0 {
		stable = s.ongoing[0].first
	}
	return segmentindex.AbortedTxn{ProducerID: p.id, First: first, Last: offset, LastStable: stable}, true
}

// FirstUnstable is the first offset of a transaction that is open or whose marker is not below the high watermark; -1 for
// none.
func (s *State) FirstUnstable() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.firstUnstable()
}

func (s *State) firstUnstable() int64 {
	first := int64(-1)
	if len(s.ongoing) > 0 {
		first = s.ongoing[0].first
	}
	if len(s.unreplicated) > 0 && (first < 0 || s.unreplicated[0].first < first) {
		first = s.unreplicated[0].first
	}
	return first
}

// Committed forgets finished transactions whose marker lies below an offset, and returns the new FirstUnstable.
func (s *State) Committed(offset int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unreplicated = slices.DeleteFunc(s.unreplicated, func(t openTxn) bool { return t.last < offset })
	return s.firstUnstable()
}

func (s *State) expired(p *producer, now time.Time) bool {
	return p.txnStart < 0 && now.UnixMilli()-p.lastTimestamp >= s.expiration.Milliseconds()
}

// Expire forgets the producers that have been idle for a duration, which is the current producer.id.expiration.ms.
func (s *State) Expire(now time.Time, after time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expiration = after
	s.forget(func(p *producer) bool { return s.expired(p, now) })
}

// forget removes the producers for which gone returns true. The caller holds the lock.
func (s *State) forget(gone func(*producer) bool) {
	if s.due.Load() != nil {
		s.all = slices.Clone(s.all) // The due snapshot shares the array.
	}
	s.all = slices.DeleteFunc(s.all, func(p *producer) bool {
		if !gone(p) {
			return false
		}
		delete(s.byID, p.id)
		return true
	})
	s.count.Store(int64(len(s.all)))
}

// Reset forgets all producers, for a log that has none before an offset.
func (s *State) Reset(end int64) { s.Restore(nil, end, time.Time{}) }

// Restore replaces the state by that of a snapshot at an offset, without the producers that have expired since.
func (s *State) Restore(snapshot Snapshot, end int64, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byID = nil
	s.all = nil
	s.count.Store(0)
	s.pending = nil
	s.ongoing = nil
	s.unreplicated = nil
	s.end = end
	for _, p := range snapshot {
		if s.expired(p, now) {
			continue
		}
		*s.get(p.id) = *p
		if p.txnStart >= 0 {
			s.ongoing = append(s.ongoing, openTxn{producerID: p.id, first: p.txnStart, last: -1})
		}
	}
	sort.Slice(s.ongoing, func(i, j int) bool { return s.ongoing[i].first < s.ongoing[j].first })
}

// InTransaction reports whether the producer has a transaction open in the partition.
func (s *State) InTransaction(producerID int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.byID[producerID]
	return p != nil && p.txnStart >= 0
}

// Status is a producer's state just before a batch.
type Status struct {
	// Duplicate is the batch that this one duplicates.
	Duplicate Duplicate
	// Epoch is the producer's newest epoch, NoProducerEpoch for one that is not known.
	Epoch int16
	// Fresh means that the producer has no batch in its latest epoch.
	Fresh bool
	// InTransaction means that the producer has a transaction open in the partition, with the batch's epoch.
	InTransaction bool
}

// Status returns the state of a stamped batch's producer, including batches that are checked but not yet appended.
func (s *State) Status(h recordbatch.Header) Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.newest(h)
	if p == nil {
		return Status{Epoch: recordbatch.NoProducerEpoch, Fresh: true}
	}
	return Status{
		Duplicate: p.duplicate(h), Epoch: p.epoch, Fresh: p.n == 0,
		InTransaction: p.txnStart >= 0 && p.epoch == h.ProducerEpoch(),
	}
}

// Active returns the producers that the log knows, by id.
func (s *State) Active() []Producer {
	s.mu.Lock()
	out := slices.Grow([]Producer(nil), len(s.all))
	for _, p := range s.all {
		out = append(out, p.describe())
	}
	s.mu.Unlock()
	sort.Slice(out, func(i, j int) bool { return out[i].ID < out[j].ID })
	return out
}

// CopyRecentBatches takes the producers' remembered batches from a log with the same records, which may be closed. A log that was
// opened from a snapshot knows only the last of each, and would not recognize a retry of the others.
func (s *State) CopyRecentBatches(from *State) {
	from.mu.Lock()
	defer from.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, theirs := range from.all {
		if ours := s.byID[theirs.id]; ours != nil && ours.epoch == theirs.epoch && ours.lastSequence() == theirs.lastSequence() {
			ours = s.get(theirs.id)
			ours.batches = theirs.batches
			ours.n = theirs.n
		}
	}
}

// Count returns how many producers the log knows. It never waits.
func (s *State) Count() int64 { return s.count.Load() }

// Evict notes which producers have not written since the last call. If crowded, it forgets those that have been idle for a
// duration and have no open transaction, and returns their number.
func (s *State) Evict(now time.Time, after time.Duration, crowded bool) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.all)
	s.forget(func(p *producer) bool {
		p.idleSinceMs = cmp.Or(p.idleSinceMs, now.UnixMilli())
		return crowded && p.txnStart < 0 && now.UnixMilli()-p.idleSinceMs >= after.Milliseconds()
	})
	return before - len(s.all)
}

// HasTransactionalProducers reports whether a producer that has not expired has ended a transaction in this log.
func (s *State) HasTransactionalProducers() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.all, func(p *producer) bool { return p.coordinatorEpoch >= 0 })
}

// OpenTransactions returns the producers that have a transaction open, in the order of its first offset.
func (s *State) OpenTransactions() (open []Producer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.ongoing {
		open = append(open, s.byID[t.producerID].describe())
	}
	return open
}

// LastWriteOf returns the state of a producer, or false if the log does not know it.
func (s *State) LastWriteOf(id int64) (LastWrite, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.byID[id]
	if p == nil {
		return LastWrite{}, false
	}
	return LastWrite{p.describe(), p.lastOffset()}, true
}

// LastRecord identifies what the cleaner must retain so that a producer's state can be rebuilt from the log.
type LastRecord struct {
	// LastOffset is the last offset of its last data batch; -1 if its epoch has only a marker.
	LastOffset int64
	Epoch      int16
}

// LastRecords returns the last record of every producer.
func (s *State) LastRecords() map[int64]LastRecord {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make(map[int64]LastRecord, len(s.byID))
	for id, p := range s.byID {
		out[id] = LastRecord{LastOffset: p.lastOffset(), Epoch: p.epoch}
	}
	return out
}
