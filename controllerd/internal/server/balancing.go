package server

import (
	"cmp"
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/balancer"
	"chancery.example/chancery.git/controllerd/internal/controller"
	"chancery.example/chancery.git/controllerd/internal/rules"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

const (
	// Between rounds there is a pause of at least minRoundGap, and of restFactor times what the planning took.
	minRoundGap = 100 * time.Millisecond
	restFactor  = 4
	// statusLife is how long a report is reused while the metadata is the same.
	statusLife = time.Second
)

// Balancing runs the balancer beside the event loop of the active controller.
type Balancing struct {
	// turn is held while core, term and cached are in use. Unlike a mutex, it can be waited for with a context.
	turn   chan struct{}
	core   *balancer.Balancer
	term   time.Time
	cached cachedStatus
	// asked wakes the rounds after an operator's change.
	asked chan struct{}

	// mu guards the reports, so that a node never waits for a round.
	mu      sync.Mutex
	reports map[int32]loadReport

	// Last is the outcome of the last round of this term, or nil.
	Last atomic.Pointer[RoundOutcome]
	// Started counts the moves by goal.
	Started   map[balance.Goal]*atomic.Int64
	Cancelled atomic.Int64
}

// RoundOutcome is what the metrics show of a round. Its report has no list of planned moves.
type RoundOutcome struct {
	balance.Status
	Took time.Duration
}

type loadReport struct {
	at   time.Time
	load *controllerv1.ReportLoadRequest
}

type cachedStatus struct {
	status balance.Status
	image  *metadata.Image
	until  time.Time
}

// NewBalancing creates the state for Server.Balancing.
func NewBalancing() *Balancing {
	b := &Balancing{turn: make(chan struct{}, 1), asked: make(chan struct{}, 1), reports: map[int32]loadReport{}, Started: map[balance.Goal]*atomic.Int64{}}
	for _, goal := range balance.Goals() {
		b.Started[goal] = new(atomic.Int64)
	}
	return b
}

// withBalancer calls use with this term's balancer, which has the latest reports, and with the durable image.
func (s *Server) withBalancer(ctx context.Context, use func(*balancer.Balancer, *metadata.Image) error) (err error) {
	b := s.Balancing
	select {
	case b.turn <- struct{}{}:
	case <-ctx.Done():
		return errcode.RequestTimedOut.Wrap(ctx.Err())
	}
	defer func() {
		// As for a decision, a fault here must not end the controller.
		if fault := recover(); fault != nil {
			s.Controller.Metrics.FailedOperations.Add(1)
			s.Controller.Logger.Error("the balancer panicked", "fault", fault, "stack", string(debug.Stack()))
			b.core = nil
			err = errcode.UnknownServerError.Wrap(fmt.Errorf("the balancer panicked: %v", fault))
		}
		<-b.turn
	}()
	term, active := s.Controller.ActiveSince()
	if !active {
		b.core = nil
		b.cached = cachedStatus{}
		b.Last.Store(nil)
		return errcode.NotController.Err()
	}
	if b.core == nil || !term.Equal(b.term) {
		b.core = balancer.New(s.Controller.Control.Node)
		b.term = term
	}
	b.mu.Lock()
	reports := b.reports
	b.reports = map[int32]loadReport{}
	b.mu.Unlock()
	for _, r := range reports {
		b.core.Report(r.at, r.load)
	}
	return use(b.core, s.Feed.Image())
}

// RunBalancer runs rounds while this controller is the active one, until the context is done.
func (s *Server) RunBalancer(ctx context.Context) {
	for ctx.Err() == nil {
		seen := s.Feed.Image()
		took := time.Duration(0)
		again := false
		err := s.withBalancer(ctx, func(core *balancer.Balancer, image *metadata.Image) (err error) {
			seen = image
			took, again, err = s.balanceOnce(ctx, core, image)
			return err
		})
		interval := balancer.SettingsOf(s.Controller.Control.Node, seen).Interval
		if code := errcode.Of(err); code == errcode.NotController {
			interval = min(interval, time.Second)
			seen = nil
		} else if err != nil && ctx.Err() == nil {
			s.Controller.Logger.Warn("a round of the balancer failed", "error", err)
		}
		if again {
			interval = 0
		}
		s.awaitRound(ctx, seen, interval, max(minRoundGap, restFactor*took))
	}
}

// balanceOnce runs one round; again reports whether the next one may find more to do at once.
func (s *Server) balanceOnce(ctx context.Context, core *balancer.Balancer, image *metadata.Image) (took time.Duration, again bool, _ error) {
	b := s.Balancing
	begin := s.Controller.Clock.Now()
	round, status := core.Round(begin, image)
	took = time.Since(begin)
	status.Moves = nil
	b.Last.Store(&RoundOutcome{status, took})
	done, err := call[rules.Balanced](ctx, s, func(m *rules.Manager) (rules.Decision, error) { return m.ApplyBalancing(round), nil })
	if err != nil {
		return took, false, err
	}
	core.Applied(s.Controller.Clock.Now(), image, done)
	for _, step := range done.Started {
		b.Started[step.Goal].Add(1)
	}
	b.Cancelled.Add(int64(len(done.Cancelled)))
	return took, len(done.Started)+len(done.Cancelled) > 0, nil
}

// awaitRound waits until the next round is due. It always waits for gap. After that it returns when the interval has passed, when an
// operator has asked for a change, or when the metadata has changed since seen in a way that concerns the balancer. It compares images at
// most once in minRoundGap, and not at all if seen is nil.
func (s *Server) awaitRound(ctx context.Context, seen *metadata.Image, interval, gap time.Duration) {
	regular := time.NewTimer(interval)
	rest := time.NewTimer(gap)
	defer regular.Stop()
	defer rest.Stop()
	for {
		select {
		case <-rest.C:
		case <-ctx.Done():
			return
		}
		var changed <-chan struct{}
		if state := s.Feed.State(); seen != nil {
			changed = state.Changed
			if state.Image != seen && balancer.IsDue(seen, state.Image) {
				return
			}
		}
		select {
		case <-changed:
			rest.Reset(minRoundGap)
			continue
		case <-regular.C:
		case <-s.Balancing.asked:
		case <-ctx.Done():
		}
		return
	}
}

// ReportLoad keeps a node's report for the next round.
func (s *Server) ReportLoad(ctx context.Context, req *controllerv1.ReportLoadRequest) (*controllerv1.ReportLoadResponse, error) {
	if !s.Controller.IsActive() {
		if err := s.mustBeActive(ctx); err != nil {
			return nil, err
		}
	}
	image := s.Feed.Image()
	if image.Broker(req.GetNodeId()) == nil {
		return nil, errcode.BrokerIdNotRegistered.Errorf("Broker ID %d is not currently registered", req.GetNodeId())
	}
	s.Balancing.mu.Lock()
	defer s.Balancing.mu.Unlock()
	s.Balancing.reports[req.GetNodeId()] = loadReport{s.Controller.Clock.Now(), req}
	return &controllerv1.ReportLoadResponse{IntervalMs: balancer.SettingsOf(s.Controller.Control.Node, image).Interval.Milliseconds()}, nil
}

// isGatewaysOwn reports whether a gateway sends a request on its own account, having checked the client's rights. A request that is
// passed on for a client always has a principal.
func isGatewaysOwn(e *commonv1.Envelope) bool { return e.GetTrusted() && e.GetPrincipal() == "" }

// changeBalancer stores a balance.Change, unless the planner finds that it cannot succeed.
func (s *Server) changeBalancer(ctx context.Context, e *commonv1.Envelope, req *kmsg.IncrementalAlterConfigsRequest) (*commonv1.EnvelopeReply, error) {
	if err := s.mustBeActive(ctx); err != nil {
		return nil, err
	}
	change, err := balance.ParseChange(req)
	if err != nil {
		return reply(e, api.ErrorResponse(req, err), 0)
	}
	var answer controller.Answer
	err = s.withBalancer(ctx, func(core *balancer.Balancer, image *metadata.Image) (err error) {
		if refusal := core.Admit(s.Controller.Clock.Now(), image, &change); refusal != nil {
			answer.Reply = api.ErrorResponse(req, refusal)
			return nil
		}
		answer, err = s.Controller.Do(ctx, 0, func(m *rules.Manager) (rules.Decision, error) {
			d, err := m.ChangeBalancer(&change)
			d.Reply = api.ErrorResponse(req, err)
			if req.ValidateOnly {
				d.Records = nil
			} else if len(d.Records) > 0 {
				s.Controller.Logger.Info("storing a request to the balancer", "change", fmt.Sprintf("%.1000s", *req.Resources[0].Configs[0].Value))
			}
			return d, nil
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	lifecycle.Wake(s.Balancing.asked)
	return reply(e, answer.Reply, answer.Offset)
}

// balancerReport answers the question for the balancer's report.
func (s *Server) balancerReport(ctx context.Context, e *commonv1.Envelope, req *kmsg.DescribeClusterRequest, asked report.BalancerQuery) (*commonv1.EnvelopeReply, error) {
	var status balance.Status
	var invalid error
	if err := s.withBalancer(ctx, func(core *balancer.Balancer, image *metadata.Image) error {
		cached := &s.Balancing.cached
		now := s.Controller.Clock.Now()
		if asked.Preview == nil && cached.image == image && now.Before(cached.until) {
			status = cached.status
		} else {
			status, invalid = core.Status(now, image, asked.Preview)
			if asked.Preview == nil {
				*cached = cachedStatus{status, image, now.Add(statusLife)}
			}
		}
		return nil
	}); err != nil {
		return nil, err
	}
	if invalid == nil && asked.Preview != nil && len(asked.Preview.Replicas)+len(asked.Preview.Demote) > 0 {
		// The planner checks neither the processes' releases nor topic policies, so the rules judge the previewed change too, without
		// storing it. Both also bind the moves that a client plans itself while the balancer is off.
		_, invalid = s.Controller.Do(ctx, 0, func(m *rules.Manager) (rules.Decision, error) {
			_, err := m.ChangeBalancer(&balance.Change{Replicas: asked.Preview.Replicas, Demote: asked.Preview.Demote})
			return rules.Decision{}, err
		})
	}
	if invalid != nil {
		return reply(e, api.ErrorResponse(req, invalid), 0)
	}
	status.Moves = status.Moves[:min(len(status.Moves), cmp.Or(asked.Limit, report.DefaultMoves), report.MaxMoves)]
	return replyWithRow(e, req, status)
}
