package server

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/rules"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
)

// electionRecheck bounds the wait for new metadata, of which a controller that has lost its quorum gets none.
const electionRecheck = time.Second

// electPreferred answers a preferred election once the old leaders have handed over, because clients expect the new ones from then on.
func (s *Server) electPreferred(ctx context.Context, e *commonv1.Envelope,
	req *kmsg.ElectLeadersRequest) (*commonv1.EnvelopeReply, error) {
	deadline := time.Now().Add(time.Duration(req.TimeoutMillis) * time.Millisecond)
	var began *kmsg.ElectLeadersResponse
	_, err := s.metered(ctx, e, req, func(m *rules.Manager) (rules.Decision, error) {
		d, _ := m.Handle(req, callerOf(e))
		began, _ = d.Reply.(*kmsg.ElectLeadersResponse)
		return d, nil
	})
	if err != nil {
		return nil, err
	}
	for {
		changed := s.Feed.State().Changed
		waiting := false
		answer, err := s.Controller.Do(ctx, 0, func(m *rules.Manager) (d rules.Decision, _ error) {
			d.Reply, waiting = m.ElectionOutcome(began)
			return d, nil
		})
		if err != nil {
			return nil, err
		}
		if !waiting || !time.Now().Before(deadline) {
			return reply(e, answer.Reply, answer.Offset)
		}
		select {
		case <-changed:
		case <-time.After(min(time.Until(deadline), electionRecheck)):
		case <-ctx.Done():
		}
	}
}
