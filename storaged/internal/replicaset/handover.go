package replicaset

import (
	"context"

	"chancery.example/chancery.git/services/lib/metadata"
)

// HeededNotices returns the offsets of the notices whose leaders on this node can be replaced without a loss.
func (s *Set) HeededNotices() (offsets []int64) {
	for k, notice := range metadata.Notices(s.Newest()) {
		if r := s.Lookup(k); r != nil && r.Heeded() == notice.Offset {
			offsets = append(offsets, notice.Offset)
		}
	}
	return offsets
}

// PrepareToLeave ends the acknowledgements that a leader gives on its own, and waits until the followers have the earlier ones.
// The node knows that it is leaving before the controller does, so it needs no notices.
func (s *Set) PrepareToLeave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, metadata.HandoverTimeout)
	defer cancel()
	s.env.Leave()
	replicas := s.All()
	copied, waiting := make(chan struct{}, len(replicas)), 0
	for _, r := range replicas {
		if r.View().Leads() && !hangs(r.Dir()) {
			r.WhenCopied(func() { copied <- struct{}{} })
			waiting++
		}
	}
	for ; waiting > 0; waiting-- {
		select {
		case <-copied:
		case <-ctx.Done():
			s.o.Logger.Warn("followers have not caught up in time for the shutdown; records that were acknowledged with acks=1 may be lost",
				"partitions", waiting)
			return
		}
	}
}
