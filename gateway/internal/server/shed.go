package server

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/extensions/report"
)

// This file moves clients off a gateway before it stops, and onto new gateways at an operator's request. Kafka's protocol has no way to
// send a client elsewhere, except to close its connection. So the closes are spread over a period, while the gateway still serves. To
// retire a connection is to close it at a moment that its application does not notice (retire.go). A connection is movable if another
// gateway can serve its client.

const (
	// refreshLimit is a little more than the 5 s that franz-go leaves between metadata refreshes. That long after a gateway has
	// unregistered, each client either knows it already or can ask at once. A load balancer needs about as long to notice.
	refreshLimit = 5250 * time.Millisecond
	// refreshTime is how long disconnected clients get to come back for metadata, since they may know no other gateway.
	refreshTime = 1500 * time.Millisecond
	// handOverPoll is how often HandOver checks whether there is still a reason to wait.
	handOverPoll = 50 * time.Millisecond
	// timePerClose lets a gateway with few connections stop sooner. A client has reconnected long before it has passed.
	timePerClose = time.Second
)

// handOverTimes are the longest that the steps of HandOver take: clients learn of the stop (notice), their connections are closed (closes),
// they come back for metadata (refresh), and the connections that they have opened meanwhile are closed (lastCloses).
type handOverTimes struct{ notice, closes, refresh, lastCloses time.Duration }

// planHandOver divides two thirds of a stop's time. The rest is for the requests in flight.
func planHandOver(limit time.Duration) handOverTimes {
	const parts = 120
	return handOverTimes{
		notice:     min(refreshLimit, limit/parts*21),
		closes:     min(report.SpreadTime, limit/parts*33),
		refresh:    min(refreshTime, limit/parts*6),
		lastCloses: min(report.SpreadTime, limit/parts*20),
	}
}

// HandOver moves the clients of a gateway that has announced its stop to the others, without stalling them and within the time that
// ctx has left. It returns as soon as no client has another gateway to go to.
//
// It serves for refreshLimit more, and then begins to close connections. That takes up to 15 seconds, or 20 if clients come back, as they do
// without a load balancer.
func (s *Server) HandOver(ctx context.Context) {
	if !s.HasClientsToMove() {
		return
	}
	limit := time.Duration(math.MaxInt64)
	if deadline, ok := ctx.Deadline(); ok {
		limit = time.Until(deadline)
	}
	times := planHandOver(limit)
	s.deps.Logger.Info("moving clients to other gateways before shutdown", "delay", times.notice+times.closes+times.refresh)
	if !serveWhile(ctx, times.notice, s.HasClientsToMove) {
		return
	}
	moved, period := s.retireMovable(times.closes)
	if !serveWhile(ctx, period+times.refresh, func() bool { return len(s.movable(moved...)) > 0 }) {
		return
	}
	// A load balancer that has not noticed the stop has sent clients back here. Their connections must not end together either.
	s.deps.Listeners.StopAccepting()
	_, period = s.retireMovable(times.lastCloses)
	serveWhile(ctx, period, s.HasClientsToMove)
}

// retireMovable returns the connections that it is going to retire, and within what time.
func (s *Server) retireMovable(limit time.Duration) ([]*conn, time.Duration) {
	conns := s.movable(s.connections()...)
	period := min(limit, time.Duration(len(conns))*timePerClose)
	s.closeInTurn(conns, period, (*conn).retire)
	return conns, period
}

// serveWhile waits for some time, and reports whether a condition has held throughout.
func serveWhile(ctx context.Context, d time.Duration, needed func() bool) bool {
	for begin := time.Now(); time.Since(begin) < d; {
		if lifecycle.Sleep(ctx, handOverPoll) != nil || !needed() {
			return false
		}
	}
	return true
}

// Spread has the clients that other gateways can serve reconnect within report.SpreadTime, which takes some of them to gateways that have
// joined since they connected. It returns the number of connections.
func (s *Server) Spread() int {
	conns := s.movable(s.connections()...)
	s.closeInTurn(conns, report.SpreadTime, func(c *conn) { c.retireWithin(agePatience) })
	return len(conns)
}

// shed keeps serving for delay, and drains the current connections in the middle half of it. A disconnect is the only way to make a
// client refresh its metadata, which it must do while the address that it knows still works.
func (s *Server) shed(ctx context.Context, delay time.Duration) {
	if lifecycle.Sleep(ctx, delay/4) == nil {
		s.closeInTurn(s.connections(), delay/2, (*conn).retire)
		_ = lifecycle.Sleep(ctx, delay-delay/4) // Stop reports an expired context.
	}
}

// closeInTurn has each connection ended at a moment of its own within a period.
func (s *Server) closeInTurn(conns []*conn, period time.Duration, end func(*conn)) {
	for c, after := range turns(conns, period) {
		timer := time.AfterFunc(after, func() { end(c) })
		context.AfterFunc(s.ctx, func() { timer.Stop() })
	}
}

// turns keeps the closes of each client far apart: librdkafka takes the cluster for down if all its connections end together, and its
// transactions then hang. With random moments, some of many clients would be that unlucky. This helps only a client that reconnects
// between two closes, which an idle one does not (exposed.go).
//
// It sorts a client's connections next to each other. Multiples of the golden ratio then divide the period about evenly among any
// number of neighbours.
func turns(conns []*conn, period time.Duration) map[*conn]time.Duration {
	// A copy, because an identity may change during the sort.
	owners := make(map[*conn]report.Identity, len(conns))
	for _, c := range conns {
		owners[c] = *cmp.Or(c.meter.identity.Load(), &report.Identity{})
	}
	sorted := slices.SortedFunc(slices.Values(conns), func(a, b *conn) int {
		x := owners[a]
		y := owners[b]
		return cmp.Or(cmp.Compare(x.Host, y.Host), cmp.Compare(x.Principal, y.Principal), cmp.Compare(x.ClientID, y.ClientID),
			cmp.Compare(a.opened, b.opened))
	})
	moments := make(map[*conn]time.Duration, len(conns))
	for i, c := range sorted {
		_, part := math.Modf(float64(i) * math.Phi)
		moments[c] = time.Duration(part * float64(period))
	}
	return moments
}

func (s *Server) connections() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}
