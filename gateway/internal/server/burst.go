package server

import (
	"encoding/binary"
	"net"
	"slices"
	"sync/atomic"

	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/wire"
)

// maxBurst limits the requests of a burst.
const maxBurst = 64

// burst is the produce requests that were read together, often just one. They share a buffer, a memory lease and a call of the
// handler, and are reused together.
type burst struct {
	conn      *conn
	exchanges []*exchange
	requests  []*handler.Request
	lease     memory.Lease
	// unanswered counts down to the release of the lease.
	unanswered atomic.Int32
	// users counts the unsent responses, plus one until the handler has returned.
	users atomic.Int32
	// onAnswers is the answer method, bound once.
	onAnswers func(int, []handler.Answer)
}

// burstLimit is how many requests may be read together now. Quotas apply between two requests, so they rule out more than one.
func (c *conn) burstLimit() int {
	if c.account.Limited() {
		return 1
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return min(maxBurst, c.s.config.MaxInFlight-c.unsent())
}

func (c *conn) newBurst() *burst {
	b, _ := c.s.bursts.Get().(*burst)
	if b == nil {
		b = new(burst)
		b.onAnswers = b.answer
	}
	b.conn = c
	return b
}

// add returns a new, empty exchange of the burst.
func (b *burst) add() *exchange {
	n := len(b.exchanges)
	b.exchanges = slices.Grow(b.exchanges, 1)[:n+1]
	if b.exchanges[n] == nil {
		b.exchanges[n] = new(exchange)
	}
	x := b.exchanges[n]
	x.burst = b
	b.requests = append(b.requests, &x.req)
	return x
}

// runBurst starts a request and those behind it in its frame. They complete even if the client disconnects.
func (c *conn) runBurst(first *exchange) error {
	b := first.burst
	malformed := c.parseRest(first)
	if !c.begin(first.api.Order(&first.req), b.exchanges...) {
		c.drop(b.exchanges...)
		return net.ErrClosed
	}
	c.blockedFor = 0
	b.lease, first.lease = first.lease, memory.Lease{}
	b.unanswered.Store(int32(len(b.exchanges)))
	b.users.Store(int32(len(b.exchanges)) + 1)
	b.start(first)
	return malformed
}

// parseRest adds the requests that follow the first in its buffer. They have its API, version and client id.
func (c *conn) parseRest(first *exchange) error {
	r := &first.req
	data, flexible := r.Frame.ReadOnlyData(), first.api.Flexible(r.Version)
	for end := r.BodyAt + len(r.Body); end < len(data); {
		at := end + sizeLength
		end = at + int(binary.BigEndian.Uint32(data[end:]))
		header, err := wire.ParseHeader(data[at:end], flexible, r.ClientID)
		if err != nil {
			return err
		}
		c.info.Rotation.Observe(header.CorrelationID)
		r.Frame.Ref()
		x := first.burst.add()
		x.api, x.metrics, x.req = first.api, first.metrics, *r
		x.req.CorrelationID, x.req.Trace = header.CorrelationID, c.s.deps.Tracer.Begin()
		x.req.BodyAt, x.req.Body, x.req.SizeBytes = at+header.Size, data[at+header.Size:end], end-at
		x.req.ChargeArrival()
	}
	return nil
}

// start calls the handler. A panic closes the connection, and later responses are dropped.
func (b *burst) start(first *exchange) {
	c := b.conn
	defer func() {
		if p := recover(); p != nil {
			failed := handler.Answer{Err: c.panicked(first, p)}
			b.answer(0, slices.Repeat([]handler.Answer{failed}, len(b.exchanges)))
		}
	}()
	first.api.Start(c.s.deps.Handlers, c.s.ctx, b.requests, b.onAnswers)
	b.release(1) // Not after a panic, when the handler may still answer.
}

// answer ends consecutive requests.
func (b *burst) answer(from int, answers []handler.Answer) {
	ended := make([]*exchange, 0, maxBurst)
	for i, a := range answers {
		if x := b.exchanges[from+i]; x.answered.CompareAndSwap(false, true) {
			x.message, x.err = a.Message, a.Err
			ended = append(ended, x)
		} else if a.Message != nil {
			a.Message.Release()
		}
	}
	if len(ended) == 0 {
		return
	}
	if b.unanswered.Add(-int32(len(ended))) == 0 {
		ended[0].lease = b.lease
	}
	b.conn.end(false, ended...)
}

// release ends some uses of a burst, which may be nil.
func (b *burst) release(uses int) {
	if b == nil || b.users.Add(-int32(uses)) > 0 {
		return
	}
	for _, x := range b.exchanges {
		*x = exchange{}
	}
	s := b.conn.s
	b.conn, b.exchanges, b.requests = nil, b.exchanges[:0], b.requests[:0]
	s.bursts.Put(b)
}
