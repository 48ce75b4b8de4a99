package feed

import (
	"context"
	"maps"
	"sync"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
)

const (
	// Beyond manyFollowers, those that were silent for forgottenAfter are dropped.
	manyFollowers  = 1000
	forgottenAfter = 10 * time.Minute
)

// Follower identifies a reader of the log.
type Follower struct {
	Kind controllerv1.ServiceKind
	ID   int32
}

// Ack is a follower's last acknowledgement.
type Ack struct {
	// Epoch is the member's registration epoch.
	Epoch int64
	// Offset is the last one applied.
	Offset int64
	// At is when it arrived, CaughtUp when the follower was last at the end of the log.
	At, CaughtUp time.Time
	// version is incremented by every ack.
	version uint64
}

// Acks tracks the applied offsets of all followers, including those relayed by other controllers.
type Acks struct {
	mu      sync.Mutex
	acks    map[Follower]Ack
	version uint64
	changed chan struct{}
}

// NewAcks creates an empty one.
func NewAcks() *Acks {
	return &Acks{acks: map[Follower]Ack{}, changed: make(chan struct{})}
}

// Note records an acknowledgement; end is the last durable offset.
func (a *Acks) Note(who Follower, epoch, offset, end int64, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.acks[who]
	if epoch < before.Epoch {
		return
	}
	// A follower that lost its state restarts at a lower offset.
	next := Ack{Epoch: epoch, Offset: offset, At: now, CaughtUp: before.CaughtUp}
	if offset >= end {
		next.CaughtUp = now
	}
	a.version++
	next.version = a.version
	a.acks[who] = next
	if len(a.acks) > manyFollowers {
		maps.DeleteFunc(a.acks, func(_ Follower, ack Ack) bool { return now.Sub(ack.At) > forgottenAfter })
	}
	close(a.changed)
	a.changed = make(chan struct{})
}

// Get returns a follower's last acknowledgement, and a channel that the next one of any follower closes.
func (a *Acks) Get(who Follower) (Ack, <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.acks[who], a.changed
}

// All returns every follower's last acknowledgement.
func (a *Acks) All() map[Follower]Ack {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.acks)
}

// Since returns the acknowledgements after a version, the version that includes them, and what is closed when there are more.
func (a *Acks) Since(version uint64) ([]*controllerv1.FollowerAck, uint64, <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var updates []*controllerv1.FollowerAck
	for who, ack := range a.acks {
		if ack.version > version {
			updates = append(updates, &controllerv1.FollowerAck{Kind: who.Kind, Id: who.ID, MemberEpoch: ack.Epoch, AppliedOffset: ack.Offset})
		}
	}
	return updates, a.version, a.changed
}

// Await waits for a condition, rechecking it on each acknowledgement and when the channel from more is closed.
func (a *Acks) Await(ctx context.Context, more func() <-chan struct{}, holds func() bool) error {
	for {
		a.mu.Lock()
		changed := a.changed
		a.mu.Unlock()
		also := more()
		if holds() {
			return nil
		}
		select {
		case <-changed:
		case <-also:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
