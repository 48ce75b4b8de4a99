// Package produce answers Produce (0), which appends record batches. It must never copy records, or let a batch overtake another.
//
// Version 5 answers the log start offset, 8 errors of single records, 9 is flexible, 10 names the new leader and its address, 13
// has topic ids instead of names. acks=0 has no response; an error closes the connection instead.
//
// A batch is admitted (admit.go), then relayed if its topic asks for that (relay.go), and then routed. It may have to wait for
// its tenant's turn at the node (turns.go).
// Batches stay slices of the frame and go out in one append per leader. Leadership errors are retried for a while
// (retryLimit) if nothing can have been written or the producer is idempotent (order.go), and if there was spare memory to keep
// the batch. Null records get INVALID_REQUEST, where Kafka never responds.
package produce

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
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
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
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
	relayed   relayQueue
	backlogs  backlogs
}

// partState is how far a partition of a produce request is.
type partState int8

const (
	// partPending is to be sent, for the first time or again. Its result says why it was not accepted before.
	partPending partState = iota
	// partRefused has its result from admit, and waits to be routed: only then, in order, may it open or close a gap.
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

	// identified distinguishes an empty transactionalID from null.
	transactionalID string
	identified      bool
	transactional   bool
	acks            int16
	timeoutMs       int32
	deadline        time.Time
	sequence        uint64
	topics          []produceTopic
	parts           []producePart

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

	// The rest is used in the first of the requests that share an append. out counts outstanding appends, plus one while they are sent.
	out      atomic.Int32
	requests []*inbound.Request
	settled  func(produces)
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
		p.sequence = conn.order.sequence.Add(1)
		p.admit(img)
		ps = append(ps, p)
	}
	conn.spread = ps.spread()
	if len(ps) > 0 && (h.relay == nil || !h.awaitRelay(img, ps)) {
		ps.dispatch(img)
	}
}

// dispatch sends consecutive requests of a connection, or queues them behind earlier ones. It reuses the slice.
func (ps produces) dispatch(img metadata.Reader) {
	order := &ps[0].conn.order
	unsent := ps[:0]
	for _, p := range ps {
		due := order.begin(p, img)
		if due {
			p.routePending(img)
		}
		if len(unsent) > 0 && (!due || !unsent.accepts(p)) {
			unsent.send(firstSettled)
			unsent = unsent[len(unsent):]
		}
		if due {
			unsent = append(unsent, p)
		}
	}
	if len(unsent) > 0 {
		unsent.send(firstSettled)
	}
}

// prepare decodes the request, and reports whether it is well-formed.
func (p *produce) prepare() bool {
	r := p.r
	if !p.decode(r) {
		return false
	}
	p.mergeTopics()
	p.dropRepeated()
	if p.transactional && (!p.identified || r.Access.DeniesTransaction(p.transactionalID)) {
		for i := range p.parts {
			p.fail(&p.parts[i], errcode.TransactionalIdAuthorizationFailed)
		}
	}
	p.deadline = r.Arrived.Add(time.Duration(max(p.timeoutMs, 0)) * time.Millisecond)
	return true
}

// decode reads the request. The records stay where they are.
func (p *produce) decode(r *inbound.Request) bool {
	flexible := r.Version >= 9
	in := wire.NewReader(r.Body)
	var id []byte
	id, p.identified = in.NullableString(flexible)
	if len(id) > 0 {
		p.transactionalID = r.Conn.Tenant.Add(string(id))
	}
	p.acks = in.Int16()
	p.timeoutMs = in.Int32()
	for range in.Count(flexible, 2) {
		t := p.conn.decodeTopic(&in, r.Conn.Tenant, r.Version)
		t.parts = in.Count(flexible, 5)
		p.topics = append(p.topics, t)
		for range t.parts {
			part := producePart{topic: int32(len(p.topics) - 1), partition: in.Int32()}
			part.at, part.size = in.Span(flexible)
			in.SkipTags(flexible)
			if in.Failed() {
				return false
			}
			if part.size >= recordbatch.HeaderSize {
				first := recordbatch.Header(r.Body[part.at:])
				part.id, part.nextID = batchIDs(first)
				p.transactional = p.transactional || first.Magic() == recordbatch.Magic && first.IsTransactional()
			}
			p.parts = append(p.parts, part)
		}
		in.SkipTags(flexible)
		if in.Failed() {
			return false
		}
	}
	in.SkipTags(flexible)
	return !in.Failed()
}

// decodeTopic reads a topic's id or its stored name. It allocates only if the name differs from the last one.
func (c *Conn) decodeTopic(in *wire.Reader, prefix tenant.Prefix, version int16) produceTopic {
	if version >= 13 {
		return produceTopic{id: in.Uuid()}
	}
	name := in.String(version >= 9)
	if rest, ok := strings.CutPrefix(c.lastTopic, string(prefix)); !ok || rest != string(name) {
		c.lastTopic = prefix.Add(string(name))
	}
	return produceTopic{name: c.lastTopic}
}

// produceKey identifies a partition as the request does: by topic name or by topic id.
type produceKey struct {
	name      string
	id        uuid.UUID
	partition int32
}

func (p *produce) key(part *producePart) produceKey {
	t := &p.topics[part.topic]
	return produceKey{t.name, t.id, part.partition}
}

// mergeTopics moves the partitions of a topic that is named twice to its first entry, so that the response names it once.
func (p *produce) mergeTopics() {
	if len(p.topics) < 2 {
		return
	}
	first := make(map[produceKey]int32)
	for i := range p.parts {
		part := &p.parts[i]
		t := &p.topics[part.topic]
		key := produceKey{name: t.name, id: t.id}
		if at, seen := first[key]; seen {
			t.parts--
			p.topics[at].parts++
			part.topic = at
		} else {
			first[key] = part.topic
		}
	}
	if len(first) < len(p.topics) {
		slices.SortStableFunc(p.parts, func(a, b producePart) int { return cmp.Compare(a.topic, b.topic) })
	}
}

// dropRepeated keeps the last of what a request has for one partition, as Kafka does: the others are neither written nor answered.
func (p *produce) dropRepeated() {
	if len(p.parts) < 2 {
		return
	}
	last := make(map[produceKey]int, len(p.parts))
	for i := range p.parts {
		last[p.key(&p.parts[i])] = i
	}
	if len(last) == len(p.parts) {
		return
	}
	kept := p.parts[:0]
	for i, part := range p.parts {
		t := &p.topics[part.topic]
		if last[p.key(&part)] == i {
			kept = append(kept, part)
		} else {
			t.parts--
		}
	}
	p.parts = kept
}

func (p *produce) fail(part *producePart, code errcode.Code) {
	part.state = partDone
	part.result = storage.PartitionAppendResult{
		Error: code, BaseOffset: -1, LogAppendTimeMs: -1, LogStartOffset: -1, Leader: storage.NoLeader,
	}
}

// routePending begins an attempt: it finds the nodes of all pending parts.
func (p *produce) routePending(img metadata.Reader) {
	if img.Offset() != p.imageOffset {
		p.admit(img)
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
	overtaken := p.conn.order.checkOvertaking(p, part)
	switch partition := part.knownPartition; {
	case part.state == partRefused:
		part.state = partDone
		if part.result.Error == overQuota {
			p.conn.order.turnedAway(p, part)
		}
	case part.knownTopic == nil && p.r.Version >= 13:
		p.retryLater(part, errcode.UnknownTopicId)
	case partition == nil:
		p.retryLater(part, errcode.UnknownTopicOrPartition)
	case overtaken != errcode.None:
		p.fail(part, overtaken)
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
		if p.target == nil {
			p.target = partition
		} else if !p.mixed {
			p.mixed = !p.waitsAlike(p.target, partition)
		}
	}
}

// admin reports whether the client is one of Kafka's administrative tools.
func (p *produce) admin() bool { return p.r.ClientIDString() == internaltopic.AdminClientID }

// retryLater leaves a part pending, with the error to report if time runs out.
func (p *produce) retryLater(part *producePart, code errcode.Code) {
	p.fail(part, code)
	part.state = partPending
}

// leadershipLost reports whether an error means that somebody else leads the partition now, or soon.
func leadershipLost(code errcode.Code) bool {
	switch code {
	case errcode.NotLeaderOrFollower, errcode.FencedLeaderEpoch, errcode.NetworkException, errcode.BrokerNotAvailable,
		errcode.ReplicaNotAvailable, errcode.LeaderNotAvailable:
		return true
	}
	return false
}

func (p *produce) timeLeftMs(now time.Time) int32 {
	left := p.deadline.Sub(now).Milliseconds()
	return int32(max(0, min(left, int64(max(p.timeoutMs, 0)))))
}

// shouldRetry reports whether any pending part has time left, and still its records. The others keep their last error.
func (p *produce) shouldRetry() bool {
	again := false
	for i := range p.parts {
		part := &p.parts[i]
		if part.state != partPending {
			continue
		}
		if now := p.h.Now(); p.r.Frame != nil && now.Before(p.retryLimit(part, now)) && p.ctx.Err() == nil {
			again = true
			continue
		}
		part.state = partDone
		if leadershipLost(part.result.Error) || part.result.Error == errcode.NotEnoughReplicas {
			p.conn.order.turnedAway(p, part)
		}
	}
	return again
}

// retryLimit returns until when a pending part is retried. Responses leave in order, so the retries hold up the whole connection.
func (p *produce) retryLimit(part *producePart, now time.Time) time.Time {
	if code := part.result.Error; code == errcode.UnknownTopicOrPartition || code == errcode.UnknownTopicId {
		return p.r.Arrived.Add(inbound.UnknownTopicGrace)
	}
	if part.result.Unresolved {
		return p.deadline
	}
	if part.result.Error == errcode.NotEnoughReplicas { // A leader's own refusal is never pending.
		return p.promotionLimit()
	}
	if p.failedAt.IsZero() {
		p.failedAt = now
	}
	img := p.h.Image()
	holdsOthers := p.leaderless(img, part) || p.h.Folded(img, p.r)
	if limit := p.failedAt.Add(inbound.HandoverWait); holdsOthers && limit.Before(p.deadline) {
		return limit
	}
	return p.deadline
}

// errorOfAcksZero returns the error that closes the connection, which makes the client refresh its metadata. A client with a folded
// view would learn nothing from that while the partition has a leader, and would lose the records that it has sent to other nodes.
func (p *produce) errorOfAcksZero() error {
	for i := range p.parts {
		part := &p.parts[i]
		code := part.result.Error
		if code == errcode.None {
			continue
		}
		if img := p.h.Image(); !leadershipLost(code) || p.leaderless(img, part) || !p.h.Folded(img, p.r) {
			return fmt.Errorf("a produce request with acks=0 failed: %s", code.Name())
		}
	}
	return nil
}

func (p *produce) leaderless(img metadata.Reader, part *producePart) bool {
	_, partition := p.find(img, part)
	return partition != nil && partition.Leader < 0
}

func (p *produce) find(img metadata.Reader, part *producePart) (*metadata.Topic, *metadata.Partition) {
	t := &p.topics[part.topic]
	return inbound.PartitionOf(img, t.id, t.name, part.partition)
}
