package node

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// Followers fetch in sessions (storage.FetchSession): the leader's node remembers where each follower is, and looks only at the
// partitions that have updates, so that the others cost nothing.

// sessionIdle is how long a session may go without a fetch before it expires.
const sessionIdle = time.Minute

// sessions are the sessions of all followers.
type sessions struct {
	mu   sync.Mutex
	byID map[sessionID]*session
}

type sessionID struct {
	replica int32
	id      uint64
}

// session is the leader's state for one fetch session.
type session struct {
	node         *Node
	replicaEpoch int64

	// The sessions' mutex guards epoch and used.
	epoch int32
	used  time.Time

	// turn has a token for the one fetch that may be in progress; it owns entries. over is closed when the session is
	// discarded.
	turn    chan struct{}
	over    chan struct{}
	entries map[kafka.TopicIDPartition]*sessionEntry

	// ready lists the partitions that may have updates, in the order they became ready. wake buffers one signal, sent for any
	// update other than just a new high watermark that no consumer waits for.
	mu    sync.Mutex
	ready []*sessionEntry
	wake  chan struct{}
}

// sessionEntry is one partition of a session.
type sessionEntry struct {
	session *session
	// position is the follower's fetch position. fresh means that it has not been reported to the replica yet; waiting means
	// that nothing more is read until the follower sends a new one.
	position       storage.FetchPartition
	fresh, waiting bool
	// registration is held on the partition's replica. It is nil if there is no replica; code and leader then say why.
	registration *replica.Registration
	code         errcode.Code
	leader       storage.CurrentLeader
	// sentHighWatermark and sentRemoteEnd are the high watermark and the end of the remote tier that the follower knows of.
	sentHighWatermark, sentRemoteEnd int64
	// hasConsumers is a copy of position.HasConsumers for Woken, which runs in the replica's loop.
	hasConsumers atomic.Bool
	// turn is when a timer will wake the entry, while the follower is being added by the balancer and waits for its budget.
	turn time.Time
	// queued is set while the entry is in the ready list; the session's mu guards it.
	queued bool
}

// take finds or creates a request's session.
func (s *sessions) take(n *Node, req *storage.FetchRequest, now time.Time) (*session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := sessionID{req.ReplicaID, req.Session.ID}
	x := s.byID[id]
	if req.Session.Epoch != 0 {
		if x == nil || x.replicaEpoch != req.ReplicaEpoch || x.epoch+1 != req.Session.Epoch {
			return nil, errcode.FetchSessionIdNotFound.Err()
		}
		x.epoch = req.Session.Epoch
		x.used = now
		return x, nil
	}
	if x != nil {
		s.discard(id)
	}
	x = &session{
		node: n, replicaEpoch: req.ReplicaEpoch, used: now, turn: make(chan struct{}, 1), over: make(chan struct{}),
		entries: make(map[kafka.TopicIDPartition]*sessionEntry, len(req.Partitions)), wake: make(chan struct{}, 1),
	}
	x.turn <- struct{}{}
	if s.byID == nil {
		s.byID = map[sessionID]*session{}
	}
	s.byID[id] = x
	return x, nil
}

// abandon drops a session whose first fetch was cancelled. Its follower goes on under another id.
func (s *sessions) abandon(req *storage.FetchRequest, x *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id := (sessionID{req.ReplicaID, req.Session.ID}); s.byID[id] == x {
		s.discard(id)
	}
}

// expire drops the sessions of followers that have stopped fetching.
func (s *sessions) expire() {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, x := range s.byID {
		if now.Sub(x.used) >= sessionIdle {
			s.discard(id)
		}
	}
}

// discard needs the mutex.
func (s *sessions) discard(id sessionID) {
	close(s.byID[id].over)
	go s.byID[id].drop()
	delete(s.byID, id)
}

// drop cancels the session's registrations, after any in-flight fetch.
func (x *session) drop() {
	<-x.turn
	for _, e := range x.entries {
		e.forget()
	}
	x.entries = nil
}

func (e *sessionEntry) forget() {
	if e.registration != nil {
		e.registration.Close()
		e.registration = nil
	}
	e.waiting = true // skip it if it is still queued
}

// Woken implements replica.Listener.
func (e *sessionEntry) Woken(soft bool) {
	e.queue()
	if !soft || e.hasConsumers.Load() {
		lifecycle.Wake(e.session.wake)
	}
}

// queue has the next round read the entry.
func (e *sessionEntry) queue() {
	x := e.session
	x.mu.Lock()
	defer x.mu.Unlock()
	if !e.queued {
		e.queued = true
		x.ready = append(x.ready, e)
	}
}

// fetchInSession answers a fetch in a follower's session.
func (n *Node) fetchInSession(ctx context.Context, req *storage.FetchRequest, at time.Time) (*storage.FetchResult, error) {
	x, err := n.sessions.take(n, req, at)
	if err != nil {
		return nil, err
	}
	defer func() {
		if req.Session.Epoch == 0 && ctx.Err() != nil {
			n.sessions.abandon(req, x)
		}
	}()
	select {
	case <-x.turn:
	case <-x.over:
		return nil, errcode.FetchSessionIdNotFound.Err()
	case <-ctx.Done():
		return nil, errcode.FetchSessionIdNotFound.Wrap(ctx.Err())
	}
	defer func() { x.turn <- struct{}{} }()
	maxWait := time.Duration(req.MaxWaitMs) * time.Millisecond
	x.update(ctx, req, maxWait)
	return x.collect(ctx, req, at, maxWait), nil
}

// update applies the follower's request to the session.
func (x *session) update(ctx context.Context, req *storage.FetchRequest, maxWait time.Duration) {
	for _, key := range req.Session.Forgotten {
		if e := x.entries[key]; e != nil {
			e.forget()
			delete(x.entries, key)
		}
	}
	refused := false
	for i := range req.Partitions {
		p := &req.Partitions[i]
		key := kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}
		e := x.entries[key]
		if e == nil {
			e = &sessionEntry{session: x, sentHighWatermark: -1, sentRemoteEnd: -1}
			x.entries[key] = e
		}
		if e.position.CurrentLeaderEpoch != p.CurrentLeaderEpoch {
			// The follower may have ignored the values that were sent in another leader epoch.
			e.sentHighWatermark = -1
			e.sentRemoteEnd = -1
		}
		e.position = *p
		e.fresh = true
		e.waiting = false
		e.hasConsumers.Store(p.HasConsumers)
		refused = e.place() || refused
	}
	if refused && x.node.AppliedOffset() < req.MetadataOffset && x.node.await(ctx, req.MetadataOffset, maxWait) {
		for i := range req.Partitions {
			p := &req.Partitions[i]
			x.entries[kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}].place()
		}
	}
	for i := range req.Partitions {
		p := &req.Partitions[i]
		x.entries[kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}].queue()
	}
}

// place finds the entry's replica and reports whether a newer image might change the result.
func (e *sessionEntry) place() (refused bool) {
	r, code, leader := e.session.node.find(kafka.TopicIDPartition{TopicID: e.position.TopicID, Partition: e.position.Partition})
	if e.registration != nil && e.registration.Replica() != r {
		e.registration.Close()
		e.registration = nil
	}
	if r == nil {
		e.code = code
		e.leader = leader
		return true
	}
	if e.registration == nil {
		e.registration = r.Listen(e, replica.ToLogEnd, e.position.FetchOffset)
	} else {
		e.registration.Move(e.position.FetchOffset)
	}
	code = r.View().Check(e.position.CurrentLeaderEpoch, true)
	return code == errcode.UnknownLeaderEpoch || code == errcode.NotLeaderOrFollower
}

// collect reads the partitions with updates until the answer can go out or the timeout has expired.
func (x *session) collect(ctx context.Context, req *storage.FetchRequest, at time.Time, maxWait time.Duration) *storage.FetchResult {
	c := &collection{session: x, req: req, at: at, left: int(req.MaxBytes), result: &storage.FetchResult{}}
	over := maxWait <= 0
	var timer *time.Timer
	for {
		c.result.Waited = time.Since(at)
		c.round()
		if c.enough || over || (c.bytes > 0 && c.bytes >= int(req.MinBytes)) {
			x.node.countFetch(req, c.result)
			return c.result
		}
		if timer == nil {
			x.node.waiting.fetches.Add(1)
			defer x.node.waiting.fetches.Add(-1)
			timer = time.NewTimer(max(0, maxWait-time.Since(at)))
			defer timer.Stop()
		}
		select {
		case <-x.wake:
			if x.node.replicas.Env().HasQueuedAppends() {
				runtime.Gosched() // The other partitions of a produce request then share this round.
			}
		case <-timer.C:
			over = true
		case <-ctx.Done():
			over = true
		case <-x.over:
			over = true
		case <-x.node.replicas.Stopping():
			over = true
		}
	}
}

// collection accumulates the response to a session fetch.
type collection struct {
	session *session
	req     *storage.FetchRequest
	at      time.Time
	result  *storage.FetchResult
	// left is the remaining byte budget and bytes the size so far; enough means that the response must be sent without waiting.
	left, bytes int
	enough      bool
}

// round reads each ready partition once. Those that do not fit stay queued, ahead of later arrivals.
func (c *collection) round() {
	x := c.session
	x.mu.Lock()
	n := len(x.ready)
	x.mu.Unlock()
	for range n {
		x.mu.Lock()
		e := x.ready[0]
		x.ready[0] = nil
		x.ready = x.ready[1:]
		e.queued = false
		x.mu.Unlock()
		if !e.waiting && c.read(e) {
			e.queue()
		}
	}
	x.mu.Lock()
	if len(x.ready) == 0 {
		x.ready = nil
	}
	x.mu.Unlock()
}

// read adds a partition's updates to the response, and reports whether there is more.
func (c *collection) read(e *sessionEntry) (more bool) {
	p := &e.position
	var out storage.FetchPartitionResult
	var view *replica.View
	if e.registration == nil {
		out = replica.FailedFetch(p, e.code, e.leader)
	} else {
		r := e.registration.Replica()
		room := min(c.left, int(p.MaxBytes))
		if c.session.node.throttled(c.req, r) || e.awaitsTurn(r, c.req.ReplicaID) {
			room = 0
		}
		minOne := c.bytes == 0 && room > 0 // The response's first batch is returned whatever its size.
		out, view = r.Read(c.req, p, room, minOne)
		if e.fresh && out.Error == errcode.None && out.Diverging == storage.NoDivergence && !out.Tiered {
			r.Report(c.req, p, view, c.at)
		}
	}
	e.fresh = false
	size := out.RecordBytes()
	c.left = max(0, c.left-size)
	c.bytes += size
	if out.ExpectsPosition(p) {
		// Records may wait for MinBytes. A result without records is an error, a divergence, a redirection to the remote tier or a new
		// log start, and goes out at once. DeleteRecords, for example, waits until the follower has that start.
		e.waiting = true
		c.enough = c.enough || size == 0
	} else {
		more = view.LogEnd > p.FetchOffset
		if out.HighWatermark == e.sentHighWatermark && out.RemoteEndOffset == e.sentRemoteEnd {
			return more
		}
		// New offsets alone wait for the next response, unless the follower's consumers need the high watermark.
		c.enough = c.enough || (p.HasConsumers && out.HighWatermark != e.sentHighWatermark)
	}
	e.sentHighWatermark = out.HighWatermark
	e.sentRemoteEnd = out.RemoteEndOffset
	c.result.Partitions = append(c.result.Partitions, out)
	return more
}
