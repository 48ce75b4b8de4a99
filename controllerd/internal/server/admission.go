package server

import (
	"cmp"
	"context"
	"sync"
	"time"

	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"

	"chancery.example/chancery.git/controllerd/internal/controller"
	"chancery.example/chancery.git/controllerd/internal/rules"
)

// admission lets the requests of clients into the loop's queue one at a time, and the tenants in turn. A heartbeat then waits for two
// of them at most, and a tenant for one of each other tenant, however many connections those have.
type admission struct {
	once  sync.Once
	slots *ratelimit.Slots
}

// admit is Controller.Do for a request in an envelope. That of a client waits for its turn, and is dropped if the client has gone.
func (s *Server) admit(ctx context.Context, e *commonv1.Envelope, maxWait time.Duration, decide decider) (controller.Answer, error) {
	if e.GetListener() == "" {
		return s.Controller.Do(ctx, maxWait, decide)
	}
	s.admission.once.Do(func() { s.admission.slots = ratelimit.NewSlots(1, 1) })
	release, err := s.admission.slots.Acquire(ctx, cmp.Or(string(tenant.PrefixOfPrincipal(e.GetPrincipal())), e.GetPrincipal()))
	if err != nil {
		return controller.Answer{}, errcode.RequestTimedOut.Wrap(err)
	}
	release = sync.OnceFunc(release)
	defer release()
	return s.Controller.Do(ctx, maxWait, func(m *rules.Manager) (rules.Decision, error) {
		release()
		if ctx.Err() != nil {
			return rules.Decision{}, errcode.RequestTimedOut.Wrap(ctx.Err())
		}
		return decide(m)
	})
}
