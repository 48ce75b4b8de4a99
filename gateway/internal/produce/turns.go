package produce

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/quota/fairqueue"
)

// When a storage node is saturated, tenants share it fairly: an append needs a turn from the node's fairqueue.Queue before it is sent, and
// holds the turn until it is answered. Usually there is a turn at once. Otherwise the append waits in its connection's backlog for that
// node, and the connection's later appends to the node wait behind it, which keeps their order. A part is one partition's batch in a
// Produce request.

// burstBytes is how much a connection may have unanswered before it counts as a burst. It is the largest request of Kafka's producers by
// default, and a broker of Kafka takes one request of a connection at a time.
const burstBytes = 1 << 20

// A client's timeout runs once its request has left it, so a connection is not read while its backlogs are long. They may have
// leastBacklogBytes, and more while their appends wait for less than backlogTime: on a fast path, reading ahead does no harm.
const (
	leastBacklogBytes = 2 * burstBytes
	backlogTime       = 2 * time.Second
)

// outgoing is an append, from its routing until its answer.
type outgoing struct {
	conn *Conn
	// requests have their parts for the node in it.
	requests produces
	node     int32
	to       storage.Node
	req      *storage.AppendRequest
	done     func(*storage.AppendResult)

	// gone reports whether the client has disconnected.
	gone func() bool

	// queue gives the turn. asked says whose append it is, its size, and which disks and followers it will use.
	queue *fairqueue.Queue
	asked fairqueue.Request
	// waited is how long it was in a backlog.
	waited time.Duration
	// nodeBytes counts all outgoing appends of its node.
	nodeBytes *atomic.Int64
}

// newOutgoing builds a node's append. The caller sets done.
func (ps produces) newOutgoing(now time.Time, node int32, to storage.Node) *outgoing {
	h := ps[0].h
	o := &outgoing{conn: ps[0].conn, requests: ps, node: node, to: to, req: ps.appendRequest(now, node), nodeBytes: h.bytesFor(node)}
	o.gone = ps[0].r.Conn.Gone
	o.asked.Tenant = ps[0].r.Conn.Tenant
	waitsForFollowers := false
	for p, part := range ps.partsOf(node) {
		o.asked.Bytes += int64(part.size)
		o.asked.Path.AddDisk(part.knownPartition, node)
		if p.acks == storage.AcksAll {
			o.asked.Path.AddFollowers(part.knownPartition)
			waitsForFollowers = waitsForFollowers || len(part.knownPartition.ISR) > 1
		}
		if part.reference != nil {
			o.asked.Path.AddRelay()
		}
	}
	// A leader writes whatever it gets. A burst that its followers cannot copy in time would time out there and be written again, and
	// other producers would wait behind all of it. So a burst takes turns even in a cluster without tenants.
	unansweredBytes := o.count(o.asked.Bytes)
	if waitsForFollowers && unansweredBytes > burstBytes {
		o.queue = h.Turns.Burst(node)
	} else {
		o.queue = h.Turns.Node(fairqueue.Appends, node)
	}
	return o
}

// count changes the bytes that the append's node and connection have unanswered, and returns the connection's.
func (o *outgoing) count(bytes int64) int64 {
	o.nodeBytes.Add(bytes)
	return o.conn.unansweredBytes.Add(bytes)
}

// withhold takes out the batches that would overtake one which has failed since they were routed; see gap.go. If none is left, it answers
// the append and reports true.
func (o *outgoing) withhold() bool {
	if !o.conn.gaps.exist.Load() {
		return false
	}
	rest := o.req.Partitions
	kept := rest[:0]
	for p, part := range o.requests.partsOf(o.node) {
		batch := rest[0]
		rest = rest[1:]
		if !p.holdBack(part) {
			kept = append(kept, batch)
			continue
		}
		part.attempt = 0
		batch.Records.Free()
		o.asked.Bytes -= int64(part.size)
		o.count(-int64(part.size))
	}
	o.req.Partitions = kept
	if len(kept) > 0 {
		return false
	}
	o.done(&storage.AppendResult{})
	return true
}

// send passes the append to its node, and ends the turn when the answer comes.
func (o *outgoing) send(turn *fairqueue.Turn) {
	if o.withhold() {
		turn.End(0)
		return
	}
	o.to.Append(o.req, func(res *storage.AppendResult) {
		// The end of the turn lets the next append go, which must find the gaps that these results open.
		o.requests.takeResults(o.node, res.Partitions)
		turn.End(o.asked.Bytes)
		o.count(-o.asked.Bytes)
		o.done(res)
	})
}

// drop answers an append that is not sent.
func (o *outgoing) drop() {
	res := &storage.AppendResult{}
	for i := range o.req.Partitions {
		p := &o.req.Partitions[i]
		p.Records.Free()
		res.Partitions = append(res.Partitions, storage.PartitionAppendResult{TopicID: p.TopicID, Partition: p.Partition, Error: errcode.RequestTimedOut})
	}
	o.requests.takeResults(o.node, res.Partitions)
	o.count(-o.asked.Bytes)
	o.done(res)
}

// backlogs are a connection's appends that wait for their turn, in order for each node. Only the first of a backlog asks for a
// turn, and it stays there until the node has it, so that nothing overtakes it. The zero value is ready to use.
type backlogs struct {
	mu     sync.Mutex
	byNode map[int32][]waiting
	// bytes is the size of all waiting appends, and extraBytes how far that may exceed leastBacklogBytes.
	bytes, extraBytes int64
	// hasRoom is nil unless bytes is beyond that limit, and is closed when it no longer is.
	hasRoom chan struct{}
}

type waiting struct {
	*outgoing
	since time.Time
}

// AwaitBacklog returns when the connection's next Produce request may be read, or ctx has ended.
func (c *Conn) AwaitBacklog(ctx context.Context) {
	c.backlogs.mu.Lock()
	hasRoom := c.backlogs.hasRoom
	c.backlogs.mu.Unlock()
	if hasRoom == nil {
		return
	}
	select {
	case <-hasRoom:
	case <-ctx.Done():
	}
}

// add counts an append that begins to wait. The mutex is held.
func (b *backlogs) add(bytes int64) {
	b.bytes += bytes
	if b.hasRoom == nil && b.bytes > leastBacklogBytes+b.extraBytes {
		b.hasRoom = make(chan struct{})
	}
}

// remove counts an append whose wait is over, and adapts the limit to the length of that wait. The mutex is held.
func (b *backlogs) remove(bytes int64, waited time.Duration) {
	b.bytes -= bytes
	switch {
	case b.bytes == 0: // The path may be slower at the next burst.
		b.extraBytes = 0
	case waited >= backlogTime:
		b.extraBytes = max(0, b.extraBytes-bytes)
	case b.hasRoom != nil:
		b.extraBytes += bytes
	}
	if b.hasRoom != nil && b.bytes <= leastBacklogBytes+b.extraBytes {
		close(b.hasRoom)
		b.hasRoom = nil
	}
}

// isAbandoned reports whether the client has given up during a long wait. It or its successor may have written newer records on
// another connection, which this append must not follow. A client with acks=0 sends nothing again.
func (w waiting) isAbandoned() bool {
	return time.Since(w.since) >= inbound.LapseAfter && w.req.Acks != storage.AcksNone && w.gone()
}

// sendInTurn reports false if the client has given the append up, which the caller must then drop.
func (w waiting) sendInTurn() bool {
	if w.isAbandoned() {
		return false
	}
	if w.withhold() { // An append of which nothing is left needs no turn.
		return true
	}
	// Closing the connection must not be a way past the queue.
	turn := w.queue.Wait(context.Background(), w.asked)
	if w.isAbandoned() {
		turn.End(0)
		return false
	}
	w.waited = time.Since(w.since)
	w.send(turn)
	return true
}

// send passes an append to its node, now or later. It does not block.
func (b *backlogs) send(node int32, o *outgoing) {
	if turn := b.turnOrEnqueue(node, o); turn != nil {
		o.send(turn)
	}
}

// turnOrEnqueue returns a turn if the node's backlog is empty and the queue has one at once. Otherwise it adds the append to the backlog,
// and returns nil.
func (b *backlogs) turnOrEnqueue(node int32, o *outgoing) *fairqueue.Turn {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.byNode[node]) == 0 {
		if turn := o.queue.Try(o.asked); turn != nil {
			return turn
		}
		go b.workOff(node)
	}
	if b.byNode == nil {
		b.byNode = map[int32][]waiting{}
	}
	b.byNode[node] = append(b.byNode[node], waiting{o, time.Now()})
	b.add(o.asked.Bytes)
	return nil
}

// workOff sends the appends of a node's backlog in order, each in its turn. It runs on a goroutine of its own until the backlog is empty.
func (b *backlogs) workOff(node int32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	abandoned := false
	for len(b.byNode[node]) > 0 {
		first := b.byNode[node][0]
		bytes := first.asked.Bytes // Sending may withhold some of them.
		b.mu.Unlock()
		sent := false
		if !abandoned || first.req.Acks == storage.AcksNone { // What follows a dropped append would leave a gap.
			sent = first.sendInTurn()
		}
		if !sent {
			abandoned = true
			first.drop()
		}
		b.mu.Lock()
		b.byNode[node][0] = waiting{}
		b.byNode[node] = b.byNode[node][1:]
		b.remove(bytes, time.Since(first.since))
	}
	delete(b.byNode, node)
}

func (h *Handler) bytesFor(node int32) *atomic.Int64 {
	bytes, ok := h.outgoingBytes.Load(node)
	if !ok {
		bytes, _ = h.outgoingBytes.LoadOrStore(node, new(atomic.Int64))
	}
	return bytes.(*atomic.Int64)
}

// CollectQueues reports the bytes on their way to each node.
func (h *Handler) CollectQueues(to *telemetry.Scrape) {
	for node, bytes := range h.outgoingBytes.Range {
		to.Gauge("chancery_gateway_append_queued_bytes", "Records that wait for their turn at a storage node, or for its answer.",
			bytes.(*atomic.Int64).Load(), "node", strconv.Itoa(int(node.(int32))))
	}
}
