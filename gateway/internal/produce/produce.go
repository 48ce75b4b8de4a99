// Package produce answers Produce (0), which appends record batches. It must never copy records, or let a batch overtake another.
//
// Version 5 answers the log start offset, 8 errors of single records, 9 is flexible, 10 names the new leader and its address, 13
// has topic ids instead of names. acks=0 has no response; an error closes the connection instead.
//
// A request is decoded (decode.go). Each of its batches is admitted (admit.go), relayed if its topic asks for that (relay.go), and
// routed to its leader. It may have to wait for its turn at the node, beside other tenants or in a burst (turns.go).
// Batches stay slices of the frame and go out in one append per leader (append.go). Leadership errors are retried for a while
// (retry.go) if nothing can have been written or the producer is idempotent (order.go), and if there was spare memory to keep
// the batch. No batch is sent while an earlier one of its partition is due to be sent again (gap.go).
// Null records get INVALID_REQUEST, where Kafka never responds.
package produce

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Handler answers the produce requests of a gateway. Its methods may be called from any goroutine.
type Handler struct {
	inbound.Gateway
	// Schemas may be nil.
	Schemas      Schemas
	relay        Relay
	zone         string
	relayTimeout time.Duration
	relaying     relaying
	pool         sync.Pool
	// outgoingBytes has an *atomic.Int64 for each node id.
	outgoingBytes sync.Map
}

// New creates a handler. The relay is nil if the gateway has no zone.
func New(g inbound.Gateway, relay Relay) *Handler {
	return &Handler{Gateway: g, relay: relay, zone: configdef.BrokerRack.Of(g.Node), relayTimeout: configdef.RelayTimeoutMs.Duration(g.Node)}
}

// Conn is the state of one connection. The zero value is ready to use.
type Conn struct {
	// lastTopic and spread belong to the goroutine that reads. spread means that the last requests were for several leaders.
	lastTopic string
	spread    bool
	order     produceOrder
	gaps      gaps
	relayed   relayQueue
	backlogs  backlogs
	// unansweredBytes counts the records of its outgoing appends.
	unansweredBytes atomic.Int64
}

// partState is how far a partition of a produce request is.
type partState int8

const (
	// partPending is to be sent, for the first time or again. Its result says why it was not accepted before.
	partPending partState = iota
	// partRefused has its result from admit, and waits to be routed: only then, in order, may it open a gap.
	partRefused
	// partSent is on its way to a storage node.
	partSent
	// partDone has its result.
	partDone
)

// producePart is one partition of a produce request.
type producePart struct {
	topic     int32
	partition int32
	// at and size are where the records are in the body; size -1 for null.
	at, size int
	// id and nextID outlast the records.
	id, nextID batchID
	// knownTopic and knownPartition are from the request's image, and nil if it has none for this client.
	knownTopic     *metadata.Topic
	knownPartition *metadata.Partition
	admitted       bool
	// node and attempt say where the part was sent last, and in which attempt.
	node    int32
	attempt int32
	// reference is set, until a node has answered, if the relay has the batch; resolver is then the node that needs nothing else.
	resolver  int32
	reference *storage.Reference
	// state and result belong to the callback of the append while the part is sent.
	state  partState
	result storage.PartitionAppendResult
}

// produceTopic is one topic of a produce request, by name or by id.
type produceTopic struct {
	name  string
	id    uuid.UUID
	parts int
}

// produce is a request in flight. While appends are outstanding, each callback owns the parts of its node, and the last one to
// finish owns the request.
type produce struct {
	h    *Handler
	conn *Conn
	r    *inbound.Request
	ctx  context.Context
	done inbound.Done

	transactionalID string
	// hasTransactionalID distinguishes an empty id from null.
	hasTransactionalID bool
	// transactional means that a batch has the flag.
	transactional bool
	acks          int16
	timeoutMs     int32
	deadline      time.Time
	topics        []produceTopic
	parts         []producePart

	// attempts counts the times that pending parts were sent; nodes are those of the current attempt.
	attempts int32
	nodes    []int32
	// target is the first partition that was routed; mixed means that another one waits for different nodes.
	target *metadata.Partition
	mixed  bool
	// sentAt is when the first append went out, failedAt when a part first found no leader.
	sentAt, failedAt time.Time
	// imageOffset is the offset of the request's image, and chain the last attempt's storage.AppendRequest.Chain.
	imageOffset int64
	chain       uint64
	// delayed means that the request has waited for the relay.
	delayed bool

	// The rest is used in the first of the requests that share an append.
	// outstanding counts the appends without a result, plus one while they are being sent.
	outstanding  atomic.Int32
	requests     []*inbound.Request
	afterAttempt func(produces)
}

func (h *Handler) recycle(q *produce) {
	clear(q.topics)
	clear(q.parts)
	clear(q.requests)
	*q = produce{topics: q.topics[:0], parts: q.parts[:0], nodes: q.nodes[:0], requests: q.requests[:0]}
	h.pool.Put(q)
}

// Start executes consecutive requests of a connection. It does not wait for the appends.
func (h *Handler) Start(ctx context.Context, conn *Conn, rs []*inbound.Request, done inbound.Done) {
	img := h.Image()
	conn.gaps.noteRead(rs[len(rs)-1].Number, rs[0].Answered)
	ps := make(produces, 0, len(rs))
	for i, r := range rs {
		p, _ := h.pool.Get().(*produce)
		if p == nil {
			p = new(produce)
		}
		p.h = h
		p.conn = conn
		p.r = r
		p.ctx = ctx
		p.done = done
		if !p.prepare() {
			h.recycle(p)
			inbound.FailAll(rs[i:], wire.ErrMalformed, done)
			break
		}
		p.admit(img)
		ps = append(ps, p)
	}
	conn.spread = ps.spread()
	if len(ps) == 0 {
		return
	}
	if h.relay != nil && h.awaitRelay(img, ps) {
		return // The relay dispatches them when it has their records.
	}
	ps.dispatch(img)
}

// dispatch sends consecutive requests of a connection, or queues them behind earlier ones. Neighbors that wait for the same nodes share
// one append. It reuses the slice.
func (ps produces) dispatch(img metadata.Reader) {
	order := &ps[0].conn.order
	sharing := ps[:0]
	flush := func() {
		if len(sharing) > 0 {
			sharing.send(afterFirstAttempt)
			sharing = sharing[len(sharing):]
		}
	}
	for _, p := range ps {
		if !order.begin(p, img) {
			flush()
			continue
		}
		p.routePending(img)
		if len(sharing) > 0 && !sharing.accepts(p) {
			flush()
		}
		sharing = append(sharing, p)
	}
	flush()
}

// fail gives a part its final error.
func (p *produce) fail(part *producePart, code errcode.Code) {
	part.state = partDone
	part.result = storage.PartitionAppendResult{
		Error: code, BaseOffset: -1, LogAppendTimeMs: -1, LogStartOffset: -1, Leader: storage.NoLeader,
	}
}

// routePending begins an attempt: it finds the nodes of all pending parts.
func (p *produce) routePending(img metadata.Reader) {
	if img.Offset() != p.imageOffset {
		p.admit(img) // The topics, the ACLs or the leaders may have changed.
	}
	p.attempts++
	p.nodes = p.nodes[:0]
	for i := range p.parts {
		part := &p.parts[i]
		if part.state == partPending || part.state == partRefused {
			p.route(img, part)
		}
		if part.state == partSent && !slices.Contains(p.nodes, part.node) {
			p.nodes = append(p.nodes, part.node)
		}
	}
}

// route finds the node of a part that admit has seen, or why there is none.
func (p *produce) route(img metadata.Reader, part *producePart) {
	partition := part.knownPartition
	switch {
	case part.state == partRefused:
		p.conclude(part)
	case part.knownTopic == nil && p.r.Version >= 13:
		p.retryLater(part, errcode.UnknownTopicId)
	case partition == nil:
		p.retryLater(part, errcode.UnknownTopicOrPartition)
	case p.returnBehindGap(part): // That has given it its result.
	case p.awaitsPromotion(img, part.knownTopic):
		p.deferUntilPromoted(part)
	case partition.Leader < 0:
		p.retryLater(part, errcode.NotLeaderOrFollower)
		part.result.Leader = storage.CurrentLeader{ID: -1, Epoch: partition.LeaderEpoch}
	default:
		part.result.TopicID = part.knownTopic.ID
		part.node = partition.Leader
		part.attempt = p.attempts
		part.state = partSent
		p.noteTarget(partition)
	}
}

// noteTarget remembers which nodes the request waits for, which decides whether it can share an append.
func (p *produce) noteTarget(partition *metadata.Partition) {
	if p.target == nil {
		p.target = partition
		return
	}
	p.mixed = p.mixed || !p.waitsAlike(p.target, partition)
}

// isAdminTool reports whether the client is one of Kafka's administrative tools.
func (p *produce) isAdminTool() bool { return p.r.ClientIDString() == internaltopic.AdminClientID }

func (p *produce) find(img metadata.Reader, part *producePart) (*metadata.Topic, *metadata.Partition) {
	t := &p.topics[part.topic]
	return inbound.PartitionOf(img, t.id, t.name, part.partition)
}
