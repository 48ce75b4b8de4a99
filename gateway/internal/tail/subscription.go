package tail

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/services/lib/storage"
)

const (
	// pollBytes is the credit that a node gets, and pollWait how long a poll stands if nothing happens.
	pollBytes = 8 << 20
	pollWait  = 5 * time.Second
	// leastPartitionBytes is the lowest limit of a partition in a poll. It is far above what a poll waits for, or the node would hold back
	// a partition that is full.
	leastPartitionBytes = 1 << 20
	// patience is how long a poll may be overdue. It may hang on one partition's disk, which must not stop the readers of the others.
	patience = 2 * time.Second
	// chunkBytes is the memory of a chunk without its records and its lists, and entryBytes that of a batch or an abort in those.
	chunkBytes, entryBytes = 256, 16
)

// Source is what the readers of one subscription have in common.
type Source struct {
	Node      int32
	Rack      string
	Isolation int8
	Tenant    tenant.Prefix
}

// Set is the subscriptions of a gateway. It is safe for concurrent use.
type Set struct {
	// Storage finds the storage node of an id.
	Storage func(nodeID int32) (storage.Node, error)

	mu            sync.Mutex
	subscriptions map[Source]*subscription
}

func (set *Set) join(source Source, reader *memory.Account) *subscription {
	set.mu.Lock()
	defer set.mu.Unlock()
	s := set.subscriptions[source]
	if s == nil || s.ended.Load() {
		ctx, cancel := context.WithCancel(context.Background())
		s = &subscription{
			source: source, account: reader.OpenShared(), cancel: cancel, wake: make(chan struct{}, 1),
			tails: map[kafka.TopicIDPartition]*tail{}, session: storage.FetchSession{ID: rand.Uint64() | 1},
		}
		s.overdue = time.AfterFunc(math.MaxInt64, s.end)
		if set.subscriptions == nil {
			set.subscriptions = map[Source]*subscription{}
		}
		set.subscriptions[source] = s
		go s.run(ctx, set.Storage)
	}
	s.links++
	return s
}

func (set *Set) leave(s *subscription) {
	set.mu.Lock()
	defer set.mu.Unlock()
	if s.links--; s.links > 0 {
		return
	}
	if set.subscriptions[s.source] == s {
		delete(set.subscriptions, s.source)
	}
	s.end()
}

// subscription polls a node in one session. It begins a poll only for a reader that waits, but the poll outlasts that reader's fetch.
type subscription struct {
	source  Source
	account *memory.Account
	cancel  context.CancelFunc
	wake    chan struct{}
	overdue *time.Timer
	ended   atomic.Bool
	// links counts its readers; the set's mutex guards it.
	links int

	mu      sync.Mutex
	tails   map[kafka.TopicIDPartition]*tail
	due     []*tail
	session storage.FetchSession
	chunks  int
	// sent and answered count polls. The node had told all changes at confirmedAt, or later.
	sent, answered       int64
	confirmedAt, sweptAt time.Time
	// minBytes is what the poll in flight waits for; 0 if there is none that waits.
	minBytes      int32
	interrupt     context.CancelFunc
	interruptedAt time.Time
	// waiting counts the links that wait for records, the most modest for wantedBytes. asking wait for a confirmation.
	waiting     int
	wantedBytes int32
	asking      []*link
}

// link connects a reader to a subscription.
type link struct {
	reader *Reader
	sub    *subscription

	// The subscription's mutex guards these. firstPoll is the first that has all of the reader's tails, and asksSince is set while
	// the link is asking.
	firstPoll int64
	waiting   bool
	asksSince time.Time

	// The reader owns these. lookedIn is its last round with a position in the tails, and foundIn the last with records.
	cursors, parked   int
	lookedIn, foundIn int64
}

func (s *subscription) run(ctx context.Context, nodes func(int32) (storage.Node, error)) {
	defer s.account.Close()
	for {
		select {
		case <-s.wake:
		case <-ctx.Done():
			return
		}
		for s.poll(ctx, nodes) {
		}
	}
}

// poll asks the node once, unless nobody wants that.
func (s *subscription) poll(ctx context.Context, nodes func(int32) (storage.Node, error)) bool {
	ctx, req := s.nextPoll(ctx)
	if req == nil {
		return false
	}
	room := &memory.Records{Account: s.account}
	room.Allow(req.MaxBytes)
	req.Room = room
	var res *storage.FetchResult
	sentAt := time.Now()
	node, err := nodes(s.source.Node)
	if err == nil {
		res, err = node.Fetch(ctx, req)
	}
	defer res.Release()
	s.account.ReleaseFetch(req.MaxBytes, int(room.ReservedBytes()))
	room.Settle(0)
	if err != nil || req.Session.Epoch > 0 && !res.InSession || req.Session.Epoch == math.MaxInt32 {
		s.end()
		return false
	}
	s.take(res, sentAt)
	return true
}

func (s *subscription) nextPoll(ctx context.Context) (context.Context, *storage.FetchRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended.Load() || s.waiting == 0 && len(s.asking) == 0 {
		return nil, nil
	}
	req := &storage.FetchRequest{
		ReplicaID: storage.ConsumerReplicaID, ReplicaEpoch: -1, MaxBytes: s.account.ReserveFetch(pollBytes),
		Isolation: s.source.Isolation, RackID: s.source.Rack, Session: new(s.session), AtEnd: true, WithholdAboveBytes: maxTailBytes,
	}
	if len(s.asking) == 0 {
		req.MaxWaitMs, req.MinBytes = int32(pollWait.Milliseconds()), min(s.wantedBytes, req.MaxBytes/8, leastPartitionBytes/4)
	}
	for _, t := range s.due {
		if t.due = false; t.firstPoll > 0 {
			req.Partitions = append(req.Partitions, t.position())
			t.uncountedBytes = min(t.uncountedBytes, 0)
		} else {
			req.Session.Forgotten = append(req.Session.Forgotten, t.key)
		}
	}
	clear(s.due)
	s.due, s.minBytes, s.interruptedAt = s.due[:0], req.MinBytes, time.Time{}
	s.sent++
	s.overdue.Reset(time.Duration(req.MaxWaitMs)*time.Millisecond + patience)
	ctx, s.interrupt = context.WithCancel(ctx)
	return ctx, req
}

// position asks for about what the readers would, so that a lone one which is slow gets few bytes in vain.
func (t *tail) position() storage.FetchPartition {
	bytes := 0
	for _, c := range t.cursors {
		bytes += max(int(c.maxBytes), 0)
	}
	return storage.FetchPartition{
		TopicID: t.key.TopicID, Partition: t.key.Partition, CurrentLeaderEpoch: t.epoch, FetchOffset: t.state.end,
		LastFetchedEpoch: -1, LogStartOffset: -1, MaxBytes: int32(min(max(bytes, leastPartitionBytes), maxTailBytes/2)),
		SharedBytes: max(t.uncountedBytes, 0),
	}
}

// take applies the result of a poll, which confirms every tail that the node has in the session.
func (s *subscription) take(res *storage.FetchResult, sentAt time.Time) {
	now, chunks := time.Now(), make([]*chunk, len(res.Partitions))
	for i := range chunks {
		chunks[i] = newChunk(&res.Partitions[i], now)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.overdue.Stop()
	s.interrupt()
	// The node's clock may run faster than ours.
	s.answered, s.minBytes, s.confirmedAt = s.sent, 0, sentAt.Add(res.Waited-res.Waited/1000)
	if res.Interrupted && s.interruptedAt.After(s.confirmedAt) {
		s.confirmedAt = s.interruptedAt
	}
	for i := range res.Partitions {
		s.update(&res.Partitions[i], chunks[i], now)
	}
	if res.InSession {
		s.session.Epoch++
	}
	if sweeps := s.chunks > 0 && now.Sub(s.sweptAt) >= maxAge; sweeps || !res.InSession {
		s.sweptAt = now
		for _, t := range s.tails {
			if s.trim(t, now); !res.InSession && t.firstPoll > 0 {
				s.tell(t)
			}
		}
	}
	s.asking = slices.DeleteFunc(s.asking, func(l *link) bool {
		if s.confirms(l, l.asksSince) {
			l.asksSince = time.Time{}
			lifecycle.Wake(l.reader.wake)
		}
		return l.asksSince.IsZero()
	})
}

// update applies a partition's result, and takes its chunk, which may be nil.
func (s *subscription) update(p *storage.FetchPartitionResult, c *chunk, now time.Time) {
	t := s.tails[kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}]
	polled := t != nil && t.firstPoll > 0 && t.firstPoll <= s.sent
	if t != nil {
		t.uncountedBytes -= int64(p.WithheldBytes)
	}
	if c != nil && t != nil {
		t.uncountedBytes -= int64(c.size())
	}
	if c != nil && polled && s.account.Share(c.memoryBytes()) {
		c.from, t.last, t.chunks = t.state.end, c.last, append(t.chunks, c)
		t.bytes += c.size()
		s.chunks++
	} else if c != nil {
		c.release()
	}
	next, ordinary := stateOf(p, s.source.Isolation)
	if !polled || ordinary && next == t.state {
		return
	}
	if !ordinary || next.end < t.state.end {
		s.discard(t, p.Leader.Epoch)
		return
	}
	grown := next.end > t.state.end
	if t.state = next; grown {
		s.tell(t)
	}
	s.trim(t, now)
	for _, c := range t.cursors {
		if c.active {
			s.notify(c, grown)
		}
	}
}

// trim drops the chunks that nobody can take any more, and the oldest of a tail that is too long.
func (s *subscription) trim(t *tail, now time.Time) {
	if len(t.chunks) == 0 {
		return
	}
	wanted, awaited, lost := int64(math.MaxInt64), int64(math.MaxInt64), int64(-1)
	for _, c := range t.cursors {
		if wanted = min(wanted, c.offset); c.link.reader.busy.Load() {
			awaited = min(awaited, c.offset)
		}
	}
	for len(t.chunks) > 0 {
		c := t.chunks[0]
		needed := awaited < c.last.EndOffset || wanted < c.last.EndOffset && now.Sub(c.cameAt) <= maxAge
		if needed && c.from >= t.state.start && t.bytes <= maxTailBytes {
			break
		}
		lost = c.last.EndOffset
		s.dropChunk(t)
	}
	for _, c := range t.cursors {
		if c.offset < lost {
			s.evict(c)
		}
	}
}

func (s *subscription) dropChunk(t *tail) {
	c := t.chunks[0]
	t.chunks[0], t.chunks = nil, t.chunks[1:]
	t.bytes -= c.size()
	s.chunks--
	s.account.ReleaseKept(c.memoryBytes())
	c.release()
}

// discard sends a tail's readers to the node. epoch is a leader epoch that has been heard of.
func (s *subscription) discard(t *tail, epoch int32) {
	t.epoch, t.last = max(t.epoch, epoch), storage.NoDivergence
	for _, c := range t.cursors {
		s.evict(c)
	}
}

// end discards all tails for good. Readers that go on get another subscription.
func (s *subscription) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended.Store(true)
	s.cancel()
	s.overdue.Stop()
	for _, t := range s.tails {
		s.discard(t, t.epoch)
	}
	for _, l := range s.asking {
		lifecycle.Wake(l.reader.wake)
	}
}

// tell has the next poll list a tail, or remove it from the session.
func (s *subscription) tell(t *tail) {
	if !t.due {
		t.due, s.due = true, append(s.due, t)
	}
}

func (s *subscription) activate(c *cursor) {
	t := c.tail
	if t.active == 0 {
		t.firstPoll, t.state = s.sent+1, c.seen
		s.tell(t)
	}
	if !c.active {
		c.active, c.link.firstPoll = true, max(c.link.firstPoll, t.firstPoll)
		t.active++
	}
}

func (s *subscription) deactivate(c *cursor) {
	if !c.active {
		return
	}
	t := c.tail
	c.active = false
	if t.active--; t.active > 0 {
		return
	}
	t.firstPoll = 0
	s.tell(t)
	for len(t.chunks) > 0 {
		s.dropChunk(t)
	}
}

// evict sends a reader to the node. It would otherwise have the tail polled again for what was just dropped.
func (s *subscription) evict(c *cursor) {
	if c.void = true; c.active {
		s.deactivate(c)
		s.notify(c, true)
	}
}

// notify tells a reader of a change. One that is woken has ceased to wait, so that no poll reads ahead of a lone reader's fetch.
func (s *subscription) notify(c *cursor, wake bool) {
	c.link.reader.noteChange(c)
	if wake {
		s.stopWaiting(c.link)
		lifecycle.Wake(c.link.reader.wake)
	}
}

// await sees to it that a poll stands which ends once so many bytes have arrived.
func (s *subscription) await(l *link, bytes int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting++; s.waiting == 1 || bytes < s.wantedBytes {
		s.wantedBytes = bytes
	}
	if l.waiting = true; s.minBytes == 0 || s.minBytes > bytes || s.sent < l.firstPoll {
		s.hurry()
	}
}

func (s *subscription) stopWaiting(l *link) {
	if l.waiting {
		l.waiting = false
		s.waiting--
	}
}

// hurry brings the next poll about.
func (s *subscription) hurry() {
	if s.minBytes > 0 {
		s.minBytes, s.interruptedAt = 0, time.Now()
		s.interrupt()
		s.overdue.Reset(patience)
	}
	lifecycle.Wake(s.wake)
}

// confirms reports whether a reader's tails are at least as new as the node's logs were at some time.
func (s *subscription) confirms(l *link, since time.Time) bool {
	return s.answered >= l.firstPoll && !s.confirmedAt.Before(since)
}

// confirm reports whether a reader may answer from its tails, and otherwise asks the node. Unless the answer relies on them, a
// standing poll is enough, which ends with the next record.
func (s *subscription) confirm(l *link, relies bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended.Load() || !l.asksSince.IsZero() {
		return s.ended.Load()
	}
	since := l.reader.began
	if s.minBytes > 1 {
		since = l.reader.stoppedAt // The node holds back what is less.
	}
	if s.confirms(l, since) || !relies && s.minBytes == 1 && s.sent >= l.firstPoll {
		return true
	}
	l.asksSince, s.asking = since, append(s.asking, l)
	s.hurry()
	return false
}
