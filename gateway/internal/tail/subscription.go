package tail

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/rpc/flows"
)

const (
	// pollBytes is the most that a poll asks for, and pollWait how long it waits at the node if nothing happens.
	pollBytes = 8 << 20
	pollWait  = 5 * time.Second
	// leastPartitionBytes is the lowest limit of a partition in a poll. It is far above what a poll waits for, or the node would hold back
	// a partition that is full.
	leastPartitionBytes = 1 << 20
	// maxOverdue is how long a poll may be overdue before the subscription ends. The poll may hang on one partition's disk, which must not
	// stop the readers of the other partitions.
	maxOverdue = 2 * time.Second
	// chunkBytes is the memory of a chunk without its records and its lists, and entryBytes that of a batch or an abort in those.
	chunkBytes = 256
	entryBytes = 16
)

// subscription polls a node in one session. It begins a poll only for a reader that waits, but the poll outlasts that reader's fetch.
type subscription struct {
	sessionKey
	group    *group
	expected flows.Estimate
	checker  *checker
	account  *memory.Account
	cancel   context.CancelFunc
	wake     chan struct{}
	overdue  *time.Timer
	ended    atomic.Bool
	// subscribers counts its readers; the set's mutex guards it.
	subscribers int

	mu      sync.Mutex
	tails   map[kafka.TopicIDPartition]*tail
	due     []*tail
	session storage.FetchSession
	chunks  int
	// sent and answered count polls. The tails have every change that the node's logs had at confirmedAt.
	sent, answered       int64
	confirmedAt, sweptAt time.Time
	// minBytes is what the poll in flight waits for; 0 if there is none that waits.
	minBytes      int32
	interrupt     context.CancelFunc
	interruptedAt time.Time
	// waiting counts the subscribers that wait for records, and wantedBytes is the least that one of them has asked for. asking are the
	// subscribers that wait for a confirmation.
	waiting     int
	wantedBytes int32
	asking      []*subscriber
	// unconfirmedSince is when the oldest fetch began that a check is to confirm, and checkAt when the most urgent one needs it.
	unconfirmedSince, checkAt time.Time
	// inChecker is set while the checker has the subscription.
	inChecker bool
}

// subscriber is one reader's part in a subscription.
type subscriber struct {
	reader       *Reader
	subscription *subscription

	// The subscription's mutex guards these three. firstPoll is the number of the first poll that has all of the reader's tails. asksSince
	// is set while the subscriber waits for a confirmation, and is the time that must be confirmed.
	firstPoll int64
	waiting   bool
	asksSince time.Time

	// The reader owns these. lookedIn is the reader's last round in which one of these tails could serve a position, and foundIn the last in
	// which one had records for it.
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

// poll asks the node once and applies the result. It returns false if no reader wants a poll, or if the subscription has ended.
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
	// A poll lists only what has changed, so a node that has lost the session has not looked at the other tails.
	sessionLost := err == nil && req.Session.Epoch > 0 && !res.InSession
	if err != nil || sessionLost || req.Session.Epoch == math.MaxInt32 {
		s.end()
		return false
	}
	s.expected.Note(flows.Bytes(res))
	due := s.group.sessions.Note(s.flow, res, sentAt, time.Now())
	s.take(res, sentAt)
	if due {
		s.handOver()
	}
	return true
}

// nextPoll builds a poll and counts it as sent. It returns nil if no reader waits or asks. Only one poll is in flight at a time.
func (s *subscription) nextPoll(ctx context.Context) (context.Context, *storage.FetchRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended.Load() || (s.waiting == 0 && len(s.asking) == 0) {
		return nil, nil
	}
	req := &storage.FetchRequest{
		ReplicaID: storage.ConsumerReplicaID, ReplicaEpoch: -1, MaxBytes: s.account.ReserveFetch(pollBytes),
		Isolation: s.source.Isolation, RackID: s.source.Rack, Session: new(s.session), AtEnd: true, WithholdAboveBytes: maxTailBytes,
		ExpectedBytes: s.expected.Bytes(),
	}
	// A poll that a reader needs as a confirmation must not wait.
	if len(s.asking) == 0 {
		req.MaxWaitMs = int32(pollWait.Milliseconds())
		req.MinBytes = min(s.wantedBytes, req.MaxBytes/8, leastPartitionBytes/4)
	}
	for _, t := range s.due {
		t.due = false
		if t.firstPoll > 0 {
			req.Partitions = append(req.Partitions, t.position())
			t.uncountedBytes = min(t.uncountedBytes, 0)
		} else {
			req.Session.Forgotten = append(req.Session.Forgotten, t.key)
		}
	}
	clear(s.due)
	s.due = s.due[:0]
	s.minBytes = req.MinBytes
	s.interruptedAt = time.Time{}
	s.sent++
	s.overdue.Reset(time.Duration(req.MaxWaitMs)*time.Millisecond + maxOverdue)
	ctx, s.interrupt = context.WithCancel(ctx)
	return ctx, req
}

// position returns the tail's entry in a poll. It asks for about as many bytes as the readers would together, so that little is read in vain
// for a lone, slow reader.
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
	now := time.Now()
	chunks := make([]*chunk, len(res.Partitions))
	for i := range chunks {
		chunks[i] = newChunk(&res.Partitions[i], now)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.overdue.Stop()
	s.interrupt()
	s.answered = s.sent
	s.minBytes = 0
	// confirmedAt must never be later than the node's read, so the answer's arrival would not do. Two times are safe. The poll
	// reached the node after sentAt and waited there, by a clock that may run a thousandth faster than ours. And if the node has
	// seen our interruption, it has read after that. An answer that crossed the interruption does not have Interrupted set.
	s.confirmedAt = sentAt.Add(res.Waited - res.Waited/1000)
	if res.Interrupted && s.interruptedAt.After(s.confirmedAt) {
		s.confirmedAt = s.interruptedAt
	}
	for i := range res.Partitions {
		s.update(&res.Partitions[i], chunks[i], now)
	}
	if res.InSession {
		s.session.Epoch++
	}
	sweeps := s.chunks > 0 && now.Sub(s.sweptAt) >= maxAge
	if sweeps || !res.InSession {
		s.sweptAt = now
		for _, t := range s.tails {
			s.trim(t, now)
			// Without a session, every poll must list every tail.
			if !res.InSession && t.firstPoll > 0 {
				s.tell(t)
			}
		}
	}
	s.asking = slices.DeleteFunc(s.asking, func(sub *subscriber) bool {
		if s.confirms(sub, sub.asksSince) {
			sub.asksSince = time.Time{}
			lifecycle.Wake(sub.reader.wake)
		}
		return sub.asksSince.IsZero()
	})
}

// update applies a partition's result, and takes its chunk, which may be nil.
func (s *subscription) update(p *storage.FetchPartitionResult, c *chunk, now time.Time) {
	t := s.tails[kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}]
	// While the poll was in flight, the tail's last reader may have left and another may have started it again at another offset.
	// Its firstPoll is then above sent, and this result is for the old offset, so it must not be applied.
	polled := t != nil && t.firstPoll > 0 && t.firstPoll <= s.sent
	if t != nil {
		t.uncountedBytes -= int64(p.WithheldBytes)
	}
	if c != nil && t != nil {
		t.uncountedBytes -= int64(c.size())
	}
	if c != nil && polled && s.account.Share(c.memoryBytes()) {
		c.from = t.state.end
		t.last = c.last
		t.chunks = append(t.chunks, c)
		t.bytes += c.size()
		s.chunks++
	} else if c != nil {
		c.release()
	}
	if !polled {
		return
	}
	next, ordinary := stateOf(p, s.source.Isolation)
	if ordinary && next == t.state {
		return
	}
	if !ordinary || next.end < t.state.end {
		s.discard(t, p.Leader.Epoch)
		return
	}
	grown := next.end > t.state.end
	t.state = next
	if grown {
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
	// wanted is the lowest offset of any reader, and awaited the lowest offset of the readers that are within a fetch. A chunk does not
	// expire for the latter, because its age is measured when a fetch begins. lost is the end of what is dropped.
	wanted := int64(math.MaxInt64)
	awaited := int64(math.MaxInt64)
	lost := int64(-1)
	for _, c := range t.cursors {
		wanted = min(wanted, c.offset)
		if c.subscriber.reader.busy.Load() {
			awaited = min(awaited, c.offset)
		}
	}
	for len(t.chunks) > 0 {
		c := t.chunks[0]
		needed := awaited < c.last.EndOffset || (wanted < c.last.EndOffset && now.Sub(c.cameAt) <= maxAge)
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
	t.chunks[0] = nil
	t.chunks = t.chunks[1:]
	t.bytes -= c.size()
	s.chunks--
	s.account.ReleaseKept(c.memoryBytes())
	c.release()
}

// discard sends a tail's readers to the node. epoch is a leader epoch that has been heard of.
func (s *subscription) discard(t *tail, epoch int32) {
	t.epoch = max(t.epoch, epoch)
	t.last = storage.NoDivergence
	for _, c := range t.cursors {
		s.evict(c)
	}
}

// handOver discards the tails whose partitions now belong to another of the source's subscriptions. Their readers ask the node once, and
// then follow the partitions in that subscription.
func (s *subscription) handOver() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.tails {
		if s.group.sessions.Of(t.key) != s.flow {
			s.discard(t, t.epoch)
		}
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
	for _, sub := range s.asking {
		lifecycle.Wake(sub.reader.wake)
	}
}

// tell has the next poll list a tail, or remove it from the session.
func (s *subscription) tell(t *tail) {
	if !t.due {
		t.due = true
		s.due = append(s.due, t)
	}
}

// activate puts a reader into a tail. The first one starts the tail at what the node has told that reader. The poll in flight does
// not have the tail then, so only the next can confirm it.
func (s *subscription) activate(c *cursor) {
	t := c.tail
	if t.active == 0 {
		t.firstPoll = s.sent + 1
		t.state = c.seen
		s.tell(t)
	}
	if !c.active {
		c.active = true
		c.subscriber.firstPoll = max(c.subscriber.firstPoll, t.firstPoll)
		t.active++
	}
}

// deactivate takes a reader out of a tail. After the last one, the tail leaves the session and keeps no records.
func (s *subscription) deactivate(c *cursor) {
	if !c.active {
		return
	}
	t := c.tail
	c.active = false
	t.active--
	if t.active > 0 {
		return
	}
	t.firstPoll = 0
	s.tell(t)
	for len(t.chunks) > 0 {
		s.dropChunk(t)
	}
}

// evict makes a reader ask the node before it uses the tail again. Otherwise the reader would have the tail polled again for the records
// that were just dropped.
func (s *subscription) evict(c *cursor) {
	c.void = true
	if c.active {
		s.deactivate(c)
		s.notify(c, true)
	}
}

// notify tells a reader of a change. A reader that is woken no longer counts as waiting. So with a lone reader, the next poll begins only
// when that reader waits again, and does not read ahead.
func (s *subscription) notify(c *cursor, wake bool) {
	c.subscriber.reader.noteChange(c)
	if wake {
		s.stopWaiting(c.subscriber)
		lifecycle.Wake(c.subscriber.reader.wake)
	}
}

// await makes sure that a poll is in flight which has the reader's tails, and which ends once the given number of bytes has arrived.
func (s *subscription) await(sub *subscriber, bytes int32, deadline time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting++
	if s.waiting == 1 || bytes < s.wantedBytes {
		s.wantedBytes = bytes
	}
	sub.waiting = true
	s.wantCheck(sub.reader.began, deadline)
	pollSuffices := s.minBytes != 0 && s.minBytes <= bytes && s.sent >= sub.firstPoll
	if !pollSuffices {
		s.hurry()
	}
}

func (s *subscription) stopWaiting(sub *subscriber) {
	if sub.waiting {
		sub.waiting = false
		s.waiting--
	}
}

// hurry interrupts the poll that waits at the node, if there is one, and wakes the goroutine that sends the next.
func (s *subscription) hurry() {
	if s.minBytes > 0 {
		s.minBytes = 0
		s.interruptedAt = time.Now()
		s.interrupt()
		s.overdue.Reset(maxOverdue)
	}
	lifecycle.Wake(s.wake)
}

// confirms reports whether a reader's tails have every change that the node's logs had at the time since.
func (s *subscription) confirms(sub *subscriber, since time.Time) bool {
	return s.answered >= sub.firstPoll && !s.confirmedAt.Before(since)
}

// confirm reports whether a reader may answer from its tails, and otherwise asks the node. relies is false if the answer has records
// from elsewhere and none from these tails. It is then enough that a poll is in flight which ends with the next record.
//
// Without a confirmation, a fetch could miss what has happened before it:
//
//  1. The node answers a poll, and the tail gets the records up to offset 10.
//  2. A client has offset 10 acknowledged, or deletes the records below it, perhaps through another gateway.
//  3. That client's fetch arrives here before the next poll's answer does.
//
// The tail would now give an end that is too low, or deleted records. A read that the node began after step 3 has seen step 2.
func (s *subscription) confirm(sub *subscriber, relies bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended.Load() {
		return true // No answer will come. All cursors are void, so Take sends the reader to the node.
	}
	if !sub.asksSince.IsZero() {
		return false // The reader has asked already, and take or end will wake it.
	}
	since := sub.reader.began
	if s.minBytes > 1 {
		// The poll in flight waits for minBytes, so the node may be holding back records that came while the fetch waited.
		since = sub.reader.stoppedAt
	}
	endsWithNextRecord := s.minBytes == 1 && s.sent >= sub.firstPoll
	if s.confirms(sub, since) || (!relies && endsWithNextRecord) {
		return true
	}
	sub.asksSince = since
	s.asking = append(s.asking, sub)
	s.hurry()
	return false
}
