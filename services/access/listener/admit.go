package listener

import (
	"fmt"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
)

const (
	// recheckInterval is how soon a waiting acceptor notices a raised limit.
	recheckInterval = 100 * time.Millisecond
	// maxDelayedCloses bounds the file descriptors of connections that are over their address's rate.
	maxDelayedCloses = 256
)

// awaitRoom blocks the accept loop for the limits of the process and the listener. It returns false after StopAccepting.
func (s *Server) awaitRoom(c *Conn) bool {
	t := s.connections
	l := s.currentLimits()
	now := s.deps.Now()
	delay := max(t.take(now, rateKey{}, l.process.perSecond, t.burst), t.take(now, rateKey{listener: c.Listener}, l.listeners[c.Listener].perSecond, t.burst))
	if delay > 0 {
		c.listener.stats.Delayed.Add(1)
		c.logRefusal("connection delayed", "max.connection.creation.rate is reached")
		if lifecycle.Sleep(s.ctx, min(delay, t.window)) != nil {
			return false
		}
	}
	room := t.add(c, l)
	if room != nil && s.ctx.Err() == nil {
		c.listener.stats.Delayed.Add(1)
		c.logRefusal("connection delayed", "max.connections is reached")
	}
	for ; room != nil; room = t.add(c, s.currentLimits()) {
		select {
		case <-room:
		case <-time.After(recheckInterval):
		case <-s.ctx.Done():
			return false
		}
	}
	return true
}

// admit applies the limits that depend on the client's address. The caller passes the delay of a refusal to closeAfter.
func (s *Server) admit(c *Conn) (delay time.Duration, ok bool) {
	t := s.connections
	l := s.currentLimits()
	rate := forAddress(l.ratePerIP, c.Address)
	count := forAddress(l.countPerIP, c.Address)
	delay = t.take(s.deps.Now(), rateKey{address: c.Address}, rate, 0)
	switch {
	case delay > 0:
		c.logRefusal("connection refused", fmt.Sprintf("the address is over connection_creation_rate=%d", rate))
	case !t.charge(c, count):
		c.logRefusal("connection refused", fmt.Sprintf("the address has reached max.connections.per.ip=%d", count))
	default:
		return 0, true
	}
	c.listener.stats.Refused.Add(1)
	t.remove(c)
	return min(delay, t.window), false
}

// closeAfter keeps a refused connection open for a moment, which slows down a client that reconnects in a loop.
func (s *Server) closeAfter(c *Conn, delay time.Duration) {
	if s.delayedCloses.Add(1) <= maxDelayedCloses {
		_ = lifecycle.Sleep(s.ctx, delay) // On stop it closes early.
	}
	s.delayedCloses.Add(-1)
	c.Close()
}
