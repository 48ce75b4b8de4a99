package produce

import (
	"math"
	"sync"
	"sync/atomic"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// A producer has several requests in flight on one connection. If the batch of request 1 fails and is sent again, the same partition's
// batch in request 2 must not be written first, or the records would be out of order. Until the retry, the partition has a gap, and later
// batches share the failed batch's way. If the gateway retries that batch itself, it is pending, and they become pending too. If it is
// returned to the client with a retriable error, so are they.
//
// A part is one partition's batch in a Produce request.

// gaps are the places in a connection's partitions where a batch is going to be sent again, by the gateway or by its client. A later batch
// that was written meanwhile would overtake it. Requests are named by their inbound.Request.Number. The zero value is ready to use.
type gaps struct {
	// lastRead is the last request that the handler has got.
	lastRead atomic.Uint64
	// exist spares a connection without gaps the mutex.
	exist atomic.Bool

	mu sync.Mutex
	// pending has the first request whose batch awaits the gateway's next round of retries.
	pending map[produceKey]uint64
	// returned and successors have the gaps whose batches the client will send again.
	returned   map[produceKey]returned
	successors map[produceKey]successor
}

// returned stands for a partition's batches that go back to the client for a retry, from the request first to the request last. The
// batches that follow go back too, if they were read before the last one was answered, since none of those can be its retry.
//
// Their own refusal does not prolong the gap. A client that always has a request unanswered would otherwise be refused forever.
type returned struct {
	code        errcode.Code
	first, last uint64
	// lastRead is the last request that goes back with them.
	lastRead uint64
}

// successor is the batch of an idempotent producer that follows the last one which has gone back. It may have been sent already, however
// late it is read.
type successor struct {
	code errcode.Code
	id   batchID
	// after is the request of the batch that has gone back.
	after uint64
}

// batchID is a producer id and epoch with a sequence number. It is zero for other producers.
type batchID struct {
	producer   int64
	sequence   int32
	epoch      int16
	idempotent bool
}

// batchIDs returns the id of a batch, and that of its successor. Only with an id does the leader know a batch when it comes again.
func batchIDs(h recordbatch.Header) (own, next batchID) {
	if h.Magic() != recordbatch.Magic || !h.HasProducerID() {
		return own, next
	}
	own = batchID{producer: h.ProducerID(), epoch: h.ProducerEpoch(), sequence: h.BaseSequence(), idempotent: true}
	next = own
	next.sequence = (own.sequence + h.LastOffsetDelta() + 1) & math.MaxInt32
	return own, next
}

// refusalBehind returns the error for the batches that follow one with some error, or None if no client retries that.
func refusalBehind(code errcode.Code) errcode.Code {
	switch {
	case code == errcode.CorruptMessage, code == errcode.NotEnoughReplicasAfterAppend:
		// Only some clients retry the first error, and the second would say that the batch is in the log.
		return errcode.RequestTimedOut
	case code.Retriable(), leadershipLost(code):
		return code
	}
	return errcode.None
}

// noteRead is called before requests are routed. last is the number of the last of them, and answered their inbound.Request.Answered. It
// extends a gap to these requests if its failed batches were still unanswered when they were read, and forgets a gap whose requests have
// all been answered.
func (g *gaps) noteRead(last, answered uint64) {
	// noteReturned takes these two steps in the opposite order. So a gap that opens just now covers the requests by one way or the other.
	g.lastRead.Store(last)
	if !g.exist.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for key, r := range g.returned {
		switch {
		case answered < r.last:
			r.lastRead = last
			g.returned[key] = r
		case answered >= r.lastRead:
			delete(g.returned, key)
		}
	}
	g.updateExist()
}

// updateExist is called with the mutex held.
func (g *gaps) updateExist() { g.exist.Store(len(g.pending)+len(g.returned)+len(g.successors) > 0) }

// noteReturned is called for a part that has its final result. It opens or extends a gap if the client will retry the part.
func (g *gaps) noteReturned(p *produce, part *producePart) {
	if part.result.Error == errcode.None || p.acks == storage.AcksNone {
		return
	}
	code := refusalBehind(part.result.Error)
	if code == errcode.None {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.exist.Store(true)
	key := p.key(part)
	r := returned{code: code, first: p.r.Number, last: p.r.Number, lastRead: g.lastRead.Load()}
	if other, ok := g.returned[key]; ok {
		r.first = min(r.first, other.first)
		r.last = max(r.last, other.last)
	}
	put(&g.returned, key, r)
	g.noteSuccessor(p, part, code)
}

// noteSuccessor is called with the mutex held, for a part that goes back. A successor may be kept for as long as the connection, so a
// name that the client has made up gets none.
func (g *gaps) noteSuccessor(p *produce, part *producePart, code errcode.Code) {
	key := p.key(part)
	if part.id.idempotent && part.knownPartition != nil && p.r.Number >= g.successors[key].after {
		put(&g.successors, key, successor{code: code, id: part.nextID, after: p.r.Number})
	}
}

// notePending is called for a part that the gateway may send again. While a partition is unknown, produceOrder keeps its order alone.
func (g *gaps) notePending(p *produce, part *producePart) {
	if part.knownPartition == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.exist.Store(true)
	key := p.key(part)
	if first, ok := g.pending[key]; !ok || p.r.Number < first {
		put(&g.pending, key, p.r.Number)
	}
}

// forgetPending is called while nothing is in flight, when all that is still pending is about to be sent in order.
func (g *gaps) forgetPending() {
	if !g.exist.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	clear(g.pending)
	g.updateExist()
}

// refusal returns the error for a part that follows a batch which goes back to the client, and otherwise None. A client with acks=0
// sends nothing again, so a refusal would lose its records.
func (g *gaps) refusal(p *produce, part *producePart) (code errcode.Code) {
	if !g.exist.Load() || p.acks == storage.AcksNone {
		return errcode.None
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	key := p.key(part)
	number := p.r.Number
	if s, ok := g.successors[key]; ok && number > s.after {
		delete(g.successors, key)
		if part.id == s.id {
			code = s.code
		}
	}
	if r, ok := g.returned[key]; ok && r.first < number && number <= r.lastRead {
		code = r.code
	}
	if code != errcode.None {
		g.noteSuccessor(p, part, code)
	}
	g.updateExist()
	return code
}

// followsPending reports whether an earlier batch of the part's partition is pending.
func (g *gaps) followsPending(p *produce, part *producePart) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	first, ok := g.pending[p.key(part)]
	return ok && first < p.r.Number
}

// put adds to a map that most connections never need.
func put[V any](m *map[produceKey]V, key produceKey, value V) {
	if *m == nil {
		*m = map[produceKey]V{}
	}
	(*m)[key] = value
}

// returnBehindGap sends a part back to the client if it follows a batch that goes back, and reports whether it has.
func (p *produce) returnBehindGap(part *producePart) bool {
	code := p.conn.gaps.refusal(p, part)
	switch {
	case code == errcode.None:
		return false
	case part.result.Error != errcode.None: // An earlier attempt may have written it, which the other batch's error could deny.
		p.conclude(part)
	default:
		p.fail(part, code)
	}
	return true
}

// holdBack reports whether a routed part must not be sent, because it would overtake an earlier batch. The part then shares that batch's
// way: it goes back to the client, or is pending.
func (p *produce) holdBack(part *producePart) bool {
	if p.returnBehindGap(part) {
		return true
	}
	if !p.conn.gaps.followsPending(p, part) {
		return false
	}
	p.retryLater(part, errcode.NotLeaderOrFollower)
	return true
}
