package server

import (
	"context"
	"time"
)

// evictionGrace is how long a withdrawn gateway waits for a connection's requests, which may hang on a broken link.
const evictionGrace = 2 * time.Second

// Withdraw starts or stops sending clients away. Meanwhile a new connection gets one answer, so that a client that knows only this
// gateway can learn of the others, and a client behind a load balancer tries its luck again.
func (s *Server) Withdraw(on bool) {
	if s.withdrawn.Swap(on) || !on {
		return
	}
	for _, c := range s.connections() {
		c.evict()
	}
}

// evict retires a connection, and aborts it after a grace. The console keeps its connections, so that it can show what is wrong.
func (c *conn) evict() {
	if c.info.Local {
		return
	}
	c.retire()
	timer := time.AfterFunc(evictionGrace, func() {
		resetOnClose(c.client.Socket)
		c.close()
	})
	context.AfterFunc(c.ctx, func() { timer.Stop() })
}
