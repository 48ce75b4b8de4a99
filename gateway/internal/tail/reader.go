package tail

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/lib/storage"
)

const (
	// idleTime is how long a reader or a cursor outlasts its use. To begin again costs one read from the node.
	idleTime = 5 * time.Second
	// cursorBytes is the memory of a cursor with its tail. It is charged between two fetches, beyond the first freeCursors.
	cursorBytes, freeCursors = 512, 64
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
	busy    atomic.Bool

	mu      sync.Mutex
	closed  bool
	changed []*cursor

	cursors map[kafka.TopicIDPartition]*cursor
	links   map[Source]*link
	// stoppedAt is when the fetch ceased to wait for records.
	began, stoppedAt, sweptAt time.Time
	round, keptBytes          int64
}

// NewReader creates a reader whose first fetch has begun. It closes when the context ends, or when it is not used.
func (set *Set) NewReader(ctx context.Context, account *memory.Account) *Reader {
	r := &Reader{
		set: set, account: account, wake: make(chan struct{}, 1), cursors: map[kafka.TopicIDPartition]*cursor{}, links: map[Source]*link{},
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
		r.began, r.stoppedAt = time.Now(), time.Time{}
	}
	return !r.closed
}

// End ends a fetch.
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
	r.cursors, r.links = nil, nil
}

func (r *Reader) drop(c *cursor) {
	l, s, t := c.link, c.link.sub, c.tail
	c.park(false)
	delete(r.cursors, t.key)
	s.mu.Lock()
	s.deactivate(c)
	if t.cursors = slices.DeleteFunc(t.cursors, func(other *cursor) bool { return other == c }); len(t.cursors) == 0 {
		delete(s.tails, t.key)
	}
	s.mu.Unlock()
	if l.cursors--; l.cursors > 0 {
		return
	}
	if r.links[s.source] == l {
		delete(r.links, s.source)
	}
	r.set.leave(s)
}

// Follow notes the node's own result for a position. Once the reader has reached the end that it names, the tail serves it.
// leaderEpoch is that of the gateway's image.
func (r *Reader) Follow(p *Position, leaderEpoch int32, res *storage.FetchPartitionResult) {
	seen, ordinary := stateOf(res, p.Isolation)
	if !ordinary {
		return
	}
	l, key := r.links[p.Source], p.key()
	if l == nil || l.sub.ended.Load() {
		l = &link{reader: r, sub: r.set.join(p.Source, r.account)}
		r.links[p.Source] = l
	}
	if c := r.cursors[key]; c != nil && c.link != l {
		r.drop(c)
	}
	s := l.sub
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tails[key] == nil {
		s.tails[key] = &tail{key: key, epoch: -1}
	}
	t, c := s.tails[key], r.cursors[key]
	if c == nil {
		c = &cursor{link: l, tail: t}
		r.cursors[key], t.cursors = c, append(t.cursors, c)
		l.cursors++
	}
	if p.CurrentLeaderEpoch >= 0 {
		leaderEpoch = p.CurrentLeaderEpoch
	}
	if leaderEpoch > t.epoch {
		s.discard(t, leaderEpoch)
	}
	if p.CurrentLeaderEpoch == t.epoch && p.LastFetchedEpoch >= 0 && p.FetchOffset >= t.last.EndOffset && p.FetchOffset <= seen.high {
		t.last = storage.EpochEndOffset{Epoch: p.LastFetchedEpoch, EndOffset: p.FetchOffset}
	}
	c.offset, c.seen, c.void, c.used = seen.end, seen, s.ended.Load(), true
}

// cursorAt returns the cursor for a position with its subscription locked, or nil.
func (r *Reader) cursorAt(p *Position) *cursor {
	c := r.cursors[p.key()]
	if c == nil {
		return nil
	}
	if c.park(false); c.link.sub.source != p.Source {
		return nil
	}
	c.used = true
	c.link.sub.mu.Lock()
	return c
}

// Look returns how many bytes the tail has for a position. It reports false if the node must be asked.
func (r *Reader) Look(p *Position) (bytes int, ok bool) {
	c := r.cursorAt(p)
	if c == nil {
		return 0, false
	}
	s := c.link.sub
	defer s.mu.Unlock()
	chunks, ok := c.locate(p, r.began)
	if !ok {
		s.deactivate(c)
		return 0, false
	}
	s.activate(c)
	c.offset, c.maxBytes, c.link.lookedIn = p.FetchOffset, p.MaxBytes, r.round
	if len(chunks) > 0 {
		c.link.foundIn = r.round
	}
	return c.tail.available(chunks, p), true
}

// Take returns the result for a position. It reports false if the node must be asked after all.
func (r *Reader) Take(p *Position, maxBytes int, minOne bool) (res storage.FetchPartitionResult, ok bool) {
	c := r.cursorAt(p)
	if c == nil {
		return res, false
	}
	defer c.link.sub.mu.Unlock()
	chunks, ok := c.locate(p, r.began)
	confirmed := c.link.sub.confirms(c.link, r.began)
	if !ok || !c.active || confirmed && !p.Checked && p.FetchOffset > c.tail.state.end {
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
	for i := 0; confirmed && i < len(chunks) && chunks[i].from <= next; i++ {
		var bytes int
		next, bytes = chunks[i].read(&res, next, maxBytes, minOne && i == 0)
		maxBytes -= bytes
	}
	if len(res.Records.Files) > 0 && len(res.Records.Buffers) > 0 {
		res.Records.Release() // A response cannot mix the two. Files come from this host, where to ask again is cheap.
		return res, false
	}
	if c.tail.uncountedBytes += int64(res.Records.Len()); c.tail.uncountedBytes > 0 {
		c.link.sub.tell(c.tail)
	}
	c.offset = next
	return res, true
}

// Park has Changed report a partition from which the fetch has taken all there is. It reports false if there is more.
func (r *Reader) Park(p *Position) bool {
	c := r.cursorAt(p)
	if c == nil {
		return false
	}
	defer c.link.sub.mu.Unlock()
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
		c.link.parked++
	} else if !parked && c.parked {
		c.link.parked--
	}
	c.parked = parked
}

func (r *Reader) noteChange(c *cursor) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !c.queued {
		c.queued, r.changed = true, append(r.changed, c)
	}
}

// Changed begins a round. It unparks the partitions that have changed, and passes each to wake with its node.
func (r *Reader) Changed(wake func(key kafka.TopicIDPartition, node int32)) {
	r.round++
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
			wake(c.tail.key, c.link.sub.source.Node)
		}
	}
}

// involved appends the links of the fetch's partitions to a list.
func (r *Reader) involved(links []*link) []*link {
	for _, l := range r.links {
		if l.parked > 0 || l.lookedIn == r.round {
			links = append(links, l)
		}
	}
	return links
}

// Await waits until the tails have changed, and the nodes hold back no more than missingBytes together, or until the timeout.
func (r *Reader) Await(ctx context.Context, missingBytes int, timeout <-chan time.Time) {
	links := r.involved(make([]*link, 0, 16))
	for _, l := range links {
		l.sub.await(l, int32((missingBytes-1)/len(links)+1))
	}
	select {
	case <-r.wake:
	case <-timeout:
	case <-ctx.Done():
	}
	for _, l := range links {
		l.sub.mu.Lock()
		l.sub.stopWaiting(l)
		l.sub.mu.Unlock()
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
	for _, l := range r.involved(make([]*link, 0, 16)) {
		confirmed = l.sub.confirm(l, all || l.foundIn == r.round) && confirmed
	}
	return confirmed
}

// Progress signals that another round is due.
func (r *Reader) Progress() <-chan struct{} { return r.wake }
