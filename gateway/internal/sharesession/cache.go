// Package sharesession keeps the share sessions of a gateway: which partitions a share consumer fetches, and its request epochs.
//
// It owns the rules by which a request finds its session. It must never know who holds a record: partition leaders do.
//
// A client has one session for each node that it sees, and one gateway stands for many nodes. So a session is identified by group,
// member and node, or by the connection if the node is unknown. Some clients acknowledge on a second connection, which may reach
// another gateway. Such a request is passed on without a session, and the epochs that it used may be skipped.
package sharesession

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/quotashare"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

// The epochs that open and close a session.
const (
	InitialEpoch int32 = 0
	FinalEpoch   int32 = -1
)

// Unknown is a node that is not known.
const Unknown int32 = -1

// maxPartitions bounds the partitions of all sessions together.
const maxPartitions = 1 << 20

// Conn is a connection's part of the cache, guarded by the cache's mutex. The zero value is a new connection.
type Conn struct {
	sessions map[*session]bool
	// fetched is set by the connection's first ShareFetch.
	fetched bool
	// pauses counts the reasons why the connection may acquire no records. acquiring counts its fetches that may be acquiring records now.
	pauses, acquiring int
}

// Member identifies a share consumer.
type Member struct{ Group, ID string }

// Request is what a ShareFetch or ShareAcknowledge says about its session.
type Request struct {
	Member
	Conn  *Conn
	Node  int32
	Epoch int32
	Now   time.Time
	// Acknowledged is the number of offsets that the request acknowledges for good.
	Acknowledged int64
	// OtherGateways says that the client's other connections may end elsewhere.
	OtherGateways bool
	// Tenant and Tally are those of the client.
	Tenant tenant.Prefix
	Tally  *tenantusage.Tally
}

// Partition is a partition of a session.
type Partition struct {
	kafka.TopicIDPartition
	// Leader is the leader as far as the client knows, or Unknown.
	Leader int32
	// Report puts the partition into the next response even without records: it is new, or had an error.
	Report bool
	// Withheld means that its next batch waits for memory.
	Withheld bool
}

// Ref is a request's hold on its session. The zero ID means that the session is not known here.
type Ref struct {
	Member
	ID uint64
	// Release lists the nodes at which the session may hold locks. It is set if the session is closed or paused.
	Release []int32
	// Cold says that the session's last records came from the remote tier.
	Cold bool
	// LastBytes is the size of the records that the session's last fetch returned.
	LastBytes int

	session *session
}

type session struct {
	tenant tenant.Prefix
	tally  *tenantusage.Tally
	member Member
	id     uint64
	node   int32
	// conn is nil once the session is closed.
	conn       *Conn
	nextEpoch  int32
	partitions []Partition
	index      map[kafka.TopicIDPartition]int
	// turn rotates the partitions, so that the first ones cannot starve the others.
	turn      int
	leaders   []int32
	cold      bool
	lastBytes int

	// These three bound how many epochs a second connection can have used; see advance. unacknowledged counts the acquired records that were
	// not acknowledged in this session. secondConnection is set once this gateway has seen the member acknowledge without a session.
	unacknowledged   int64
	lastFetch        time.Time
	secondConnection bool
}

// Cache is safe for concurrent use. The zero value is empty.
type Cache struct {
	mu                   sync.Mutex
	members              map[Member][]*session
	sessions, partitions quotashare.Allowance
}

// Size returns the number of sessions and of their partitions.
func (c *Cache) Size() (sessions, partitions int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sessions.Total(), c.partitions.Total()
}

func (c *Cache) find(q *Request) *session {
	for _, s := range c.members[q.Member] {
		if s.conn == q.Conn || (q.Node != Unknown && s.node == q.Node) {
			return s
		}
	}
	return nil
}

// Fetch begins a ShareFetch and returns the partitions to fetch from, which are none for FinalEpoch.
func (c *Cache) Fetch(q *Request, added, forgotten []kafka.TopicIDPartition, maxSessions int) (Ref, []Partition, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q.Conn.fetched = true
	s := c.find(q)
	if q.Epoch == InitialEpoch && s == nil {
		if !c.sessions.Fits(q.Tenant, 1, maxSessions) {
			return Ref{}, nil, errcode.ShareSessionLimitReached.Err()
		}
		if err := q.Tally.Check(tenant.ShareSessions, 1); err != nil {
			return Ref{}, nil, errcode.ShareSessionLimitReached.Errorf("%s", errcode.Text(err))
		}
	}
	switch {
	case q.Epoch == InitialEpoch:
		s = c.open(q, s)
	case s == nil:
		return Ref{}, nil, errcode.ShareSessionNotFound.Err()
	case q.Epoch == FinalEpoch:
		return c.close(s), nil, nil
	case !s.advance(q):
		return Ref{}, nil, errcode.InvalidShareSessionEpoch.Err()
	}
	if !c.update(s, added, forgotten) {
		return Ref{}, nil, errcode.ShareSessionLimitReached.Errorf("A gateway's share sessions hold at most %d partitions, and a tenant's half as many.", maxPartitions)
	}
	s.lastFetch = q.Now
	first := s.turn % max(1, len(s.partitions))
	s.turn = first + 1
	return s.ref(), slices.Concat(s.partitions[first:], s.partitions[:first]), nil
}

// Acknowledge begins a ShareAcknowledge.
func (c *Cache) Acknowledge(q *Request) (Ref, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// A connection that has never fetched may be the client's second one, which only acknowledges. The session is then on another
	// gateway, or here on the first connection.
	mayBeSecondConnection := !q.Conn.fetched && (q.OtherGateways || len(c.members[q.Member]) > 0)
	switch s := c.find(q); {
	case q.Epoch == InitialEpoch || q.Epoch < FinalEpoch:
		return Ref{}, errcode.InvalidShareSessionEpoch.Err()
	case s == nil && !mayBeSecondConnection:
		return Ref{}, errcode.ShareSessionNotFound.Err()
	case s == nil:
		for _, candidate := range c.members[q.Member] {
			candidate.secondConnection = true
		}
		return Ref{Member: q.Member}, nil
	case q.Epoch == FinalEpoch:
		return c.close(s), nil
	case s.advance(q):
		return s.ref(), nil
	}
	return Ref{}, errcode.InvalidShareSessionEpoch.Err()
}

// Fetched ends a ShareFetch with the new state of its partitions and the number of records that it acquired. If the session was
// closed meanwhile, the result asks for those records to be released too.
func (c *Cache) Fetched(ref Ref, partitions []Partition, records int64) Ref {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := ref.session
	s.unacknowledged += records
	s.cold = ref.Cold
	s.lastBytes = ref.LastBytes
	for _, p := range partitions {
		if i, ok := s.index[p.TopicIDPartition]; ok {
			s.partitions[i] = p
		}
		if p.Leader != Unknown && !slices.Contains(s.leaders, p.Leader) {
			s.leaders = append(s.leaders, p.Leader)
		}
	}
	return s.ref()
}

// Disconnect closes the sessions that were opened on a connection.
func (c *Cache) Disconnect(conn *Conn) []Ref {
	c.mu.Lock()
	defer c.mu.Unlock()
	var closed []Ref
	for s := range conn.sessions {
		closed = append(closed, c.close(s))
	}
	return closed
}

// open creates a session, or starts s again if it is not nil. A session that starts again keeps its id, and with it its record locks.
func (c *Cache) open(q *Request, s *session) *session {
	if s == nil {
		s = &session{tenant: q.Tenant, tally: q.Tally, member: q.Member, id: rand.Uint64() | 1}
		if c.members == nil {
			c.members = map[Member][]*session{}
		}
		c.members[q.Member] = append(c.members[q.Member], s)
		c.sessions.Add(s.tenant, 1)
		s.tally.Add(tenant.ShareSessions, 1)
	} else {
		delete(s.conn.sessions, s)
		c.partitions.Add(s.tenant, -len(s.partitions))
	}
	if q.Conn.sessions == nil {
		q.Conn.sessions = map[*session]bool{}
	}
	q.Conn.sessions[s] = true
	s.conn = q.Conn
	s.node = q.Node
	s.nextEpoch = 1
	s.partitions = nil
	s.index = map[kafka.TopicIDPartition]int{}
	return s
}

func (c *Cache) close(s *session) Ref {
	c.members[s.member] = slices.DeleteFunc(c.members[s.member], func(other *session) bool { return other == s })
	if len(c.members[s.member]) == 0 {
		delete(c.members, s.member)
	}
	c.sessions.Add(s.tenant, -1)
	s.tally.Add(tenant.ShareSessions, -1)
	c.partitions.Add(s.tenant, -len(s.partitions))
	delete(s.conn.sessions, s)
	s.conn = nil
	return s.ref()
}

// update adds partitions to a session, and then removes the forgotten ones. The order matters, because a partition that is only acknowledged
// is in both lists. It returns false if the cache is full.
func (c *Cache) update(s *session, added, forgotten []kafka.TopicIDPartition) bool {
	for _, key := range added {
		if _, ok := s.index[key]; ok {
			continue
		}
		if !c.partitions.Fits(s.tenant, 1, maxPartitions) {
			return false
		}
		s.index[key] = len(s.partitions)
		s.partitions = append(s.partitions, Partition{TopicIDPartition: key, Leader: s.node, Report: true})
		c.partitions.Add(s.tenant, 1)
	}
	for _, key := range forgotten {
		if i, ok := s.index[key]; ok {
			last := s.partitions[len(s.partitions)-1]
			s.partitions[i] = last
			s.index[last.TopicIDPartition] = i
			s.partitions = s.partitions[:len(s.partitions)-1]
			delete(s.index, key)
			c.partitions.Add(s.tenant, -1)
		}
	}
	return true
}

// advance reports whether a request's epoch is acceptable, and if so moves the session on to the following epoch.
//
// Normally the epoch must be nextEpoch. But acknowledgements on a second connection use up epochs that this session never sees, so a request
// may skip as many as they can explain: one for each record that was not acknowledged here, and one for each second since the last fetch,
// for renewals. For example, 2 s after a fetch that acquired 10 records, up to 12 epochs may be skipped.
func (s *session) advance(q *Request) bool {
	explained := int64(0)
	if s.unacknowledged > 0 && (q.OtherGateways || s.secondConnection) {
		explained = s.unacknowledged + int64(q.Now.Sub(s.lastFetch)/time.Second)
	}
	if skipped := int64(q.Epoch) - int64(s.nextEpoch); skipped < 0 || skipped > explained {
		return false
	}
	s.nextEpoch = q.Epoch%math.MaxInt32 + 1
	s.unacknowledged -= min(s.unacknowledged, max(0, q.Acknowledged))
	return true
}

func (s *session) ref() Ref {
	ref := Ref{Member: s.member, ID: s.id, Cold: s.cold, LastBytes: s.lastBytes, session: s}
	if s.conn == nil {
		ref.Release = slices.Clone(s.leaders)
	}
	return ref
}
