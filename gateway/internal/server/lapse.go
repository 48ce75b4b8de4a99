package server

import (
	"errors"
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
)

// A client that gives up on a request closes the connection and sends the request again on another. Executing the first copy as
// well would duplicate records or move a committed offset back. So requests that had to wait lapse with their connection, while
// those that were simply sent just before a close are executed.
//
// Produce requests with acks=0 are never sent again, and back pressure is their only flow control. They lapse only when a quota
// has held them for inbound.LapseAfter.

var errClientGone = errors.New("the client closed the connection while its requests were waiting")

// awaitRequest waits for the header of the next request, and notes since when that request may have been waiting.
func (c *conn) awaitRequest() (head, error) {
	asked := c.s.since()
	var blocked time.Duration
	if c.holding.Swap(false) {
		blocked = asked - time.Duration(c.heldSince.Load())
	}
	next, err := c.reader.peek(c.clientID)
	if err != nil {
		return next, err
	}
	// It may have arrived while the request before blocked the reader, unless the reader has been idle since.
	now := c.s.since()
	c.heldSince.Store(int64(now - max(0, blocked-(now-asked))))
	c.unacknowledged.Store(next.unacknowledged)
	c.holding.Store(true)
	return next, nil
}

func (c *conn) heldLong(now time.Duration) bool {
	return c.holding.Load() && now-time.Duration(c.heldSince.Load()) >= inbound.LapseAfter
}

// clientGone reports whether either side has closed the connection, even if requests are still unread.
//
// While the gateway is not reading a connection, it cannot see the client's close in the stream, so it asks the kernel for the socket's
// state. That works only on Linux, and only once the client's close has arrived behind its unread bytes.
func (c *conn) clientGone() bool {
	return c.ctx.Err() != nil || c.client.Expelled() || peerHasClosed(c.client.Socket)
}

// lapsed reports whether the request that was just read must be dropped.
func (c *conn) lapsed() bool {
	if c.lapsedInPause(c.s.pauses.length()) || c.ctx.Err() != nil { // In this order: the sweep closes before it resets.
		return true
	}
	return !c.unacknowledged.Load() && (c.leftThrottled || c.heldLong(c.s.since()) && c.clientGone())
}

// closeAbandoned closes the connections whose clients have left during a long wait, which their readers cannot notice.
func (s *Server) closeAbandoned(now time.Duration) {
	for _, c := range s.connections() {
		unacknowledged := c.unacknowledged.Load()
		if !c.heldLong(now) || unacknowledged && !c.muted.Load() || !c.clientGone() {
			continue
		}
		if unacknowledged {
			s.deps.Logger.Warn("a producer with acks=0 has disconnected while over its quota; requests that were still waiting are dropped",
				"client", c.client.Address, "principal", c.info.Principal)
		}
		c.close()
	}
}
