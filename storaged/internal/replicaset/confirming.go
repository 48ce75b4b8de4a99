package replicaset

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/share"
)

// This file asks the store before local retention deletes a segment. Every replica asks, because none knows whether its copy is the last.
// unconfirmed.go decides what the answers allow.

// Tiering is the remote tier; *tieringclient.Client implements it.
type Tiering interface {
	share.Tiering
	Confirm(ctx context.Context, req *tieringv1.ConfirmRequest) tieringclient.Confirmation
	FindEnd(ctx context.Context, req *tieringv1.FindEndRequest) (*tieringv1.FindEndResponse, error)
}

// unconfirmedAfter is how long a replica must have got no further to be reported. A restart of tiering takes less.
const unconfirmedAfter = time.Minute

// confirmations has the replicas whose local retention waits for the store.
type confirmations struct {
	slots  *semaphore.Weighted
	asking sync.WaitGroup

	// mu also guards the values of waiting. Replicas' loops take it, so its holder must not wait for one.
	mu      sync.Mutex
	waiting map[*replica.Replica]*unconfirmed
	// answeredAt is when the store last said of any object that it is present or missing.
	answeredAt time.Time
	closed     bool
}

func (c *confirmations) init() {
	c.slots = semaphore.NewWeighted(tierProbes)
	c.waiting = map[*replica.Replica]*unconfirmed{}
}

func (c *confirmations) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.asking.Wait()
}

// unconfirmedOf returns log.Options.Unconfirmed for a partition.
func (s *Set) unconfirmedOf(k kafka.TopicIDPartition) func(int64) {
	if s.o.Tiering == nil {
		return nil
	}
	return func(end int64) {
		if r := s.Lookup(k); r != nil {
			s.noteDue(r, end)
		}
	}
}

// locallyCleaned is log.Options.LocallyCleaned for a partition.
func (s *Set) locallyCleaned(k kafka.TopicIDPartition) int64 {
	r := s.Lookup(k)
	c := &s.confirmations
	c.mu.Lock()
	defer c.mu.Unlock()
	if u := c.waiting[r]; u != nil {
		return u.locallyCleaned
	}
	return 0
}

// noteDue takes the end of the segments that a replica's local retention wants to delete, and starts its goroutine if that is needed.
func (s *Set) noteDue(r *replica.Replica, end int64) {
	c := &s.confirmations
	c.mu.Lock()
	defer c.mu.Unlock()
	u := c.waiting[r]
	if c.closed || (u == nil && end == nothingDue) {
		return
	}
	if u == nil {
		u = newUnconfirmed()
		c.waiting[r] = u
	}
	if u.noteDue(end, time.Now()) {
		c.asking.Go(func() { s.askWhileDue(r, u) })
	}
}

// askWhileDue is a replica's goroutine. It takes a question only once it has a slot, so that it asks the newest one.
func (s *Set) askWhileDue(r *replica.Replica, u *unconfirmed) {
	c := &s.confirmations
	for c.slots.Acquire(s.ctx, 1) == nil {
		c.mu.Lock()
		end := u.nextQuestion()
		c.mu.Unlock()
		s.deleteIfConfirmed(r, u, end)
		c.slots.Release(1)
		if end == nothingDue {
			return
		}
	}
}

// deleteIfConfirmed asks the store for a replica's local records below end, and has those deleted that it confirms.
func (s *Set) deleteIfConfirmed(r *replica.Replica, u *unconfirmed, end int64) {
	v := r.View()
	if end <= v.LocalStart || !s.hosts(r) {
		return
	}
	k := r.Key()
	// With the epochs, the store confirms this log's records, and not others that once had the same offsets.
	answer := s.confirm(s.ctx, &tieringv1.ConfirmRequest{
		TopicId: k.TopicID[:], Partition: k.Partition, LeaderEpoch: v.LeaderEpoch,
		FromOffset: v.LocalStart, EndOffset: end, Epochs: storage.ProtoEpochs(r.Log().Epochs()),
	})
	deletable := s.takeAnswer(r, u, answer)
	if deletable > v.LocalStart {
		r.DeleteConfirmed(v, deletable) // It does nothing after a new leader epoch or a truncation since v.
	}
}

// confirm asks the store for a range of offsets, in as many calls as get further.
func (s *Set) confirm(ctx context.Context, req *tieringv1.ConfirmRequest) tieringclient.Confirmation {
	for {
		call, cancel := context.WithTimeout(ctx, tierProbeTimeout)
		answer := s.o.Tiering.Confirm(call, req)
		cancel()
		if answer.Presence != tieringclient.Unknown || answer.Offset <= req.GetFromOffset() {
			return answer
		}
		req.FromOffset = answer.Offset
	}
}

// takeAnswer records the store's answer for a replica, and returns the offset below which segments may go.
func (s *Set) takeAnswer(r *replica.Replica, u *unconfirmed, answer tieringclient.Confirmation) int64 {
	c := &s.confirmations
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if answer.Presence == tieringclient.Present || answer.Presence == tieringclient.Missing {
		c.answeredAt = now
	}
	if answer.Presence == tieringclient.Missing && answer.Offset != u.missing {
		s.o.Logger.Warn("keeping segments past local retention, because the store lacks their records",
			"partition", r.String(), "offset", answer.Offset, "reason", answer.Reason)
	}
	return u.take(answer, r.View().LocalStart, now)
}

// freeUnconfirmed deletes uploaded segments without the store's confirmation, if the store gives no answer and the disk or the tenant is
// so short of room that waiting would soon stop producers. It runs as a task of its own, because the calls may all hang.
func (s *Set) freeUnconfirmed() {
	for r, u := range s.confirmations.unanswered(s.hosts) {
		d := r.Dir()
		nearlyFull := d.Volume().IsNearlyFull()
		if !nearlyFull && !s.o.Usage.Of(tenant.PrefixOf(r.Topic())).IsHalfFull(tenant.LocalBytes) {
			continue
		}
		v := r.View()
		end := u.withoutProof()
		if s.ctx.Err() != nil || end <= v.LocalStart || r.Disk().Hung {
			continue
		}
		s.await(d, r.DeleteConfirmed(v, end))
		if start := r.View().LocalStart; start > v.LocalStart {
			s.o.Logger.Warn("deleted uploaded segments that the store has not confirmed, because their disk or tenant is short of room",
				"partition", r.String(), "from", v.LocalStart, "to", start, "answer", u.doubt)
		}
		if nearlyFull {
			onDisk(d, d.Volume().RemoveNow)
		}
	}
}

// unanswered returns the replicas that wait in vain, and forgets those that no longer wait.
func (c *confirmations) unanswered(hosted func(*replica.Replica) bool) map[*replica.Replica]unconfirmed {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := map[*replica.Replica]unconfirmed{}
	now := time.Now()
	for r, u := range c.waiting {
		u.forgetOutdated(r.View().LocalStart, now)
		switch {
		case !hosted(r), !r.Tiered(), u.isSettled():
			delete(c.waiting, r)
		case u.waitsInVain(c.answeredAt, now):
			out[r] = *u
		}
	}
	return out
}

// UnconfirmedReplicas describes the replicas that have kept segments for a while, because the store does not confirm them.
func (s *Set) UnconfirmedReplicas() (waits []report.TierWait) {
	c := &s.confirmations
	c.mu.Lock()
	defer c.mu.Unlock()
	for r, u := range c.waiting {
		start := r.View().LocalStart
		waited := u.stuckFor(time.Now())
		if u.dueEnd > start && waited >= unconfirmedAfter && !u.awaitsRest() {
			waits = append(waits, report.TierWait{
				TopicPartition: report.TopicPartition(r.Name()), Node: s.o.ID,
				Offsets: report.OffsetRange{Start: start, End: u.dueEnd}, Seconds: waited.Seconds(), Reason: u.reason,
			})
		}
	}
	return waits
}
