package log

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
)

// rememberedBatches is how many batches per producer are kept for duplicate detection.
const rememberedBatches = 5

// Duplicate locates the original of a retried batch.
type Duplicate struct {
	Found       bool
	BaseOffset  int64
	LastOffset  int64
	TimestampMs int64
}

// Producer is the state of a producer, for DescribeProducers.
type Producer struct {
	ID               int64
	Epoch            int16
	LastSequence     int32
	LastTimestampMs  int64
	CoordinatorEpoch int32
	// TxnStart is the first offset of the open transaction; -1 for none.
	TxnStart int64
}

// LastWrite is a producer's state with the place of its last batch.
type LastWrite struct {
	Producer
	// LastOffset is that of the last batch in the producer's epoch; -1 for none.
	LastOffset int64
}

// batchInfo is a batch that a producer wrote.
type batchInfo struct {
	lastSequence int32
	offsetDelta  int32
	lastOffset   int64
	timestamp    int64
}

func (b *batchInfo) firstSequence() int32 {
	return recordbatch.DecrementSequence(b.lastSequence, b.offsetDelta)
}

// producer is what the log knows about one producer id.
type producer struct {
	id               int64
	epoch            int16
	coordinatorEpoch int32
	lastTimestamp    int64
	// txnStart is the first offset of the open transaction; -1 for none.
	txnStart int64
	// batches holds the latest batches of the current epoch, oldest first.
	batches [rememberedBatches]batchInfo
	n       int
	// idleSinceMs is when EvictProducers first saw the producer as it is now; 0 if it has not. Records' timestamps cannot tell
	// that, since clients choose them.
	idleSinceMs int64
}

func newProducer(id int64) producer {
	return producer{id: id, epoch: recordbatch.NoProducerEpoch, coordinatorEpoch: -1, lastTimestamp: recordbatch.NoTimestamp, txnStart: -1}
}

func (p *producer) lastSequence() int32 {
	if p.n == 0 {
		return recordbatch.NoSequence
	}
	return p.batches[p.n-1].lastSequence
}

// lastOffset is that of the last batch in the producer's epoch; -1 for none.
func (p *producer) lastOffset() int64 {
	if p.n == 0 {
		return -1
	}
	return p.batches[p.n-1].lastOffset
}

func (p *producer) describe() Producer {
	return Producer{
		ID: p.id, Epoch: p.epoch, LastSequence: p.lastSequence(), LastTimestampMs: p.lastTimestamp,
		CoordinatorEpoch: p.coordinatorEpoch, TxnStart: p.txnStart,
	}
}

func (p *producer) setEpoch(epoch int16) {
	if p.epoch != epoch {
		p.epoch, p.n = epoch, 0
	}
}

func (p *producer) addBatch(h recordbatch.Header) {
	p.setEpoch(h.ProducerEpoch())
	if p.n == rememberedBatches {
		copy(p.batches[:], p.batches[1:])
		p.n--
	}
	p.batches[p.n] = batchInfo{
		lastSequence: h.LastSequence(), offsetDelta: h.LastOffsetDelta(), lastOffset: h.LastOffset(), timestamp: h.MaxTimestamp(),
	}
	p.n++
	p.lastTimestamp = h.MaxTimestamp()
	if h.IsTransactional() && p.txnStart < 0 {
		p.txnStart = h.BaseOffset()
	}
}

func (p *producer) duplicate(h recordbatch.Header) Duplicate {
	if p.epoch != h.ProducerEpoch() {
		return Duplicate{}
	}
	for i := range p.batches[:p.n] {
		b := &p.batches[i]
		if b.firstSequence() == h.BaseSequence() && b.lastSequence == h.LastSequence() {
			return Duplicate{Found: true, BaseOffset: b.lastOffset - int64(b.offsetDelta), LastOffset: b.lastOffset, TimestampMs: b.timestamp}
		}
	}
	return Duplicate{}
}

// openTxn is a transaction that has no marker yet, or, with last set, whose marker is not yet committed.
type openTxn struct {
	producerID int64
	first      int64
	last       int64
}

// producers is the state of all producers of a log: their newest batches and their transactions. It has its own lock, so that
// describing the producers does not have to go through the log's writer.
type producers struct {
	mu sync.Mutex
	// expiration is how long a producer without an open transaction is remembered after its last batch.
	expiration time.Duration

	byID map[int64]*producer
	// all has the same producers in the order of their allocation, in which a snapshot reads them much faster than from the map.
	all []*producer
	// count is the length of all, for readers that must not wait for the lock, which is held during IO.
	count atomic.Int64
	// pending are copies of producers with the batches that were checked and are about to be appended.
	pending map[int64]*producer
	// spare is a former entry of pending, for reuse.
	spare *producer
	// ongoing and unreplicated are sorted by their first offset.
	ongoing      []openTxn
	unreplicated []openTxn

	// end is the offset that the state reflects, snapshotEnd that of the newest snapshot.
	end         int64
	snapshotEnd int64
	// due is that snapshot until it is written.
	due atomic.Pointer[dueSnapshot]
}

// get returns a producer for the caller to change.
func (s *producers) get(id int64) *producer {
	p := s.byID[id]
	if p == nil {
		fresh := newProducer(id)
		p = &fresh
		if s.byID == nil {
			s.byID = make(map[int64]*producer)
		}
		s.byID[id], s.all = p, append(s.all, p)
		s.count.Add(1)
	} else {
		s.due.Load().preserve(p)
	}
	p.idleSinceMs = 0
	return p
}

// newest returns the state of an incoming batch's producer, including its pending batches, or nil if it is unknown. The caller
// holds the lock.
func (s *producers) newest(h recordbatch.Header) *producer {
	if h.BaseOffset() <= s.end && len(s.pending) > 0 {
		// The previously checked batches were never appended.
		s.spare = s.pending[h.ProducerID()]
		clear(s.pending)
	}
	if p := s.pending[h.ProducerID()]; p != nil {
		return p
	}
	return s.byID[h.ProducerID()]
}

// check validates a batch that is about to be appended, with its offset, and records it as pending.
func (s *producers) check(h recordbatch.Header, origin recordbatch.Origin) (Duplicate, error) {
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
		if at, s.spare = s.spare, nil; at == nil {
			at = new(producer)
		}
		s.pending[id] = at
	}
	*at = next
	return Duplicate{}, nil
}

// admit reports whether a data batch may follow what the producer has written.
func (p *producer) admit(h recordbatch.Header, origin recordbatch.Origin) error {
	if h.ProducerEpoch() < p.epoch {
		return errcode.InvalidProducerEpoch.Errorf("Epoch of producer %d is %d, which is smaller than the last seen epoch %d",
			p.id, h.ProducerEpoch(), p.epoch)
	}
	if origin == recordbatch.FromClient {
		if err := p.admitSequence(h); err != nil {
			return err
		}
	}
	if p.txnStart >= 0 && !h.IsTransactional() {
		return errcode.InvalidTxnState.Errorf("Expected transactional write from producer %d at offset %d", p.id, h.BaseOffset())
	}
	return nil
}

func (p *producer) admitSequence(h recordbatch.Header) error {
	first := h.BaseSequence()
	if h.ProducerEpoch() != p.epoch {
		if first != 0 && p.epoch != recordbatch.NoProducerEpoch {
			return errcode.OutOfOrderSequenceNumber.Errorf("Invalid sequence number for new epoch of producer %d at offset %d: "+
				"%d (request epoch), %d (seq. number), %d (current producer epoch)", p.id, h.BaseOffset(), h.ProducerEpoch(), first, p.epoch)
		}
		return nil
	}
	last := p.lastSequence()
	if int64(first) == int64(last)+1 || first == 0 && last == math.MaxInt32 {
		return nil
	}
	return errcode.OutOfOrderSequenceNumber.Errorf("Out of order sequence number for producer %d at offset %d: "+
		"%d (incoming seq. number), %d (current end sequence number)", p.id, h.BaseOffset(), first, last)
}

// checkMarker validates a transaction marker. With transaction version 2 the coordinator bumps the epoch for each marker, so a
// marker with the same epoch as the data is stale; but a retry of a marker already written must be accepted.
func (s *producers) checkMarker(id int64, epoch int16, m recordbatch.EndTxnMarker, transactionVersion int16) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.byID[id]
	if p == nil {
		return nil
	}
	late := epoch < p.epoch
	if transactionVersion >= 2 && epoch == p.epoch {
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

// appended records a data batch that is in the log.
func (s *producers) appended(h recordbatch.Header) {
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
func (s *producers) ended(h recordbatch.Header, m recordbatch.EndTxnMarker) (AbortedTxn, bool) {
	p := s.get(h.ProducerID())
	first := p.txnStart
	p.setEpoch(h.ProducerEpoch())
	p.coordinatorEpoch, p.lastTimestamp, p.txnStart = m.CoordinatorEpoch, h.MaxTimestamp(), -1
	s.end = h.NextOffset()
	if first < 0 {
		return AbortedTxn{}, false
	}
	offset := h.BaseOffset()
	if i := slices.IndexFunc(s.ongoing, func(t openTxn) bool { return t.first == first }); i >= 0 {
		s.ongoing = slices.Delete(s.ongoing, i, i+1)
	}
	at := sort.Search(len(s.unreplicated), func(i int) bool { return s.unreplicated[i].first > first })
	s.unreplicated = slices.Insert(s.unreplicated, at, openTxn{producerID: p.id, first: first, last: offset})
	if m.Type != recordbatch.Abort {
		return AbortedTxn{}, false
	}
	stable := offset + 1
	if len(s.ongoing) > 0 {
		stable = s.ongoing[0].first
	}
	return AbortedTxn{ProducerID: p.id, First: first, Last: offset, LastStable: stable}, true
}

// firstUnstable is the first offset of a transaction that is open or whose marker is not below the high watermark; -1 for
// none.
func (s *producers) firstUnstable() int64 {
	first := int64(-1)
	if len(s.ongoing) > 0 {
		first = s.ongoing[0].first
	}
	if len(s.unreplicated) > 0 && (first < 0 || s.unreplicated[0].first < first) {
		first = s.unreplicated[0].first
	}
	return first
}

// committed forgets finished transactions whose marker lies below an offset, and returns the new firstUnstable.
func (s *producers) committed(offset int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unreplicated = slices.DeleteFunc(s.unreplicated, func(t openTxn) bool { return t.last < offset })
	return s.firstUnstable()
}

func (s *producers) expired(p *producer, now time.Time) bool {
	return p.txnStart < 0 && now.UnixMilli()-p.lastTimestamp >= s.expiration.Milliseconds()
}

func (s *producers) expire(now time.Time, after time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expiration = after
	s.forget(func(p *producer) bool { return s.expired(p, now) })
}

// forget needs the lock.
func (s *producers) forget(gone func(*producer) bool) {
	if s.due.Load() != nil {
		s.all = slices.Clone(s.all)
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

// reset clears the state and sets its end offset.
func (s *producers) reset(end int64) {
	s.byID, s.all, s.pending, s.ongoing, s.unreplicated = nil, nil, nil, nil, nil
	s.count.Store(0)
	s.end = end
}

// restore loads the producers from a snapshot.
func (s *producers) restore(list []*producer, end int64, now time.Time) {
	s.reset(end)
	s.snapshotEnd = end
	for _, p := range list {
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

// CheckProducer validates a batch with a producer id, already stamped with its offset. It returns the original if the batch is
// a duplicate, or the error for the producer. A batch that passes counts as written for later checks, so that several can
// share one Append; checking a batch at the log end resets that state.
func (l *Log) CheckProducer(h recordbatch.Header, origin recordbatch.Origin) (Duplicate, error) {
	return l.producers.check(h, origin)
}

// CheckMarker validates a transaction marker under the given transaction.version.
func (l *Log) CheckMarker(producerID int64, producerEpoch int16, m recordbatch.EndTxnMarker, transactionVersion int16) error {
	return l.producers.checkMarker(producerID, producerEpoch, m, transactionVersion)
}

// InTransaction reports whether the producer has a transaction open in the partition.
func (l *Log) InTransaction(producerID int64) bool {
	l.producers.mu.Lock()
	defer l.producers.mu.Unlock()
	p := l.producers.byID[producerID]
	return p != nil && p.txnStart >= 0
}

// ProducerStatus is a producer's state just before a batch.
type ProducerStatus struct {
	// Duplicate is the batch that this one duplicates.
	Duplicate Duplicate
	// Epoch is the producer's newest epoch, NoProducerEpoch for one that is not known.
	Epoch int16
	// Fresh means that the producer has no batch in its latest epoch.
	Fresh bool
	// InTransaction means that the producer has a transaction open in the partition, with the batch's epoch.
	InTransaction bool
}

// ProducerStatus returns the state of a stamped batch's producer, including batches that are checked but not yet appended.
func (l *Log) ProducerStatus(h recordbatch.Header) ProducerStatus {
	s := &l.producers
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.newest(h)
	if p == nil {
		return ProducerStatus{Epoch: recordbatch.NoProducerEpoch, Fresh: true}
	}
	return ProducerStatus{
		Duplicate: p.duplicate(h), Epoch: p.epoch, Fresh: p.n == 0,
		InTransaction: p.txnStart >= 0 && p.epoch == h.ProducerEpoch(),
	}
}

// ActiveProducers returns the producers that the log knows, by id. It is safe for concurrent use.
func (l *Log) ActiveProducers() []Producer {
	l.producers.mu.Lock()
	out := slices.Grow([]Producer(nil), len(l.producers.all))
	for _, p := range l.producers.all {
		out = append(out, p.describe())
	}
	l.producers.mu.Unlock()
	sort.Slice(out, func(i, j int) bool { return out[i].ID < out[j].ID })
	return out
}

// CopyRecentBatches takes the producers' remembered batches from a log with the same records, which may be closed. A log that was
// opened from a snapshot knows only the last of each, and would not recognize a retry of the others. Writer only.
func (l *Log) CopyRecentBatches(from *Log) {
	from.producers.mu.Lock()
	defer from.producers.mu.Unlock()
	s := &l.producers
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, theirs := range from.producers.all {
		if ours := s.byID[theirs.id]; ours != nil && ours.epoch == theirs.epoch && ours.lastSequence() == theirs.lastSequence() {
			ours = s.get(theirs.id)
			ours.batches, ours.n = theirs.batches, theirs.n
		}
	}
}

// ProducerCount returns how many producers the log knows. It never waits.
func (l *Log) ProducerCount() int64 { return l.producers.count.Load() }

// ExpireProducers forgets producers that have been idle for the given duration (producer.id.expiration.ms). Any goroutine may
// call it.
func (l *Log) ExpireProducers(now time.Time, after time.Duration) { l.producers.expire(now, after) }

// EvictProducers notes which producers have not written since the last call. If crowded, it forgets those that have been idle for a
// duration and have no open transaction. Any goroutine may call it.
func (l *Log) EvictProducers(now time.Time, after time.Duration, crowded bool) {
	s := &l.producers
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.all)
	s.forget(func(p *producer) bool {
		p.idleSinceMs = cmp.Or(p.idleSinceMs, now.UnixMilli())
		return crowded && p.txnStart < 0 && now.UnixMilli()-p.idleSinceMs >= after.Milliseconds()
	})
	if n := before - len(s.all); n > 0 {
		l.logger.Info("forgetting idle producers to make room for their tenant's new ones", "producers", n)
	}
}
