package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
)

// Group is several services that live and die together. It is a Service itself: Start starts them in the order in which
// they were added, Stop stops them in reverse, and the failure of one is the failure of the group.
type Group struct {
	logger  *slog.Logger
	members []member
	// started is how many of the members run; they are always the first ones.
	started int
	// queued is how many members wait for an earlier one to start; they are always the last ones.
	queued atomic.Int32
	failed chan error
	// stopping is closed when Stop begins, which ends the watchers.
	stopping chan struct{}
}

type member struct {
	name    string
	service Service
}

// NewGroup creates an empty group.
func NewGroup(logger *slog.Logger) *Group {
	return &Group{logger: logger, failed: make(chan error, 1), stopping: make(chan struct{})}
}

// Add puts a service behind those that are there. It is called before Start only.
func (g *Group) Add(name string, s Service) {
	g.members = append(g.members, member{name: name, service: s})
}

// Start starts the members in order. If one cannot start, or a started one fails meanwhile, it stops those that run.
func (g *Group) Start(ctx context.Context) error {
	ctx, abort := context.WithCancel(ctx)
	defer abort()
	for _, m := range g.members {
		g.queued.Store(int32(len(g.members) - g.started - 1))
		begin := time.Now()
		if err := bounded(ctx, m.service.Start); err != nil {
			select {
			case err = <-g.failed:
			default:
				err = fmt.Errorf("start %s: %w", m.name, err)
			}
			return errors.Join(err, Abort(ctx, g.Stop))
		}
		g.started++
		g.logger.Debug("started", "service", m.name, "took", time.Since(begin))
		if failed := m.service.Failed(); failed != nil {
			go g.watch(m.name, failed, abort)
		}
	}
	return nil
}

// watch passes the first failure on.
func (g *Group) watch(name string, failed <-chan error, abortStart func()) {
	select {
	case err := <-failed:
		defer abortStart()
		select {
		case g.failed <- fmt.Errorf("%s failed: %w", name, err):
		default: // Another one failed first; one failure is enough to end the group.
			g.logger.Error("service failed", "service", name, "error", err)
		}
	case <-g.stopping:
	}
}

// Stop stops the running members in reverse order, and continues after errors.
func (g *Group) Stop(ctx context.Context) error {
	close(g.stopping)
	var errs []error
	for ; g.started > 0; g.started-- {
		m := g.members[g.started-1]
		begin := time.Now()
		if err := bounded(ctx, m.service.Stop); err != nil {
			errs = append(errs, fmt.Errorf("stop %s: %w", m.name, err))
		}
		g.logger.Debug("stopped", "service", m.name, "took", time.Since(begin))
	}
	return errors.Join(errs...)
}

// Failed returns the first failure of a member.
func (g *Group) Failed() <-chan error { return g.failed }

// Ready is nil while every member is ready; otherwise it says which ones are not, and why.
func (g *Group) Ready() error {
	var errs []error
	reached := len(g.members) - int(g.queued.Load())
	for _, m := range g.members[:reached] {
		if err := m.service.Ready(); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", m.name, err))
		}
	}
	if errs == nil && reached < len(g.members) {
		return fmt.Errorf("%s: starting", g.members[reached-1].name)
	}
	return errors.Join(errs...)
}
