package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/quota/fairqueue"
)

const (
	// maxFetches limits the concurrent fetches of a connection, each of which may exceed its size limit by a batch.
	maxFetches = 32
	// apiVersionsKey is the API that is answered in any version.
	apiVersionsKey int16 = 18

	joinGroupKey, syncGroupKey int16 = 11, 14
)

// errRequestFailed stops the reading. The writer logs the request's own error.
var errRequestFailed = errors.New("a request failed")

// conn is a client's connection. One goroutine reads its requests and starts them. Whichever goroutine ends the oldest request
// sees to the writing (responses.go).
//
// Responses leave in the order of their requests, as Kafka's protocol demands. The queue keeps that order: a request joins it before it
// starts, and leaves it only at the head.
type conn struct {
	s      *Server
	client *listener.Conn
	info   inbound.Conn
	state  handler.ConnState
	reader *frameReader
	out    responseWriter
	// sending is active while out writes.
	sending transfer
	// ctx is cancelled when the connection closes. waits is cancelled then too, and already when the connection starts draining.
	ctx       context.Context
	cancel    context.CancelFunc
	waits     context.Context
	stopWaits context.CancelFunc
	// endGrace cancels info.Evicted.
	endGrace context.CancelFunc
	// active is when something was last read or written, in nanoseconds since the server began.
	active atomic.Int64
	// used is set by the first request other than ApiVersions.
	used atomic.Bool
	// doesWork is set by the first request that does more than log in or look up addresses. changingPool means that sendToPools has chosen a
	// moment at which to retire the connection.
	doesWork, changingPool atomic.Bool
	// sentOffsets is set once the client has added offsets to a transaction.
	sentOffsets atomic.Bool
	// retiring means that the connection is to end at the next moment that does not disturb its client.
	retiring atomic.Bool
	// rebalancing is set during JoinGroup and SyncGroup. A connection that ends then would cost its group another rebalance.
	rebalancing atomic.Bool
	// sentAway means that the gateway ends the connection, through no fault of its client.
	sentAway atomic.Bool
	// evicted is set once a withdrawal has begun to end the connection.
	evicted atomic.Bool
	// opened is when the client had logged in, since the server began.
	opened time.Duration
	// counted means that the connection counts towards its tenant's limits.
	counted atomic.Bool
	// reserved means that the connection has a place in its tenant's reserve instead of being counted; the reading goroutine owns the field.
	reserved bool
	// expires is when the connection is too old, 0 for never; the server's mutex guards it.
	expires time.Duration
	// clientID is that of the last request; the reading goroutine owns it.
	clientID *string
	// lastRead and lastAnswered are the numbers of the last request that was read and that was answered. The reading goroutine owns
	// lastRead. lastAnswered is set before the response is written, so it is up to date for any request that the client sends in reaction to
	// that response.
	lastRead     uint64
	lastAnswered atomic.Uint64
	// holding means that the reader is busy with a request instead of reading, since heldSince; see lapse.go. unacknowledged means
	// that this request has acks=0.
	holding, unacknowledged atomic.Bool
	heldSince               atomic.Int64
	// leftThrottled means that the client closed the connection during a wait for a quota; the reading goroutine owns it.
	leftThrottled bool
	// account belongs to the reading goroutine too, which sets muted while it waits for a quota.
	account *throttle.Account
	muted   atomic.Bool
	meter   metered
	cpu     *fairqueue.CPUShare

	mu sync.Mutex
	// changed is signalled when a request has ended or the connection was closed.
	changed sync.Cond
	// queue are the requests whose responses have not been sent, in order; head is the index of the first.
	queue []*exchange
	head  int
	// running counts the requests that have begun and not ended. They all have the same order, which says what may run beside them.
	running int
	order   handler.Order
	// writing means that a goroutine is sending responses, or about to.
	writing  bool
	draining bool
	closed   bool
}

func newConn(s *Server, client *listener.Conn) *conn {
	return &conn{s: s, client: client, info: inbound.Conn{
		Listener: client.Listener, ForTenants: client.ForTenants(), Local: client.IsLocal(), NodeID: inbound.UnknownNode,
	}}
}

// open prepares an authenticated connection for requests.
func (c *conn) open() {
	s := c.s
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.waits, c.stopWaits = context.WithCancel(c.ctx)
	c.info.Evicted, c.endGrace = context.WithCancel(c.ctx)
	c.changed.L = &c.mu
	c.opened = s.since()
	c.identify()
	if c.info.NodeID == inbound.UnknownNode { // ApiVersions may have named one before the login.
		c.info.NodeID = c.addressedNode()
	}
	c.info.Gone = c.clientGone
	c.reader = newFrameReader(c.client.Stream)
	c.reader.chunks = &s.chunks
	c.reader.buffers = s.deps.Buffers
	c.reader.arrived = c.client.ReadArrived
	c.info.Memory = s.memory.Open(memory.Owner{Tenant: c.info.Tenant, Principal: c.info.Principal, Host: c.info.Host})
	c.reader.max = s.config.MaxRequestBytes
	c.reader.memory = c.info.Memory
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
	if c.s.withdrawn.Load() && len(c.s.movable(c)) > 0 {
		c.evict(evictionGrace / 2)
	}
	c.cpu = c.s.deps.CPU.Join(c.info.Tenant)
	defer c.cpu.Leave()
	c.openMeter()
	defer c.s.traffic.Close(&c.meter.Meter)
	err := c.joinTenant()
	if err == nil {
		err = c.readRequests()
	}
	c.finish(err)
}

// finish answers what is still running, gives back what the connection holds, and closes it.
func (c *conn) finish(reason error) {
	sentAway := c.sentAway.Load()
	c.holding.Store(false)
	c.stopWaits()
	// A client that may still be reading must get its last responses, which a reset of the socket would discard.
	linger := c.awaitAnswers()
	if linger && !c.used.Load() {
		linger = !resetOnClose(c.client.Socket)
	}
	c.reader.close()
	c.account.Close()
	c.leaveTenant()
	c.leaveReserve()
	level := slog.LevelDebug
	if errors.Is(reason, wire.ErrMalformed) || errors.Is(reason, errFrameSize) {
		level = slog.LevelInfo
		linger = true
	}
	if unsupported, ok := errors.AsType[unsupportedVersion](reason); ok {
		c.noteUnsupported(unsupported)
		linger = true
	}
	if linger {
		c.client.Linger()
	}
	c.s.deps.Logger.Log(c.ctx, level, "connection closed", "client", c.client.Address, "listener", c.info.Listener, "reason", reason)
	c.close()
	c.s.deps.Handlers.Disconnected(c.ctx, &c.info, sentAway)
}

// readRequests is the connection's loop. It returns the reason why there are no more requests.
func (c *conn) readRequests() error {
	for {
		next, err := c.awaitRequest()
		if err != nil {
			return err
		}
		b, err := c.readBatch(next)
		if err != nil {
			return err
		}
		api := b.exchanges[0].api
		isRebalance := next.Key == joinGroupKey || next.Key == syncGroupKey
		if isRebalance {
			c.rebalancing.Store(true)
		}
		if !c.doesWork.Load() && !asksTheWay(next.Key) {
			c.doesWork.Store(true)
		}
		if sendsOffsets(next.Key) {
			c.sentOffsets.Store(true)
		}
		isFirstUse := next.Key != apiVersionsKey && !c.used.Swap(true)
		if isFirstUse {
			c.drainIfRetiring()
		}
		if err := c.start(b, next.Key); err != nil {
			return err
		}
		if isRebalance && c.rebalancing.Swap(false) {
			c.drainIfRetiring()
		}
		c.refreshIdentity()
		c.mute(api.MutedBy())
	}
}

// start runs a batch if the connection's login still holds. A client that logs in again talks to the listener, and not to a handler.
func (c *conn) start(b *batch, key int16) error {
	isLogin, err := c.client.Admit(key)
	if err != nil {
		b.release()
		c.drain()
		return err
	}
	if isLogin {
		b.release()
		return c.reauthenticate(b.frame.data)
	}
	return b.run()
}

// begin waits until requests may begin, and puts them into the queue.
func (c *conn) begin(order handler.Order, xs []exchange) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	waited := false
	for !c.closed && !c.mayBegin(order) {
		c.changed.Wait()
		waited = true
	}
	if c.closed {
		return net.ErrClosed
	}
	if waited && c.lapsed() {
		return errClientGone
	}
	c.order = order
	c.running += len(xs)
	c.s.metrics.inFlight.Add(int64(len(xs)))
	now := c.s.deps.Now()
	c.heldSince.Store(int64(now.Sub(c.s.began)))
	wouldGrow := len(c.queue)+len(xs) > cap(c.queue)
	if wouldGrow && c.head > 0 { // Reuse the places of the responses that have left.
		n := copy(c.queue, c.queue[c.head:])
		clear(c.queue[n:])
		c.queue = c.queue[:n]
		c.head = 0
	}
	for i := range xs {
		xs[i].begun = now
		c.queue = append(c.queue, &xs[i])
	}
	return nil
}

// unsent counts the requests whose responses have not been sent. The mutex is held.
func (c *conn) unsent() int { return len(c.queue) - c.head }

// openPlaces is how many more requests may be in flight. Requests that wait for the relay do not count: they wait so long that they would
// use up any fixed number, so only memory bounds them. The mutex is held.
func (c *conn) openPlaces() int {
	return c.s.config.MaxInFlight + c.state.Produces.Relaying() - c.unsent()
}

// mayBegin reports whether a request may start alongside the running ones. Unsent responses count too: a client that does not
// read gets no more work done.
func (c *conn) mayBegin(order handler.Order) bool {
	if c.openPlaces() <= 0 || c.info.Memory.Backlogged() {
		return false
	}
	if c.running == 0 {
		return true
	}
	// Kafka runs a connection's requests one after the other. Only those of one kind may overlap, where no client can tell.
	switch order {
	case handler.Produces:
		return c.order == handler.Produces
	case handler.Fetches:
		return c.order == handler.Fetches && c.running < maxFetches
	default:
		return false
	}
}

// awaitAnswers waits until all started requests are answered, and reports whether the connection is open and draining.
func (c *conn) awaitAnswers() (draining bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.running > 0 || c.writing {
		c.changed.Wait()
	}
	return c.draining && !c.closed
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
