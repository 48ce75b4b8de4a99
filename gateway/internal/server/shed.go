package server

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"chancery.example/chancery.git/services/lib/lifecycle"
)

const (
	// refreshLimit is a little more than the 5 s that franz-go leaves between metadata refreshes. That long after a gateway has
	// unregistered, each client either knows it already or can ask at once.
	refreshLimit = 5250 * time.Millisecond
	// refreshTime is how long disconnected clients get to come back for metadata, since they may know no other gateway.
	refreshTime = 1500 * time.Millisecond
	// handOverPoll is how often HandOver checks whether there is still a reason to wait.
	handOverPoll = 50 * time.Millisecond
)

// SpreadTime is long enough that a client seldom loses all its connections at once.
const SpreadTime = 10 * time.Second

// HandOver moves the clients of an unregistered gateway to the others without stalling them. It returns early if there are no
// clients, or no other gateway, and does nothing if it would take more than half of the time that ctx has left.
func (s *Server) HandOver(ctx context.Context, hasSuccessor func() bool) {
	needed := func() bool { return len(s.connections()) > 0 && hasSuccessor() }
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 2*(refreshLimit+refreshTime) || !needed() {
		return
	}
	s.deps.Logger.Info("moving clients to other gateways before shutdown", "delay", refreshLimit+refreshTime)
	for begin := time.Now(); time.Since(begin) < refreshLimit; {
		if lifecycle.Sleep(ctx, handOverPoll) != nil || !needed() {
			return
		}
	}
	s.retireAll(refreshTime / 6)
	_ = lifecycle.Sleep(ctx, refreshTime) // Stop reports an expired context.
}

// Spread has all clients reconnect within SpreadTime, which takes some of them to gateways that have joined since they connected.
// It returns the number of connections.
func (s *Server) Spread() int {
	conns := s.connections()
	for _, c := range conns {
		time.AfterFunc(rand.N(SpreadTime), func() { c.retireWithin(agePatience) })
	}
	return len(conns)
}

// shed keeps serving for delay, and drains the current connections in the middle half of it.
func (s *Server) shed(ctx context.Context, delay time.Duration) {
	if lifecycle.Sleep(ctx, delay/4) == nil {
		s.retireAll(delay / 2)
		_ = lifecycle.Sleep(ctx, delay-delay/4) // Stop reports an expired context.
	}
}

// retireAll drains the current connections at random times within a period. A disconnect is the only way to make a client refresh
// its metadata, which it must do while the address that it knows still works.
func (s *Server) retireAll(period time.Duration) {
	for _, c := range s.connections() {
		timer := time.AfterFunc(rand.N(period+1), c.retire)
		context.AfterFunc(s.ctx, func() { timer.Stop() })
	}
}

func (s *Server) connections() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}
