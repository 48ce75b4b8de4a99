package replicaset

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// ReadyNotices returns the offsets of the notices whose leaders on this node can be replaced without a loss.
func (s *Set) ReadyNotices() (offsets []int64) {
	for k, notice := range metadata.Notices(s.Newest()) {
		if r := s.Lookup(k); r != nil && r.ReadyNotice() == notice.Offset {
			offsets = append(offsets, notice.Offset)
		}
	}
	return offsets
}

// PrepareToLeave ends the acknowledgements that a leader gives on its own, and waits until the followers have the earlier ones.
// The node knows that it is leaving before the controller does, so it needs no notices.
//
// A shutdown cannot be called off. Followers that take too long therefore leave the ISR, so that the controller elects one that has caught up.
func (s *Set) PrepareToLeave(ctx context.Context) {
	s.env.Leave()
	if s.awaitLeaders(ctx, metadata.HandoverTimeout, (*replica.Replica).WhenCopied) == 0 {
		return
	}
	if late := s.awaitLeaders(ctx, shrinkTimeout, (*replica.Replica).DropLaggingSuccessors); late > 0 {
		s.o.Logger.Warn("followers that lag are still in the ISR at the shutdown; records that were acknowledged with acks=1 may be lost",
			"partitions", late)
	}
}

// shrinkTimeout is how long a shutdown waits for the controller to take followers out of the ISR.
const shrinkTimeout = 2 * time.Second

// awaitLeaders starts a step on each leader, and returns how many have not finished it in time.
func (s *Set) awaitLeaders(ctx context.Context, timeout time.Duration, step func(r *replica.Replica, done func())) (waiting int) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	replicas := s.All()
	finished := make(chan struct{}, len(replicas))
	for _, r := range replicas {
		if r.View().Leads() && !hangs(r.Dir()) {
			step(r, func() { finished <- struct{}{} })
			waiting++
		}
	}
	for ; waiting > 0; waiting-- {
		select {
		case <-finished:
		case <-ctx.Done():
			return waiting
		}
	}
	return 0
}
