package server

import (
	"context"
	"time"
)

const (
	// evictionGrace is how long a withdrawn gateway waits for the requests that it has, which may hang on a broken link. A gateway
	// that is cut off has been fenced by then, so the others no longer send clients back to it. A new connection gets half as long.
	evictionGrace = 2 * time.Second
	// abortDelay is the time to send the errors with which requests end after the grace.
	abortDelay = 250 * time.Millisecond
)

// Withdraw starts or stops sending away the clients that another gateway can take. It is called again and again, because those
// change. Meanwhile a new connection gets one answer, so that a client that knows only this gateway can learn of the others, and a client
// behind a load balancer tries its luck again. A gateway withdraws when it wants no clients, as when it is cut off from the cluster.
// The console keeps its connections, so that it can show what is wrong.
func (s *Server) Withdraw(on bool) {
	s.withdrawn.Store(on)
	if !on {
		return
	}
	for _, c := range s.movable(s.connections()...) {
		c.evict(evictionGrace)
	}
}

// evict drains a connection. After grace, its requests that wait for a coordinator fail, which makes clients look for it again.
// The reset of a connection that stays open comes after evictionGrace and abortDelay, whatever grace is.
func (c *conn) evict(grace time.Duration) {
	if c.evicted.Swap(true) {
		return
	}
	c.sentAway.Store(true)
	c.retire()
	time.AfterFunc(grace, c.endGrace)
	timer := time.AfterFunc(evictionGrace+abortDelay, func() {
		resetOnClose(c.client.Socket)
		c.close()
	})
	context.AfterFunc(c.ctx, func() { timer.Stop() })
}
