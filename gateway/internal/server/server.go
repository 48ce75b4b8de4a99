package server

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/traffic"
	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/quota/quotashare"
)

// sweepInterval is how often connections are checked for idleness and age.
const sweepInterval = time.Second

// idleWorkers is how many goroutines are kept for sending responses and for concurrent fetches.
const idleWorkers = 16

// Server serves clients on its listeners.
type Server struct {
	config  Config
	deps    Deps
	memory  *memory.Budget
	metrics *metrics
	traffic *traffic.Registry
	chunks  chunkPool
	workers *workers.Runner
	began   time.Time

	// ctx is cancelled when the server has stopped.
	ctx      context.Context
	cancel   context.CancelFunc
	sweeping sync.WaitGroup
	serving  sync.WaitGroup
	// withdrawn means that clients are sent away; see Withdraw.
	withdrawn   atomic.Bool
	spreading   spreading
	pauses      pauseWatch
	unsupported unsupportedClients

	mu sync.Mutex
	// conns are the authenticated connections.
	conns    map[*conn]struct{}
	draining bool
	// shares divides the connections among tenants.
	shares   quotashare.Allowance
	shareLog ratelimit.Log
	// reserved counts the connections in each tenant's reserve.
	reserved quotashare.Allowance
}

// New creates a server.
func New(config Config, deps Deps) *Server {
	s := &Server{
		config: config, deps: deps, memory: memory.NewBudget(config.MaxQueuedBytes), began: deps.Now(),
		conns: make(map[*conn]struct{}), traffic: traffic.NewRegistry(deps.Now), workers: workers.New(idleWorkers),
	}
	s.pauses.began = time.Now()
	s.metrics = newMetrics(deps.Handlers.APIs())
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// since is the time since the server was made.
func (s *Server) since() time.Duration { return s.deps.Now().Sub(s.began) }

// Serve begins to accept connections.
func (s *Server) Serve() {
	s.pauses.reset()
	s.deps.Listeners.Serve(func(client *listener.Conn) listener.Handler { return newConn(s, client) })
	s.sweeping.Go(s.sweep)
	if s.config.MaxAge > 0 {
		s.sweeping.Go(s.watchSpread)
	}
	s.sweeping.Go(s.divideCPU)
	s.sweeping.Go(func() { s.deps.Quotas.Run(s.ctx) })
}

// Stop sheds clients for ShutdownDelay, stops accepting, answers the requests already received, and closes each connection. If
// ctx is done first, the rest is aborted.
func (s *Server) Stop(ctx context.Context) error {
	delay := s.config.ShutdownDelay
	if delay > 0 {
		s.deps.Logger.Info("moving clients to other gateways before shutdown", "delay", delay)
		s.shed(ctx, delay)
	}
	s.deps.Listeners.StopAccepting()
	// Let the newest connections send their first request; see retire.
	_ = lifecycle.Sleep(ctx, min(delay/4, time.Second))
	s.mu.Lock()
	s.draining = true
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	var lockWait time.Duration
	if deadline, ok := ctx.Deadline(); ok && delay > 0 {
		lockWait = time.Until(deadline) / 2
	}
	for _, c := range conns {
		c.sendAway(lockWait)
	}
	done := make(chan struct{})
	go func() {
		s.serving.Wait()
		close(done)
	}()
	var err error
	select {
	case <-done:
	case <-ctx.Done():
		err = fmt.Errorf("aborted the remaining connections: %w", ctx.Err())
		for _, c := range conns {
			c.close()
		}
	}
	s.cancel()
	s.sweeping.Wait()
	s.workers.Close()
	s.deps.Listeners.Close()
	return err
}

func (s *Server) remember(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining {
		return false
	}
	if s.config.MaxAge > 0 {
		c.expires = s.since() + s.nextAge()
	}
	s.conns[c] = struct{}{}
	s.serving.Add(1)
	return true
}

// forget is called once for each connection that was closed.
func (s *Server) forget(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
}

// checkInterval is sweepInterval, or less if a timeout is short.
func (s *Server) checkInterval() time.Duration {
	interval := sweepInterval
	for _, d := range []time.Duration{s.config.IdleTimeout, s.config.MaxAge} {
		if d > 0 {
			interval = min(interval, max(d/4, time.Millisecond))
		}
	}
	return interval
}

// sweep closes stalled, abandoned and idle connections, and drains those that are too old.
func (s *Server) sweep() {
	interval := s.checkInterval()
	for lifecycle.Tick(s.ctx, interval) == nil {
		s.closeAfterPause()
		s.traffic.Tick()
		s.deps.TopicUsage.Tick()
		s.deps.Load.Tick(time.Now())
		s.closeStalled(s.since())
		s.closeAbandoned(s.since())
		s.sendToPools()
		idle, old := s.overdue(s.since())
		for _, c := range idle {
			s.deps.Logger.Debug("closing an idle connection", "client", c.client.Address, "listener", c.client.Listener)
			c.close()
		}
		for _, c := range old {
			// A client whose connections all closed in the same instant would take the cluster for down.
			time.AfterFunc(rand.N(interval), c.retireForAge)
		}
	}
}

// overdue returns the connections that are idle or too old.
func (s *Server) overdue(now time.Duration) (idle, old []*conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		switch {
		case s.config.IdleTimeout > 0 && c.idleFor(now) > s.config.IdleTimeout:
			idle = append(idle, c)
		case c.expires > 0 && now > c.expires:
			c.expires = 0
			old = append(old, c)
		}
	}
	return idle, old
}
