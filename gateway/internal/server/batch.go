package server

import (
	"encoding/binary"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/wire"
)

// maxBatch limits the requests of a batch.
const maxBatch = 64

// batch is the requests that were read together: usually one, more if a client pipelines small Produce or OffsetCommit requests.
// They share a frame, with its memory, and one call of the handler.
//
// The requests of a batch have the same API, version and client id, and at most largeFrame bytes together. Each is still authorized, charged
// and answered on its own. Nothing waits for a batch to fill. With TLS, each small request comes in a record of its own, so the listener
// decrypts all the records that one read has returned before the reader looks for a batch.
type batch struct {
	conn      *conn
	frame     frame
	exchanges []exchange
	work      memory.Work
	records   memory.Records
	// unanswered counts down to the release of the frame.
	unanswered atomic.Int32
}

// readBatch reads the next request, and those behind it that have arrived already and are within the client's quotas.
func (c *conn) readBatch(next head) (*batch, error) {
	c.cpu.Wait(c.waits)
	isOverQuota := c.awaitTurn(next)
	limit := 1
	if api := c.s.deps.Handlers.API(next.Key); api != nil && api.Batched {
		c.mu.Lock()
		limit = min(maxBatch, c.openPlaces())
		c.mu.Unlock()
	}
	party := memory.Party{API: next.Key}
	if next.Key == produceKey {
		c.state.Produces.AwaitBacklog(c.ctx)
		party.Node = c.s.deps.Handlers.Produce.Destination(&c.state.Produces, c.info.Tenant, next.Version, next.topics)
	}
	b := &batch{conn: c, work: memory.Work{Account: c.info.Memory}, records: memory.Records{Account: c.info.Memory}}
	f := &b.frame
	if err := c.reader.next(c.ctx, f, party, limit); err != nil {
		return nil, err
	}
	defer f.leaveToRequests()
	b.exchanges = make([]exchange, 0, f.count)
	if c.lapsed() {
		b.release()
		return nil, errClientGone
	}
	now := c.s.deps.Now()
	if err := b.add(0, f.size, now); err != nil {
		b.release()
		return nil, err
	}
	b.exchanges[0].req.OverQuota = isOverQuota
	c.bind()
	c.charge(&b.exchanges[0])
	b.addPipelined(now)
	return b, nil
}

// addPipelined adds the requests that the frame has behind its first one. It stops at one that is over a quota, or malformed.
// That one stays in the reader and starts the next batch, which waits for it or reports it.
func (b *batch) addPipelined(arrived time.Time) {
	c := b.conn
	f := &b.frame
	for end := f.size; end < len(f.data); {
		size := int(binary.BigEndian.Uint32(f.data[end:]))
		if c.mustWait(&b.exchanges[0], size) {
			return
		}
		if err := b.add(end+sizeLength, size, arrived); err != nil {
			return
		}
		c.charge(&b.exchanges[len(b.exchanges)-1])
		c.reader.skip(sizeLength + size)
		end += sizeLength + size
	}
}

// leaveToRequests gives up the frame's own hold on its buffer.
func (f *frame) leaveToRequests() {
	if f.buffer != nil {
		f.buffer.Free()
		f.buffer = nil
		f.data = nil
	}
}

// add parses the header of the request at a position in the frame.
func (b *batch) add(at, size int, arrived time.Time) error {
	c := b.conn
	data := b.frame.data[at : at+size : at+size]
	key, version := wire.PeekKey(data)
	api := c.s.deps.Handlers.API(key)
	switch {
	case key == apiVersionsKey, handler.Legacy(key, version):
		// These are answered in versions that the table does not list.
	case api == nil || version < 0:
		return fmt.Errorf("%w: API %d version %d", wire.ErrMalformed, key, version)
	case !api.Serves(version):
		return unsupportedVersion{api, version}
	}
	// The header of an ApiVersions request of a future version is read as far as it is known.
	header, err := wire.ParseHeader(data, api.Flexible(version) && api.Serves(version), c.clientID)
	if err != nil {
		return err
	}
	c.clientID = header.ClientID
	c.lastRead++
	c.info.Workarounds.Observe(header.CorrelationID)
	r := inbound.Request{
		Key: key, Version: version, CorrelationID: header.CorrelationID, ClientID: header.ClientID, Conn: &c.info, Arrived: arrived,
		Index: len(b.exchanges), Body: data[header.Size:], Frame: b.frame.buffer, BodyAt: at + header.Size, SizeBytes: size,
		Lease: &b.frame.lease, Memory: &b.work, Records: &b.records, Number: c.lastRead, Answered: c.lastAnswered.Load(),
	}
	if r.Frame != nil {
		r.Frame.Ref()
	}
	r.Trace = c.s.deps.Tracer.Begin()
	b.exchanges = append(b.exchanges, exchange{req: r, api: api, batch: b})
	return nil
}

// run starts a batch once the earlier requests allow it, and waits for it if it must run alone.
func (b *batch) run() error {
	c := b.conn
	first := &b.exchanges[0]
	order := first.api.OrderOf(&first.req)
	if err := c.begin(order, b.exchanges); err != nil {
		b.release()
		return err
	}
	switch order {
	case handler.Fetches, handler.Watched:
		c.s.workers.Go(b.serve)
		return nil
	case handler.Alone, handler.Produces:
		b.serve() // For Produce this only sends the appends, in order.
	}
	if b.exchanges[len(b.exchanges)-1].failed.Load() {
		return errRequestFailed
	}
	return nil
}

// serve calls the handler. A panic in it is a bug that must cost one connection, not all of them.
func (b *batch) serve() {
	c := b.conn
	first := &b.exchanges[0]
	defer func() {
		if p := recover(); p != nil {
			c.s.deps.Logger.Error("a request handler panicked", "api", first.api.Name, "version", first.req.Version, "panic", p,
				"stack", string(debug.Stack()))
			b.abort(fmt.Errorf("%s panicked: %v", first.api.Name, p))
		}
	}()
	requests := make([]*inbound.Request, len(b.exchanges))
	for i := range requests {
		requests[i] = &b.exchanges[i].req
	}
	b.unanswered.Store(int32(len(requests)))
	ctx := c.ctx
	if first.api.EndsOnDrain {
		ctx = c.waits
	}
	c.s.deps.Handlers.Serve(ctx, &c.state, requests, b.answer)
}

// answer ends requests that the handler has answered.
func (b *batch) answer(requests []*inbound.Request) {
	ended := make([]*exchange, 0, maxBatch)
	for _, r := range requests {
		if x := &b.exchanges[r.Index]; x.settle(r.Response, r.Err) {
			ended = append(ended, x)
		}
	}
	if len(ended) == 0 {
		return
	}
	b.conn.seal(ended)
	if b.unanswered.Add(-int32(len(ended))) == 0 {
		b.release()
	}
	b.conn.end(ended)
}

// abort fails the requests that have no answer yet. The buffer is left to the garbage collector, since appends may still use it.
func (b *batch) abort(err error) {
	var ended []*exchange
	for i := range b.exchanges {
		if x := &b.exchanges[i]; x.settle(nil, err) {
			ended = append(ended, x)
		}
	}
	if len(ended) > 0 {
		b.conn.seal(ended)
		b.work.Release()
		b.frame.lease.Release()
		b.conn.end(ended)
	}
}

// release returns the memory of the frame and of the work on it.
func (b *batch) release() {
	b.work.Release()
	b.frame.lease.Release()
	for i := range b.exchanges {
		b.exchanges[i].req.DropFrame()
	}
}
