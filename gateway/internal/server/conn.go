package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/lib/listener"
)

const (
	// maxBatch limits the responses that are written together.
	maxBatch = 128
	// gatherFrom is how many other requests must be running for a response to yield to them.
	gatherFrom = 2
	// maxFetches limits the concurrent fetches of a connection, each of which may exceed its size limit by a batch.
	maxFetches = 32
	// lapseAfter is how long a request must have been blocked before we check that its client is still connected. Requests sent just
	// before an orderly close are still executed.
	lapseAfter = time.Second
	// apiVersionsKey is the API that is answered in any version.
	apiVersionsKey int16 = 18

	joinGroupKey, syncGroupKey int16 = 11, 14
)

// errClientGone closes a connection whose client disconnected while its requests were blocked.
var errClientGone = errors.New("the client gave up waiting")

// conn is a client's connection.
type conn struct {
	s      *Server
	client *listener.Conn
	info   handler.Conn
	reader *frameReader
	out    responseWriter
	// sending is active while out writes.
	sending transfer
	// ctx is cancelled when the connection closes; waits also when it starts draining.
	ctx       context.Context
	cancel    context.CancelFunc
	waits     context.Context
	stopWaits context.CancelFunc
	// active is when something was last read or written, in nanoseconds since the server began.
	active atomic.Int64
	// used is set by the first request other than ApiVersions, retiring by retire, rebalancing during JoinGroup and SyncGroup.
	used, retiring, rebalancing atomic.Bool
	// expires is when the connection is too old, 0 for never; the server's mutex guards it.
	expires time.Duration
	// clientID is that of the last request, blockedFor how long it kept those behind it waiting; the reading goroutine owns both.
	clientID   *string
	blockedFor time.Duration
	// account belongs to the reading goroutine too, which sets muted while it waits for a quota.
	account *throttle.Account
	muted   atomic.Bool
	meter   metered

	mu sync.Mutex
	// changed is signalled when a request has ended or the connection was closed.
	changed sync.Cond
	// queue are the requests whose responses have not been sent, in order; head is the index of the first.
	queue []*exchange
	head  int
	// running counts the requests that have begun and not ended; order is what they have in common.
	running int
	order   handler.Order
	// writing means that a goroutine is sending responses, or about to.
	writing  bool
	draining bool
	closed   bool
}

func newConn(s *Server, client *listener.Conn) *conn {
	return &conn{s: s, client: client, info: handler.Conn{Listener: client.Listener, NodeID: s.config.EndpointNodes[client.Endpoint]}}
}

// open prepares an authenticated connection for requests.
func (c *conn) open() {
	s := c.s
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.waits, c.stopWaits = context.WithCancel(c.ctx)
	c.changed.L = &c.mu
	c.identify()
	c.reader = newFrameReader(c.client.Stream)
	c.reader.chunks, c.reader.buffers = &s.chunks, s.deps.Buffers
	c.info.Memory = s.memory.Open(memory.Owner{Tenant: c.info.Tenant, Principal: c.info.Principal, Host: c.info.Host})
	c.reader.max, c.reader.memory = s.config.MaxRequestBytes, c.info.Memory
	c.reader.received = func(n int) {
		s.metrics.received.Add(int64(n))
		c.meter.BytesIn.Add(int64(n))
		c.touch()
	}
	c.out = newResponseWriter(c.client, &s.chunks, func(n int) {
		s.metrics.sent.Add(int64(n))
		c.meter.BytesOut.Add(int64(n))
		c.sending.advance(n)
		c.touch()
	})
	c.touch()
}

func (c *conn) touch() { c.active.Store(int64(c.s.since())) }

// Serve reads and runs requests until the connection ends, then waits for what is still running.
func (c *conn) Serve() {
	c.open()
	defer c.info.Memory.Close()
	if !c.s.remember(c) {
		c.cancel()
		return
	}
	defer c.s.serving.Done()
	c.openMeter()
	defer c.s.traffic.Close(&c.meter.Meter)
	err := c.joinTenant()
	if err == nil {
		err = c.readRequests()
	}
	c.stopWaits()
	graceful := c.settle()
	if graceful && !c.used.Load() {
		graceful = !resetOnClose(c.client.Socket)
	}
	c.reader.close()
	c.account.Close()
	c.leaveTenant()
	level := slog.LevelDebug
	if errors.Is(err, wire.ErrMalformed) || errors.Is(err, errFrameSize) {
		level, graceful = slog.LevelInfo, true
	}
	if graceful {
		c.client.Linger()
	}
	c.s.deps.Logger.Log(c.ctx, level, "connection closed", "client", c.client.Address, "listener", c.info.Listener, "reason", err)
	c.close()
	c.s.deps.Handlers.Disconnected(c.ctx, &c.info)
}

// readRequests returns the reason why there are no more requests.
func (c *conn) readRequests() error {
	for {
		if err := c.awaitTurn(); err != nil {
			return err
		}
		f, err := c.reader.next(c.ctx, c.burstLimit())
		if err != nil {
			return err
		}
		x, err := c.parse(&f)
		if err != nil {
			c.info.Memory.Release(f.lease)
			if f.buffer != nil {
				f.buffer.Free()
			}
			return err
		}
		c.admit(x)
		mutedBy := x.api.MutedBy()
		rebalance := x.req.Key == joinGroupKey || x.req.Key == syncGroupKey
		if rebalance {
			c.rebalancing.Store(true)
		}
		if x.req.Key != apiVersionsKey && !c.used.Swap(true) && c.retiring.Load() {
			c.retire()
		}
		reauthenticate, err := c.client.Admit(x.req.Key)
		switch {
		case err != nil:
			c.drop(x)
			c.drain()
		case reauthenticate:
			c.drop(x)
			err = c.reauthenticate(f.body)
		case x.burst != nil:
			err = c.runBurst(x)
		case x.api.Several != nil:
			err = c.runSeveral(x)
		default:
			err = c.run(x)
		}
		if err != nil {
			return err
		}
		if rebalance && c.rebalancing.Swap(false) && c.retiring.Load() {
			c.retire()
		}
		c.refreshIdentity()
		c.mute(mutedBy)
	}
}

// runSeveral handles a request in one batch with the pipelined requests of the same API and version.
func (c *conn) runSeveral(first *exchange) error {
	xs := []*exchange{first}
	var broken error
	for len(xs) < min(maxBatch, c.s.config.MaxInFlight) && c.account.ThrottleTime(first.req.Arrived, first.api.MutedBy()) == 0 {
		f, ok := c.reader.following(first.req.Key, first.req.Version)
		if !ok {
			break
		}
		x, err := c.parse(&f)
		if err != nil {
			c.info.Memory.Release(f.lease)
			broken = err
			break
		}
		c.admit(x)
		xs = append(xs, x)
	}
	if len(xs) == 1 {
		return errors.Join(c.run(first), broken)
	}
	if first.api.LapsesWithClient && c.blockedFor > lapseAfter && peerHasClosed(c.client.Socket) {
		c.drop(xs...)
		return errClientGone
	}
	if !c.begin(handler.Alone, xs...) {
		c.drop(xs...)
		return net.ErrClosed
	}
	requests := make([]*handler.Request, len(xs))
	for i, x := range xs {
		requests[i] = &x.req
	}
	messages, err := c.handleSeveral(first, requests)
	c.blockedFor = c.s.deps.Now().Sub(first.begun)
	for i, x := range xs {
		if i < len(messages) {
			x.message = messages[i]
		} else {
			x.err = err
		}
	}
	c.end(true, xs...)
	return errors.Join(err, broken)
}

// handleSeveral is handle for several requests.
func (c *conn) handleSeveral(first *exchange, requests []*handler.Request) (messages []*wire.Message, err error) {
	defer func() {
		if p := recover(); p != nil {
			messages, err = nil, c.panicked(first, p)
		}
	}()
	return first.api.Several(c.s.deps.Handlers, c.ctx, requests)
}

// parse reads the header of a frame.
func (c *conn) parse(f *frame) (*exchange, error) {
	b := f.bytes()
	key, version, _ := wire.PeekKey(b)
	api := c.s.deps.Handlers.APIFor(&c.info, key)
	if api == nil || !api.Serves(version) && key != apiVersionsKey && !handler.Legacy(key, version) {
		return nil, fmt.Errorf("%w: API %d version %d", wire.ErrMalformed, key, version)
	}
	// The header of an ApiVersions request of a future version is read as far as it is known.
	flexible := api.Flexible(version) && api.Serves(version)
	header, err := wire.ParseHeader(b, flexible, c.clientID)
	if err != nil {
		return nil, err
	}
	c.clientID = header.ClientID
	c.info.Rotation.Observe(header.CorrelationID)
	x := c.newExchange(api)
	x.metrics, x.lease = c.s.metrics.api(key), f.lease
	x.req = handler.Request{
		Key: key, Version: version, CorrelationID: header.CorrelationID, ClientID: header.ClientID,
		Conn: &c.info, Arrived: c.s.deps.Now(), Body: b[header.Size:], Frame: f.buffer, BodyAt: header.Size,
		SizeBytes: len(b), Trace: c.s.deps.Tracer.Begin(),
	}
	return x, x.req.Upgrade()
}

// run starts a request once the earlier ones allow it, and waits for it if it must run alone.
func (c *conn) run(x *exchange) error {
	order := handler.Alone
	if x.api.Order != nil {
		order = x.api.Order(&x.req)
	}
	if x.api.LapsesWithClient && c.blockedFor > lapseAfter && peerHasClosed(c.client.Socket) {
		c.drop(x)
		return errClientGone
	}
	if !c.begin(order, x) {
		c.drop(x)
		return net.ErrClosed
	}
	if order != handler.Alone {
		c.blockedFor = 0
		c.s.workers.Go(func() {
			x.message, x.err = c.handle(x)
			c.end(true, x)
		})
		return nil
	}
	x.message, x.err = c.handle(x)
	c.blockedFor = c.s.deps.Now().Sub(x.begun)
	c.end(true, x)
	return x.err
}

// panicked logs a bug in a handler.
func (c *conn) panicked(x *exchange, p any) error {
	c.s.deps.Logger.Error("a request handler panicked", "api", x.api.Name, "version", x.req.Version, "panic", p, "stack", string(debug.Stack()))
	return fmt.Errorf("%s panicked: %v", x.api.Name, p)
}

// handle calls the handler. A panic in it is a bug that must cost one connection, not all of them.
func (c *conn) handle(x *exchange) (m *wire.Message, err error) {
	defer func() {
		if p := recover(); p != nil {
			m, err = nil, c.panicked(x, p)
		}
	}()
	ctx := c.ctx
	if x.api.EndsOnDrain {
		ctx = c.waits
	}
	return x.api.Handle(c.s.deps.Handlers, ctx, &x.req)
}

// begin waits until requests may begin and puts them into the queue; false when the connection is closed.
func (c *conn) begin(order handler.Order, xs ...*exchange) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.closed && !c.mayBegin(order) {
		c.changed.Wait()
	}
	if c.closed {
		return false
	}
	c.order = order
	c.running += len(xs)
	c.s.metrics.inFlight.Add(int64(len(xs)))
	now := c.s.deps.Now()
	for _, x := range xs {
		x.begun = now
	}
	if c.head > 0 && len(c.queue)+len(xs) > cap(c.queue) {
		n := copy(c.queue, c.queue[c.head:])
		clear(c.queue[n:])
		c.queue, c.head = c.queue[:n], 0
	}
	c.queue = append(c.queue, xs...)
	return true
}

// unsent counts the requests whose responses have not been sent. The mutex is held.
func (c *conn) unsent() int { return len(c.queue) - c.head }

// mayBegin reports whether a request may start alongside the running ones. Unsent responses count too: a client that does not
// read gets no more work done.
func (c *conn) mayBegin(order handler.Order) bool {
	if c.unsent() >= c.s.config.MaxInFlight || c.info.Memory.Backlogged() || order == handler.Fetches && c.running >= maxFetches {
		return false
	}
	return c.running == 0 || order != handler.Alone && order != handler.Watched && order == c.order
}

// end marks requests as done, which publishes the responses stored in them; here means that this goroutine may write them.
func (c *conn) end(here bool, xs ...*exchange) {
	now := c.s.deps.Now()
	var bytes int64
	for _, x := range xs {
		x.ended = now
		x.api.ChargeResponse(&x.req, x.message, x.worked(), now)
		if x.message != nil {
			x.message.Seal()
			bytes += x.message.MemoryBytes()
		}
		c.info.Memory.Release(x.lease)
	}
	c.info.Memory.AddUnsent(bytes)
	c.mu.Lock()
	for _, x := range xs {
		x.done = true
	}
	c.running -= len(xs)
	due := !c.writing && c.queue[c.head].done
	if due {
		c.writing = true
	}
	pipelined := c.running >= gatherFrom
	c.changed.Broadcast()
	c.mu.Unlock()
	switch {
	case !due:
	case here:
		c.flush()
	case pipelined:
		c.s.workers.Go(c.gatherAndFlush)
	default:
		c.s.workers.Go(c.flush)
	}
}

// drop releases requests that never started.
func (c *conn) drop(xs ...*exchange) {
	for _, x := range xs {
		c.info.Memory.Release(x.lease)
		if x.req.Frame != nil {
			x.req.Frame.Free()
		}
	}
}

// settle waits until all started requests are answered, and reports whether the connection is open and draining.
func (c *conn) settle() (draining bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.running > 0 || c.writing {
		c.changed.Wait()
	}
	return c.draining && !c.closed
}

// gatherAndFlush lets the requests that are about to finish share the write. An idle process does not wait.
func (c *conn) gatherAndFlush() {
	runtime.Gosched()
	c.flush()
}

// flush sends all responses that are due, until there are none. One goroutine at a time does this.
func (c *conn) flush() {
	batch := make([]*exchange, 0, 32)
	for {
		batch = c.takeDone(batch[:0])
		if len(batch) == 0 {
			return
		}
		c.send(batch)
	}
}

// takeDone dequeues the responses that are next in order; if there are none, the caller stops being the writer.
func (c *conn) takeDone(batch []*exchange) []*exchange {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.head < len(c.queue) && c.queue[c.head].done && len(batch) < maxBatch {
		batch = append(batch, c.queue[c.head])
		c.queue[c.head] = nil
		c.head++
	}
	if c.head == len(c.queue) {
		c.queue, c.head = c.queue[:0], 0
	}
	if len(batch) == 0 {
		c.writing = false
	}
	c.changed.Broadcast()
	return batch
}

// send writes a batch of responses, the last of which may be an error that closes the connection.
func (c *conn) send(batch []*exchange) {
	var failed error
	for _, x := range batch {
		if failed == nil && x.err != nil {
			failed = x.err
		}
		if failed == nil && x.message != nil {
			c.out.add(x.message)
		}
	}
	c.sending.begin()
	err := c.out.flush()
	c.sending.end()
	c.noteSent(batch)
	if err != nil || failed != nil {
		c.logFailure(failed, err)
		c.close()
	}
}

// noteSent counts and releases requests whose responses have been written.
func (c *conn) noteSent(batch []*exchange) {
	now := c.s.deps.Now()
	var bytes int64
	for _, x := range batch {
		if x.message != nil {
			bytes += x.message.MemoryBytes()
			x.message.Release()
		}
		if x.req.Trace != nil {
			c.finishTrace(x, now)
		}
	}
	c.info.Memory.AddUnsent(-bytes)
	c.s.metrics.inFlight.Add(-int64(len(batch)))
	for len(batch) > 0 {
		x, n := batch[0], 1
		for n < len(batch) && x.timedAlike(batch[n]) {
			n++
		}
		c.meter.Answered(x.latency(now), int64(n))
		x.metrics.observe(x, now, int64(n))
		x.burst.release(n)
		batch = batch[n:]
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

// retire drains the connection, but not before its first real request: franz-go takes an earlier close for a wrong TLS or SASL
// setting and does not retry. Nor during a rebalance, which would fail with COORDINATOR_NOT_AVAILABLE.
func (c *conn) retire() {
	c.retiring.Store(true)
	if c.used.Load() && !c.rebalancing.Load() {
		c.drain()
	}
}

// drain ends the connection once the requests that have come are answered.
func (c *conn) drain() {
	c.mu.Lock()
	c.draining = true
	c.mu.Unlock()
	c.stopWaits()
	// Wake the reader. Complete requests that it has read are executed first; a partial one is dropped. An error means that the
	// connection is already closed.
	_ = c.client.Socket.SetReadDeadline(time.Unix(1, 0))
}

// close aborts the connection and cancels its running requests.
func (c *conn) close() {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return
	}
	c.closed = true
	c.changed.Broadcast()
	c.mu.Unlock()
	// Close the socket first, so that no response caused by the cancellation is sent.
	c.client.Close()
	c.cancel()
	c.s.forget(c)
}
