package node

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/quotashare"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// A consumer's session (storage.FetchSession) stays registered on its replicas between fetches, and adds the partitions that
// changed to an otherwise ordinary fetch.

const (
	// consumerSessionIdle is short because gateways abandon sessions without notice, and reopening one costs a single full fetch.
	consumerSessionIdle = 10 * time.Second
	// maxWatchedPartitions bounds the memory of all consumer sessions. Consumers beyond it are served without one.
	maxWatchedPartitions = 1 << 20
)

// consumerSessions holds the sessions that are between two fetches. A fetch takes its session out, and owns it until it ends.
type consumerSessions struct {
	mu   sync.Mutex
	byID map[uint64]*consumerSession
	// waiting has the sessions whose fetch waits for records.
	waiting map[uint64]*consumerSession
	// partitions is the sum of what all sessions have reserved, including those in use.
	partitions quotashare.Allowance
}

type consumerSession struct {
	id       uint64
	owner    tenant.Prefix
	epoch    int32
	used     time.Time
	reserved int
	entries  map[kafka.TopicIDPartition]*watchedPartition
	// wake buffers one signal that there are records or errors.
	wake chan struct{}

	mu      sync.Mutex
	changed []*watchedPartition
	// hasNews means that the fetch in progress has read something that the fetch before it has not told.
	hasNews atomic.Bool
}

type watchedPartition struct {
	session  *consumerSession
	position storage.FetchPartition
	// registration is nil once the partition has left the session.
	registration *replica.Registration
	// readIn is the epoch of the last fetch that included the partition.
	readIn int32
	// queued is set while the partition is in the changed list; the session's mu guards it.
	queued bool
}

// owner is the tenant of the first partition that the node has.
func (f *fetch) owner() tenant.Prefix {
	for _, t := range f.targets {
		if t.replica != nil {
			return tenant.PrefixOf(t.replica.Topic())
		}
	}
	return ""
}

// take finds or opens a request's session. It returns nil if there is no room for a new one.
func (s *consumerSessions) take(req *storage.FetchRequest, owner tenant.Prefix) (*consumerSession, error) {
	id := req.Session.ID
	epoch := req.Session.Epoch
	s.mu.Lock()
	x := s.byID[id]
	delete(s.byID, id)
	s.mu.Unlock()
	if x != nil && epoch != 0 && epoch == x.epoch+1 && s.reserve(x, len(req.Partitions)) {
		x.epoch = epoch
		return x, nil
	}
	s.drop(x)
	if epoch != 0 {
		return nil, errcode.FetchSessionIdNotFound.Err()
	}
	x = &consumerSession{id: id, owner: owner, wake: make(chan struct{}, 1)}
	if !s.reserve(x, len(req.Partitions)) {
		return nil, nil
	}
	x.entries = make(map[kafka.TopicIDPartition]*watchedPartition, len(req.Partitions))
	return x, nil
}

// reserve changes a session's share of maxWatchedPartitions, unless its tenant may have no more.
func (s *consumerSessions) reserve(x *consumerSession, more int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.partitions.Fits(x.owner, more, maxWatchedPartitions) {
		return false
	}
	s.partitions.Add(x.owner, more)
	x.reserved += more
	return true
}

// put keeps a session for its next fetch.
func (s *consumerSessions) put(x *consumerSession) {
	x.used = time.Now()
	s.reserve(x, len(x.entries)-x.reserved)
	s.mu.Lock()
	if s.byID == nil {
		s.byID = map[uint64]*consumerSession{}
	}
	replaced := s.byID[x.id]
	s.byID[x.id] = x
	delete(s.waiting, x.id)
	s.mu.Unlock()
	s.drop(replaced)
}

// noteWaiting lets unchanged find a session until it is put back.
func (s *consumerSessions) noteWaiting(x *consumerSession) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting == nil {
		s.waiting = map[uint64]*consumerSession{}
	}
	s.waiting[x.id] = x
}

// unchanged answers storage.FetchRequest.CheckedSessions: it returns those of some sessions whose fetch is waiting, and has nothing new
// to tell.
func (s *consumerSessions) unchanged(ids []uint64) (found []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		if x := s.waiting[id]; x != nil && x.isUnchanged() {
			found = append(found, id)
		}
	}
	return found
}

func (x *consumerSession) isUnchanged() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.changed) == 0 && !x.hasNews.Load()
}

// drop releases a session that has been taken out; nil is ignored.
func (s *consumerSessions) drop(x *consumerSession) {
	if x == nil {
		return
	}
	for _, e := range x.entries {
		e.registration.Close()
	}
	s.reserve(x, -x.reserved)
}

func (s *consumerSessions) expire() {
	var idle []*consumerSession
	s.mu.Lock()
	for id, x := range s.byID {
		if time.Since(x.used) >= consumerSessionIdle {
			delete(s.byID, id)
			idle = append(idle, x)
		}
	}
	s.mu.Unlock()
	for _, x := range idle {
		s.drop(x)
	}
}

// update applies a fetch's request to the session. It must precede the first read, so that no change falls between the two.
func (x *consumerSession) update(f *fetch) {
	x.hasNews.Store(false)
	for _, key := range f.req.Session.Forgotten {
		x.forget(key)
	}
	for i, p := range f.positions {
		key := kafka.TopicIDPartition{TopicID: p.TopicID, Partition: p.Partition}
		r := f.targets[i].replica
		if e := x.entries[key]; e != nil && e.registration.Replica() == r {
			e.position = p
			e.readIn = x.epoch
			e.registration.Move(p.FetchOffset)
			continue
		}
		x.hasNews.Store(true)
		x.forget(key)
		if r != nil {
			e := &watchedPartition{session: x, position: p, readIn: x.epoch}
			e.registration = r.Listen(e, replica.BoundOf(f.req), p.FetchOffset)
			x.entries[key] = e
		}
	}
	f.positions = slices.Clip(f.positions) // addChanged must not write into the caller's array
}

func (x *consumerSession) forget(key kafka.TopicIDPartition) {
	if e := x.entries[key]; e != nil {
		e.registration.Close()
		e.registration = nil
		delete(x.entries, key)
	}
}

// addChanged extends a fetch by the partitions that have changed since they were last read.
func (x *consumerSession) addChanged(f *fetch) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, e := range x.changed {
		x.hasNews.Store(true)
		e.queued = false
		if e.registration != nil && e.readIn != x.epoch {
			e.readIn = x.epoch
			f.positions = append(f.positions, e.position)
			f.targets = append(f.targets, fetchTarget{replica: e.registration.Replica()})
		}
	}
	clear(x.changed)
	x.changed = x.changed[:0]
}

// Woken implements replica.Listener.
func (e *watchedPartition) Woken(soft bool) {
	x := e.session
	x.mu.Lock()
	if !e.queued {
		e.queued = true
		x.changed = append(x.changed, e)
	}
	x.mu.Unlock()
	if !soft {
		lifecycle.Wake(x.wake)
	}
}
