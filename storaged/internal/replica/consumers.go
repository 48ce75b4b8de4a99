package replica

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/storaged/internal/partition"
)

// A leader sends a new high watermark with the next records, or when the follower's fetch times out. A follower with consumers asks
// for it at once (storage.FetchPartition.HasConsumers), which costs a round that the other followers are spared.

const (
	// consumerAbsence is how long a consumer counts after its last fetch, so that one that works between two fetches does.
	consumerAbsence = 10 * time.Second
	// catchUpPatience bounds the wait of a follower's first consumers for the high watermark, which another follower may hold back.
	catchUpPatience = 250 * time.Millisecond
)

// consumers is what a follower knows of its consumers.
type consumers struct {
	mu        sync.Mutex
	fetchedAt time.Time
	// announced is what the last position has told the leader.
	announced bool
	catchUp   CatchUp
}

// CatchUp asks a consumer's fetch to wait until the high watermark has reached an offset, or until a deadline. Otherwise a consumer
// that reads to the end would miss records that were acknowledged before it began.
type CatchUp struct {
	HighWatermark int64
	Deadline      time.Time
}

// NoteConsumer records a consumer's fetch, and reports whether it should wait before it reads.
func (r *Replica) NoteConsumer(now time.Time) (CatchUp, bool) {
	if r.View().Role != partition.Following {
		return CatchUp{}, false
	}
	a := &r.consumers
	a.mu.Lock()
	v := r.View()
	// Without uncommitted records, the next thing to come is records, and the position after them tells the leader.
	hurry := !a.announced && v.HighWatermark < v.LogEnd
	a.fetchedAt = now
	if hurry {
		a.announced = true
		a.catchUp = CatchUp{HighWatermark: v.LogEnd, Deadline: now.Add(catchUpPatience)}
	}
	c := a.catchUp
	a.mu.Unlock()
	if hurry {
		r.env.Host.ConsumerArrived(r)
	}
	return c, v.HighWatermark < c.HighWatermark && now.Before(c.Deadline)
}

// AwaitCatchUp does the waiting that NoteConsumer has asked for.
func (r *Replica) AwaitCatchUp(ctx context.Context, c CatchUp) {
	ctx, cancel := context.WithDeadline(ctx, c.Deadline)
	defer cancel()
	w := NewWaiter(1)
	defer w.Close()
	w.Watch(r, ToHighWatermark, c.HighWatermark-1)
	for r.View().HighWatermark < c.HighWatermark && ctx.Err() == nil {
		select {
		case <-w.C:
		case <-ctx.Done():
		}
	}
}

// announceConsumers reports whether the replica has consumers, for a position that is about to be sent.
func (r *Replica) announceConsumers() bool {
	a := &r.consumers
	a.mu.Lock()
	defer a.mu.Unlock()
	a.announced = !a.fetchedAt.IsZero() && r.env.now().Sub(a.fetchedAt) < consumerAbsence || r.waiters.hasConsumers()
	return a.announced
}
