package load

import (
	"math/rand/v2"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file times the gateway's calls to storage nodes and tiering instances, and sums them for each interval. A subject is what the calls
// wait for: appends to one node, reads from one node, or reads from the remote tier. judgeInterval, in delays.go, reports a subject whose
// calls were slow for most of an interval.

const (
	// BulkBytes is the size from which timing a call, or taking a turn for it, costs nothing beside its records.
	BulkBytes = 16 << 10
	// Of the smaller appends, one in sampleEvery is timed, and at least one in each sampleGap.
	sampleEvery = 64
	sampleGap   = 20 * time.Millisecond

	// A call is slow from these times on. They are well above a round trip within a continent, and a healthy store's first byte.
	slowNodeCall   = 200 * time.Millisecond
	slowRemoteRead = 500 * time.Millisecond
)

// Call is a call to another service. One that fails is not counted: that is a fault, and no sign of overload.
type Call struct {
	Tenant       tenant.Prefix
	Bytes        int
	Began, Ended time.Time
	// Turn is the part of an append's time in which it waited in the gateway for its tenant's turn.
	Turn time.Duration
}

// calls sums the calls of one subject in an interval.
type calls struct {
	bytes float64
	// byteSeconds is each call's size times its duration. Fair sharing gives tenants equal bytes, but the one that asks for more
	// has more of them waiting.
	byteSeconds Usage
	// seconds is the time of all calls, and slow that of the slowCount slow ones.
	seconds   float64
	slow      Stages
	slowCount float64
	// covered is for how long a slow call was in progress, up to coveredUntil.
	covered      time.Duration
	coveredUntil time.Time
}

// Stages is the time of a call, in seconds. Only appends know its parts.
type Stages struct {
	Total     float64 `json:"total"`
	Turn      float64 `json:"turn"`
	Leader    float64 `json:"leader"`
	Followers float64 `json:"followers"`
}

// link is the time on the way to the leader and back, including any wait to be sent on the stream to the node.
func (s Stages) link() float64 { return max(0, s.Total-s.Turn-s.Leader-s.Followers) }

// SampleAppend decides whether to time an append. It returns for how many appends this one then stands, and otherwise 0.
func (m *Monitor) SampleAppend(now time.Time, bytes int) int64 {
	switch {
	case m == nil:
		return 0
	case bytes >= BulkBytes:
		return 1
	case time.Duration(now.UnixNano()-m.timedAt.Load()).Abs() >= sampleGap:
		m.timedAt.Store(now.UnixNano())
		return 1
	case rand.Uint32()%sampleEvery == 0:
		return sampleEvery
	}
	return 0
}

// Appended counts n appends like one that SampleAppend has chosen.
func (m *Monitor) Appended(node int32, call Call, times storage.AppendTimes, n int64) {
	total := call.Ended.Sub(call.Began)
	leader := time.Duration(times.QueueUs+times.WriteUs) * time.Microsecond
	followers := time.Duration(times.ReplicateUs) * time.Microsecond
	m.link.ObserveN(total-call.Turn-leader-followers, n)
	m.leader.ObserveN(leader, n)
	m.followers.ObserveN(followers, n)
	m.count(subject{Appends, node}, call, Stages{Leader: leader.Seconds(), Followers: followers.Seconds()}, float64(n))
}

// ReadFromNode counts a read of BulkBytes or more that has not waited for new records.
func (m *Monitor) ReadFromNode(node int32, call Call) {
	m.count(subject{NodeReads, node}, call, Stages{}, 1)
}

// ReadFromTier counts a read from a tiering instance.
func (m *Monitor) ReadFromTier(call Call) {
	m.count(subject{kind: TierReads}, call, Stages{}, 1)
}

// AwaitTier notes a read from a tiering instance until done is called. Reads that share a slow store may all take longer than an
// interval, which would then look idle.
func (m *Monitor) AwaitTier(owner tenant.Prefix, began time.Time) (done func()) {
	if m == nil {
		return func() {}
	}
	// The one byte ranks the tenants of an interval in which nothing has arrived.
	call := &Call{Tenant: owner, Bytes: 1, Began: began}
	m.awaited.Store(call, nil)
	return func() { m.awaited.Delete(call) }
}

// countAwaited counts what the reads in progress have taken so far.
func (m *Monitor) countAwaited(now time.Time) {
	for key := range m.awaited.Range {
		call, _ := key.(*Call)
		m.ReadFromTier(Call{Tenant: call.Tenant, Bytes: call.Bytes, Began: call.Began, Ended: now})
	}
}

func (m *Monitor) count(s subject, call Call, parts Stages, n float64) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.calls[s]
	if c == nil {
		c = &calls{byteSeconds: Usage{}}
		m.calls[s] = c
	}
	took := call.Ended.Sub(call.Began)
	c.bytes += n * float64(call.Bytes)
	c.byteSeconds[call.Tenant] += n * float64(call.Bytes) * took.Seconds()
	c.seconds += n * took.Seconds()
	if took < s.slowFrom() {
		return
	}
	c.slowCount += n
	c.slow.Total += n * took.Seconds()
	c.slow.Turn += n * call.Turn.Seconds()
	c.slow.Leader += n * parts.Leader
	c.slow.Followers += n * parts.Followers
	if call.Ended.After(c.coveredUntil) {
		c.covered += min(took, call.Ended.Sub(c.coveredUntil))
		c.coveredUntil = call.Ended
	}
}

func (s subject) slowFrom() time.Duration {
	if s.kind == TierReads {
		return slowRemoteRead
	}
	return slowNodeCall
}

// delayed reports whether calls were slow for most of an interval. One pause makes many calls slow but covers little time, and
// the few slow calls of a busy gateway cover much time but are a small part of all waiting.
func (c *calls) delayed(interval time.Duration) bool {
	return c.covered > interval/2 && c.slow.Total > c.seconds/2
}

func (c *calls) meanOfSlow() Stages {
	sum := c.slow
	n := c.slowCount
	return Stages{Total: sum.Total / n, Turn: sum.Turn / n, Leader: sum.Leader / n, Followers: sum.Followers / n}
}
