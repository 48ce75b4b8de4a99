package tail

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
)

const (
	// idleTime is how long an unused reader or cursor is kept. Starting again after that costs one read from the node.
	idleTime = 5 * time.Second
	// cursorBytes is the memory of a cursor with its tail. It is charged between two fetches, beyond the first freeCursors.
	cursorBytes = 512
	freeCursors = 64
)

// Position is where a fetch reads a partition.
type Position struct {
	Source
	storage.FetchPartition
	// Checked means that the node has accepted the position in this fetch.
	Checked bool
}

func (p *Position) key() kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}
}

// Reader is one connection's use of the tails. It belongs to one fetch at a time, from Begin to End. That fetch goes in rounds: it
// asks what has Changed, Looks at its positions, and then calls Await or Confirm. At last it Takes its results.
type Reader struct {
	set     *Set
	account *memory.Account
	wake    chan struct{}
	expiry  *time.Timer
	unhook  func() bool
	// busy is set from Begin to End. It changes under mu, and subscriptions read it without.
	busy atomic.Bool

	mu      sync.Mutex
	closed  bool
	changed []*cursor

	// The remaining fields belong to the fetch, and need no lock.
	cursors     map[kafka.TopicIDPartition]*cursor
	subscribers map[sessionKey]*subscriber
	// began is when the current fetch began, stoppedAt when it ceased to wait for records, and sweptAt when End last dropped the unused
	// cursors.
	began, stoppedAt, sweptAt time.Time
	// round counts the calls of Changed. keptBytes is the memory that is charged for the cursors.
	round, keptBytes int64
}

// NewReader creates a reader whose first fetch has begun. It closes when the context ends, or when it is not used.
func (set *Set) NewReader(ctx context.Context, account *memory.Account) *Reader {
	r := &Reader{
		set:         set,
		account:     account,
		wake:        make(chan struct{}, 1),
		cursors:     map[kafka.TopicIDPartition]*cursor{},
		subscribers: map[sessionKey]*subscriber{},
	}
	r.expiry = time.AfterFunc(idleTime, r.Close)
	r.Begin()
	r.unhook = context.AfterFunc(ctx, r.Close)
	return r
}

// Begin starts a fetch. It reports false if the reader is closed.
func (r *Reader) Begin() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		r.expiry.Stop()
		r.busy.Store(true)
		r.began = time.Now()
		r.stoppedAt = time.Time{}
	}
	return !r.closed
}

// End ends a fetch. Once in idleTime it drops the cursors that were not used. It charges the memory of the others, and closes the reader if
// there is no room for them.
func (r *Reader) End() {
	if r.began.Sub(r.sweptAt) >= idleTime {
		r.sweptAt = r.began
		for _, c := range r.cursors {
			if !c.used && !c.parked {
				r.drop(c)
			}
			c.used = false
		}
	}
	more := int64(max(len(r.cursors)-freeCursors, 0))*cursorBytes - r.keptBytes
	kept := more == 0 || r.account.Share(more)
	if kept {
		r.keptBytes += more
	}
	r.mu.Lock()
	r.expiry.Reset(idleTime)
	r.busy.Store(false)
	r.closed = r.closed || !kept
	closed := r.closed
	r.mu.Unlock()
	if closed {
		r.free()
	}
}

// Close frees the reader, after its fetch if it has one. It may be called from any goroutine.
func (r *Reader) Close() {
	// Exactly one caller frees the reader, because closed and busy change under one lock. If Close comes during a fetch, it leaves the
	// work to End, which finds closed set. If it comes between fetches, it does the work, and the next Begin fails.
	r.mu.Lock()
	idle := !r.closed && !r.busy.Load()
	r.closed = true
	r.mu.Unlock()
	if idle {
		r.free()
	}
}

func (r *Reader) free() {
	r.expiry.Stop()
	r.unhook()
	for _, c := range r.cursors {
		r.drop(c)
	}
	r.account.ReleaseKept(r.keptBytes)
	r.cursors = nil
	r.subscribers = nil
}

func (r *Reader) drop(c *cursor) {
	sub := c.subscriber
	s := c.subscriber.subscription
	t := c.tail
	c.park(false)
	delete(r.cursors, t.key)
	s.mu.Lock()
	s.deactivate(c)
	t.cursors = slices.DeleteFunc(t.cursors, func(other *cursor) bool { return other == c })
	if len(t.cursors) == 0 {
		delete(s.tails, t.key)
	}
	s.mu.Unlock()
	sub.cursors--
	if sub.cursors > 0 {
		return
	}
	if r.subscribers[s.sessionKey] == sub {
		delete(r.subscribers, s.sessionKey)
	}
	r.set.leave(s)
}

// Follow takes the result of a fetch that went to the node itself, and puts the reader's cursor at the log end that the result names. Once
// the reader has reached that offset, the tail serves it. leaderEpoch is that of the gateway's image.
func (r *Reader) Follow(p *Position, leaderEpoch int32, res *storage.FetchPartitionResult) {
	seen, ordinary := stateOf(res, p.Isolation)
	if !ordinary {
		return
	}
	key := p.key()
	at := r.set.keyOf(p.Source, key)
	sub := r.subscribers[at]
	if sub == nil || sub.subscription.ended.Load() {
		sub = &subscriber{reader: r, subscription: r.set.join(at, r.account)}
		r.subscribers[at] = sub
	}
	var uncountedBytes int64
	if c := r.cursors[key]; c != nil && c.subscriber != sub {
		uncountedBytes = c.takeUncounted(p.Source)
		r.drop(c)
	}
	s := sub.subscription
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tails[key] == nil {
		s.tails[key] = &tail{key: key, epoch: -1}
	}
	t := s.tails[key]
	t.uncountedBytes += uncountedBytes
	c := r.cursors[key]
	if c == nil {
		c = &cursor{subscriber: sub, tail: t}
		r.cursors[key] = c
		t.cursors = append(t.cursors, c)
		sub.cursors++
	}
	if p.CurrentLeaderEpoch >= 0 {
		leaderEpoch = p.CurrentLeaderEpoch
	}
	if leaderEpoch > t.epoch {
		s.discard(t, leaderEpoch)
	}
	// The node has found no divergence at this position, so the tail may accept the same epoch up to there from other readers.
	if p.CurrentLeaderEpoch == t.epoch && p.LastFetchedEpoch >= 0 && p.FetchOffset >= t.last.EndOffset && p.FetchOffset <= seen.high {
		t.last = storage.EpochEndOffset{Epoch: p.LastFetchedEpoch, EndOffset: p.FetchOffset}
	}
	c.offset = seen.end
	c.seen = seen
	// The subscription may have ended since the check above. It does so under its lock: either it has ended by now, or it will find
	// this cursor and evict it.
	c.void = s.ended.Load()
	c.used = true
}

// useCursor unparks the cursor of a position's partition, and returns it. It returns nil if there is none at the position's source.
func (r *Reader) useCursor(p *Position) *cursor {
	c := r.cursors[p.key()]
	if c == nil {
		return nil
	}
	c.park(false)
	if c.subscriber.subscription.source != p.Source {
		return nil
	}
	c.used = true
	return c
}

// Look returns how many bytes the tail has for a position. It reports false if the node must be asked.
func (r *Reader) Look(p *Position) (bytes int, ok bool) {
	c := r.useCursor(p)
	if c == nil {
		return 0, false
	}
	s := c.subscriber.subscription
	s.mu.Lock()
	defer s.mu.Unlock()
	chunks, ok := c.locate(p, r.began)
	if !ok {
		s.deactivate(c)
		return 0, false
	}
	s.activate(c)
	c.offset = p.FetchOffset
	c.maxBytes = p.MaxBytes
	c.subscriber.lookedIn = r.round
	if len(chunks) > 0 {
		c.subscriber.foundIn = r.round
	}
	return c.tail.available(chunks, p), true
}

// Take returns the result for a position. It reports false if the node must be asked after all.
func (r *Reader) Take(p *Position, maxBytes int, minOne bool) (res storage.FetchPartitionResult, ok bool) {
	c := r.useCursor(p)
	if c == nil {
		return res, false
	}
	s := c.subscriber.subscription
	s.mu.Lock()
	defer s.mu.Unlock()
	// The lock was free since Look, so a poll may have evicted the cursor or dropped its chunks. All is checked again.
	chunks, ok := c.locate(p, r.began)
	if !ok || !c.active {
		return res, false
	}
	// A fetch that has records from elsewhere does not wait for this tail's confirmation. It then takes no records here, nor the
	// offsets that came with them.
	confirmed := s.confirms(c.subscriber, r.began)
	if confirmed && !p.Checked && p.FetchOffset > c.tail.state.end {
		return res, false
	}
	if confirmed || len(chunks) == 0 {
		c.seen = c.seen.latest(c.tail.state)
	}
	res = storage.FetchPartitionResult{
		HighWatermark: c.seen.high, LastStableOffset: c.seen.stable, LogStartOffset: c.seen.start,
		PreferredReadReplica: -1, Diverging: storage.NoDivergence, Leader: storage.NoLeader,
	}
	next := p.FetchOffset
	// The loop ends at a gap, and also after a chunk that did not fit whole: both leave next below the following chunk.
	for i := 0; confirmed && i < len(chunks) && chunks[i].from <= next; i++ {
		var bytes int
		next, bytes = chunks[i].read(&res, next, maxBytes, minOne && i == 0)
		maxBytes -= bytes
	}
	if len(res.Records.Files) > 0 && len(res.Records.Buffers) > 0 {
		res.Records.Release() // A response cannot mix the two. Files come from this host, where to ask again is cheap.
		return res, false
	}
	c.tail.uncountedBytes += int64(res.Records.Len())
	if c.tail.uncountedBytes > 0 {
		s.tell(c.tail)
	}
	c.offset = next
	return res, true
}

// Park lets later fetches skip a partition that the reader has read to its end, until Changed reports it. It returns false, and does not
// park the partition, if there is more to read or the tail cannot serve the position.
func (r *Reader) Park(p *Position) bool {
	c := r.useCursor(p)
	if c == nil {
		return false
	}
	s := c.subscriber.subscription
	s.mu.Lock()
	defer s.mu.Unlock()
	c.park(c.active && p.FetchOffset == c.tail.state.end && c.tail.agrees(p))
	return c.parked
}

// Unpark reverses Park.
func (r *Reader) Unpark(key kafka.TopicIDPartition) {
	if c := r.cursors[key]; c != nil {
		c.park(false)
	}
}

// UnparkAll reverses Park for all partitions.
func (r *Reader) UnparkAll() {
	for _, c := range r.cursors {
		c.park(false)
	}
}

func (c *cursor) park(parked bool) {
	if parked && !c.parked {
		c.subscriber.parked++
	} else if !parked && c.parked {
		c.subscriber.parked--
	}
	c.parked = parked
}

func (r *Reader) noteChange(c *cursor) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !c.queued {
		c.queued = true
		r.changed = append(r.changed, c)
	}
}

// Changed begins a round. It unparks the partitions that have changed, and passes each to wake with its node.
func (r *Reader) Changed(wake func(key kafka.TopicIDPartition, node int32)) {
	r.round++
	// The signal is cleared before the changes are taken, and notify queues a change before it signals. So a change that this round
	// misses leaves its signal for Await. In the other order, the fetch could sleep with a change in its queue.
	select {
	case <-r.wake:
	default:
	}
	r.mu.Lock()
	changed := r.changed
	r.changed = nil
	for _, c := range changed {
		c.queued = false
	}
	r.mu.Unlock()
	for _, c := range changed {
		if c.parked {
			c.park(false)
			wake(c.tail.key, c.subscriber.subscription.source.Node)
		}
	}
}

// involved appends the subscribers of the fetch's partitions to a list.
func (r *Reader) involved(subscribers []*subscriber) []*subscriber {
	for _, sub := range r.subscribers {
		if sub.parked > 0 || sub.lookedIn == r.round {
			subscribers = append(subscribers, sub)
		}
	}
	return subscribers
}

// Await waits until the tails have changed, and the nodes hold back no more than missingBytes together, or until the deadline.
func (r *Reader) Await(ctx context.Context, missingBytes int, deadline time.Time) {
	subscribers := r.involved(make([]*subscriber, 0, 16))
	for _, sub := range subscribers {
		// If each node holds back less than its share, rounded up, then together they hold back less than what is missing.
		sub.subscription.await(sub, int32((missingBytes-1)/len(subscribers)+1), deadline)
	}
	timeout := time.NewTimer(time.Until(deadline))
	defer timeout.Stop()
	select {
	case <-r.wake:
	case <-timeout.C:
	case <-ctx.Done():
	}
	for _, sub := range subscribers {
		sub.subscription.mu.Lock()
		sub.subscription.stopWaiting(sub)
		sub.subscription.mu.Unlock()
	}
	r.stoppedAt = time.Time{}
}

// Confirm reports whether the nodes have confirmed the tails that have records for the fetch, or all of its tails. If not it asks
// them, and Progress follows.
func (r *Reader) Confirm(all bool) bool {
	if r.stoppedAt.IsZero() {
		r.stoppedAt = time.Now()
	}
	confirmed := true
	for _, sub := range r.involved(make([]*subscriber, 0, 16)) {
		// No node is skipped after a refusal, so that all are asked in the same round trip.
		relies := all || sub.foundIn == r.round
		if !sub.subscription.confirm(sub, relies) {
			confirmed = false
		}
	}
	return confirmed
}

// Progress signals that another round is due.
func (r *Reader) Progress() <-chan struct{} { return r.wake }
