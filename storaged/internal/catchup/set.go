package catchup

import (
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/quota/pacer"
)

// sampleInterval is the least time between two appends whose latency is measured, so that a busy node hardly pays for it.
const sampleInterval = 2 * time.Millisecond

// OtherDirectory is the follower of a move between a node's directories, whose leader is that node.
const OtherDirectory int32 = -1

// Addition is a replica that the balancer is adding, anywhere in the cluster.
type Addition struct {
	Key              kafka.TopicIDPartition
	Leader, Follower int32
	Urgency          balance.Urgency
	// Restores means that the replica makes up for one that is lost. It then does not yield to producers.
	Restores bool
}

// Limits are in bytes per second.
type Limits struct {
	// Floor is the rate that moves of low urgency get however much they delay producers.
	Floor                       int64
	SendCeiling, ReceiveCeiling int64
}

// Set is the copies that one node takes part in. It is safe for concurrent use, with one caller of Update.
type Set struct {
	self               int32
	sending, receiving budget
	copies             atomic.Pointer[map[copyKey]*Copy]
	// moving is set while any node of the cluster copies, which producers on this one may feel.
	moving          atomic.Bool
	sampledUnixNano atomic.Int64
}

type copyKey struct {
	partition kafka.TopicIDPartition
	follower  int32
}

// New returns the set of a node that copies nothing yet.
func New(self int32, floor int64) *Set {
	s := &Set{self: self}
	for _, b := range []*budget{&s.sending, &s.receiving} {
		b.governor = pacer.Shared(float64(floor))
		b.ceilingPerSecond = ratelimit.Unlimited
	}
	s.copies.Store(&map[copyKey]*Copy{})
	return s
}

// Update takes the running additions. It returns the partitions whose replica on this node has begun or ceased to be one.
func (s *Set) Update(now time.Time, additions []Addition, limits Limits) (changed []kafka.TopicIDPartition) {
	before := *s.copies.Load()
	after := map[copyKey]*Copy{}
	floors := map[*budget]float64{&s.sending: float64(limits.Floor), &s.receiving: float64(limits.Floor)}
	for _, a := range additions {
		b := &s.receiving
		if a.Leader == s.self {
			b = &s.sending
		} else if a.Follower != s.self {
			continue
		}
		if !a.Restores {
			floors[b] = max(floors[b], floorOf(a.Urgency, limits.Floor))
		}
		k := copyKey{a.Key, a.Follower}
		after[k] = before[k]
		if after[k] == nil || after[k].leader != a.Leader {
			after[k] = newCopy(b, a.Leader)
		}
		after[k].restores.Store(a.Restores)
	}
	s.sending.configure(now, floors[&s.sending], limits.SendCeiling)
	s.receiving.configure(now, floors[&s.receiving], limits.ReceiveCeiling)
	s.copies.Store(&after)
	for k, c := range before {
		if after[k] != c {
			c.release(now)
		}
	}
	s.moving.Store(len(additions) > 0)
	for _, copies := range []map[copyKey]*Copy{before, after} {
		for k := range copies {
			if k.follower == s.self && (before[k] == nil || after[k] == nil) {
				changed = append(changed, k.partition)
			}
		}
	}
	return changed
}

// To returns the copy of a partition to a node, or nil if there is none that this node sends or receives.
func (s *Set) To(k kafka.TopicIDPartition, follower int32) *Copy {
	return (*s.copies.Load())[copyKey{k, follower}]
}

// Samples reports whether the latency of an append that arrives now should be passed to Appended.
func (s *Set) Samples(now time.Time) bool {
	last := s.sampledUnixNano.Load()
	at := now.UnixNano()
	return time.Duration(at-last).Abs() >= sampleInterval && s.sampledUnixNano.CompareAndSwap(last, at)
}

// Appended records the latency of an append that is answered now.
func (s *Set) Appended(now time.Time, latency time.Duration) {
	moving := s.moving.Load()
	s.sending.appended(now, latency, moving)
	s.receiving.appended(now, latency, moving)
}

// Stats describes the two budgets.
func (s *Set) Stats(now time.Time) (sending, receiving Stats) {
	return s.sending.stats(now), s.receiving.stats(now)
}
