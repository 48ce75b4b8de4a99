package server

import (
	"errors"
	"net"
	"os"
	"runtime"
	"time"

	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/gateway/internal/wire"
)

// A connection's requests may end in any order, but Kafka's protocol wants the responses in the order of the requests. So each request, an
// exchange, keeps its place in the connection's queue. Whoever ends the one at the head becomes the writer, and sends all responses that
// are ready behind it in one write.

const (
	// maxResponses limits the responses that are written together.
	maxResponses = 128
	// gatherFrom is how many other requests must be running for a response to yield to them.
	gatherFrom = 2
)

// seal finishes and charges the responses of requests that have ended.
func (c *conn) seal(xs []*exchange) {
	now := c.s.deps.Now()
	var bytes, movedBytes int64
	var allWorked time.Duration
	for _, x := range xs {
		x.ended = now
		worked := x.worked()
		x.api.ChargeResponse(&x.req, x.message, worked, now)
		allWorked += worked
		movedBytes += int64(x.req.SizeBytes)
		if x.message != nil {
			movedBytes += int64(x.message.Len())
			x.message.Seal()
			c.info.Memory.AddEncoded(int64(len(x.message.B)))
			if n := x.message.MemoryBytes(); !x.batch.records.Settle(n) {
				bytes += n
			}
		}
	}
	c.info.Memory.AddUnsent(bytes)
	c.cpu.Charge(allWorked, movedBytes)
}

// end marks requests as done, which publishes the responses stored in them.
func (c *conn) end(xs []*exchange) {
	c.mu.Lock()
	for _, x := range xs {
		x.done = true
	}
	c.running -= len(xs)
	// Only the head of the queue may be sent, and only by one goroutine. If another one is writing, it finds these responses when it
	// looks again, under this mutex.
	mustWrite := !c.writing && c.queue[c.head].done
	if mustWrite {
		c.writing = true
	}
	// A produce request ends on a goroutine of its storage node, which must not wait for the client.
	mayBlock := c.order != handler.Produces
	othersEndSoon := c.running >= gatherFrom
	c.changed.Broadcast()
	c.mu.Unlock()
	if !mustWrite {
		return
	}
	switch {
	case mayBlock:
		c.flush()
	case othersEndSoon:
		c.s.workers.Go(c.gatherAndFlush)
	default:
		c.s.workers.Go(c.flush)
	}
}

// gatherAndFlush lets the requests that are about to finish share the write. An idle process does not wait.
func (c *conn) gatherAndFlush() {
	runtime.Gosched()
	c.flush()
}

// flush sends all responses that are due, until there are none. One goroutine at a time does this.
func (c *conn) flush() {
	xs := make([]*exchange, 0, 32)
	for {
		xs = c.takeDone(xs[:0])
		if len(xs) == 0 {
			return
		}
		c.send(xs)
	}
}

// takeDone dequeues the responses that are next in order; if there are none, the caller stops being the writer.
func (c *conn) takeDone(xs []*exchange) []*exchange {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.head < len(c.queue) && c.queue[c.head].done && len(xs) < maxResponses {
		xs = append(xs, c.queue[c.head])
		c.queue[c.head] = nil
		c.head++
	}
	if c.head == len(c.queue) {
		c.queue = c.queue[:0]
		c.head = 0
	}
	if len(xs) == 0 {
		c.writing = false
	}
	c.changed.Broadcast()
	return xs
}

// send writes responses, the last of which may be an error that closes the connection.
func (c *conn) send(xs []*exchange) {
	var failed error
	for _, x := range xs {
		if failed == nil && x.err != nil {
			failed = x.err
		}
		if failed == nil && x.message != nil {
			c.out.add(x.message)
			failed = x.req.CloseReason
		}
	}
	c.lastAnswered.Store(xs[len(xs)-1].req.Number)
	c.sending.begin()
	err := c.out.flush()
	c.sending.end()
	c.noteSent(xs)
	if err != nil || failed != nil {
		c.logFailure(failed, err)
		c.close()
	}
}

// noteSent counts and releases requests whose responses have been written.
func (c *conn) noteSent(xs []*exchange) {
	now := c.s.deps.Now()
	var bytes int64
	for _, x := range xs {
		settled := x.batch.records.Settle(0)
		if x.message != nil {
			if !settled {
				bytes += x.message.MemoryBytes()
			}
			c.info.Memory.AddEncoded(-int64(len(x.message.B)))
			if !x.req.Faultless {
				c.s.metrics.api(x.req.Key).countErrors(x)
			}
			x.message.Release()
		}
		if x.req.Trace != nil {
			c.finishTrace(x, now)
		}
	}
	c.info.Memory.AddUnsent(-bytes)
	c.s.metrics.inFlight.Add(-int64(len(xs)))
	for len(xs) > 0 {
		x := xs[0]
		n := 1
		for n < len(xs) && x.timedAlike(xs[n]) {
			n++
		}
		c.meter.Answered(x.latency(now), int64(n))
		c.s.metrics.api(x.req.Key).observe(x, now, int64(n))
		xs = xs[n:]
	}
}

func (c *conn) logFailure(failed, write error) {
	switch {
	case failed != nil && !errors.Is(failed, wire.ErrMalformed):
		c.s.deps.Logger.Info("closing a connection after a failed request", "client", c.client.Address, "reason", failed)
	case write != nil && !errors.Is(write, net.ErrClosed) && !errors.Is(write, os.ErrDeadlineExceeded):
		c.s.deps.Logger.Debug("cannot send a response", "client", c.client.Address, "error", write)
	}
}
