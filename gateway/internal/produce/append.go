package produce

import (
	"iter"
	"slices"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// This file builds the appends for routed Produce requests, one for each leader, and distributes the results. A part is one partition's
// batch in a request. An attempt sends all parts that have a leader. A part whose leader has changed is then pending, and order.go sends it
// in a further attempt.

// produces are consecutive requests of a connection that share one append. A request with several leaders is always alone.
type produces []*produce

// accepts reports whether a routed request can join. An append is answered as a whole, so requests share one only if they wait
// for the same nodes for the same time.
func (ps produces) accepts(p *produce) bool {
	first := ps[0]
	return first.shareable() && p.shareable() && p.acks == first.acks && p.timeoutMs == first.timeoutMs && p.waitsAlike(first.target, p.target)
}

// shareable excludes requests for which the append carries something of their own: a transactional id, or the times of a trace.
func (p *produce) shareable() bool {
	return p.target != nil && !p.mixed && !p.transactional && p.transactionalID == "" && p.r.Trace == nil
}

// waitsAlike reports whether the request's acks need the same nodes for two partitions.
func (p *produce) waitsAlike(a, b *metadata.Partition) bool {
	if a.Leader != b.Leader {
		return false
	}
	if p.acks != storage.AcksAll {
		return true
	}
	isOnlyInA := func(id int32) bool { return !slices.Contains(b.ISR, id) }
	return len(a.ISR) == len(b.ISR) && !slices.ContainsFunc(a.ISR, isOnlyInA)
}

// send makes one attempt with the routed parts. It calls afterAttempt once each has a result or is pending again, which may be before
// send returns.
func (ps produces) send(afterAttempt func(produces)) {
	first := ps[0]
	now := first.h.Now()
	for _, p := range ps {
		if p.sentAt.IsZero() {
			p.sentAt = now
		}
	}
	first.afterAttempt = afterAttempt
	// A node may answer at once, and the last answer hands the requests on. The extra count keeps them ours until this function ends.
	first.outstanding.Store(int32(len(first.nodes)) + 1)
	for _, node := range first.nodes {
		ps.sendTo(now, node)
	}
	for _, p := range ps {
		// The answer may wait for followers for long, and the client has the records for a retry too.
		if !p.r.Lease.Spare && len(p.nodes) > 0 {
			p.r.DropFrame()
		}
	}
	ps.appendDone()
}

func (ps produces) sendTo(now time.Time, node int32) {
	h := ps[0].h
	to, err := h.Storage(node)
	if err != nil {
		for p, part := range ps.partsOf(node) {
			p.retryLater(part, errcode.NotLeaderOrFollower)
		}
		ps.appendDone()
		return
	}
	o := ps.newOutgoing(now, node, to)
	done := ps[0].sampledAppend(now, node, o, func(*storage.AppendResult) { ps.appendDone() })
	o.done = h.tracedAppend(ps[0].r.Trace, node, o.req, done)
	ps[0].conn.backlogs.send(node, o)
}

// partsOf yields the parts that go to a node in this attempt. It reads the node first, because another node's backlog may be taking
// its own parts out of the attempt.
func (ps produces) partsOf(node int32) iter.Seq2[*produce, *producePart] {
	return func(yield func(*produce, *producePart) bool) {
		for _, p := range ps {
			for i := range p.parts {
				if part := &p.parts[i]; part.node == node && part.attempt == p.attempts && !yield(p, part) {
					return
				}
			}
		}
	}
}

func (ps produces) appendRequest(now time.Time, node int32) *storage.AppendRequest {
	first := ps[0]
	n := 0
	for range ps.partsOf(node) {
		n++
	}
	req := &storage.AppendRequest{
		Acks:            first.acks,
		TimeoutMs:       first.timeLeftMs(now),
		MetadataOffset:  first.imageOffset,
		WriterEpoch:     storage.NoWriterEpoch,
		APIVersion:      first.r.Version,
		TransactionalID: first.transactionalID,
		Chain:           ps[len(ps)-1].chain,
		Partitions:      make([]storage.PartitionAppend, 0, n),
	}
	if first.isAdminTool() {
		req.WriterEpoch = storage.AdminWriterEpoch
	}
	buffers := make(storage.Buffers, 0, n)
	for p, part := range ps.partsOf(node) {
		batch := storage.PartitionAppend{TopicID: part.result.TopicID, Partition: part.partition, Reference: part.reference}
		referenceIsEnough := part.reference != nil && part.resolver == node
		if !referenceIsEnough {
			buffers = append(buffers, p.records(part))
			k := len(buffers)
			batch.Records = buffers[k-1 : k : k]
		}
		req.Partitions = append(req.Partitions, batch)
	}
	return req
}

// records returns a part's bytes, which the caller must free.
func (p *produce) records(part *producePart) mem.Buffer {
	at := p.r.BodyAt + part.at
	return p.r.Frame.Slice(at, at+part.size)
}

// takeResults distributes a node's results, which are in the order of its parts.
func (ps produces) takeResults(node int32, results []storage.PartitionAppendResult) {
	for p, part := range ps.partsOf(node) {
		if len(results) == 0 {
			return
		}
		part.result = results[0]
		results = results[1:]
		p.h.referenceAnswered(node, part)
		if p.r.Version < 13 {
			part.result.Error = inbound.ByName(part.result.Error)
		}
		// The old leader may have written a batch whose outcome is unknown. The next one drops a second copy only if it is idempotent.
		cannotDuplicate := !part.result.OutcomeUnknown || part.id.idempotent
		if leadershipLost(part.result.Error) && cannotDuplicate {
			p.keepPending(part)
		} else {
			p.conclude(part)
		}
	}
}

// appendDone counts an append as answered. The last call ends the attempt.
func (ps produces) appendDone() {
	if first := ps[0]; first.outstanding.Add(-1) == 0 {
		first.afterAttempt(ps)
	}
}

// finish sends the responses and releases the requests.
func (ps produces) finish() {
	first := ps[0]
	h := first.h
	now := h.Now()
	var waited time.Duration
	if !first.sentAt.IsZero() {
		waited = now.Sub(first.sentAt)
	}
	for _, p := range ps {
		p.r.Waited = waited
		if p.acks == storage.AcksNone {
			p.r.Err = p.errorOfAcksZero()
		} else {
			p.r.Response = p.response()
		}
		first.requests = append(first.requests, p.r)
	}
	if !first.delayed { // The relay's delay says nothing about the load that remote reads cause.
		h.Pacer.Produced(first.r.Arrived)
	}
	first.done(first.requests)
	for _, p := range ps {
		h.recycle(p)
	}
}

// tracedAppend returns the callback of an append. For a traced request it first notes the slowest partition.
func (h *Handler) tracedAppend(
	t *trace.Trace, node int32, req *storage.AppendRequest, done func(*storage.AppendResult),
) func(*storage.AppendResult) {
	if t == nil {
		return done
	}
	req.Timed = true
	began := t.Now()
	return func(res *storage.AppendResult) {
		call := trace.Call{Service: trace.Storage, Node: node}
		topicID := uuid.Zero
		for i := range res.Partitions {
			p := &res.Partitions[i]
			if p.Times.TotalUs() >= call.Append.TotalUs() {
				call.Append = p.Times
				call.Partition = p.Partition
				topicID = p.TopicID
			}
			if p.Error != errcode.None {
				call.Err = p.Error.Err()
			}
		}
		call.Topic = h.topicLabel(topicID)
		t.Add(began, call)
		done(res)
	}
}

func (h *Handler) topicLabel(id uuid.UUID) string {
	if t := h.Image().Topic(id); t != nil {
		return t.Name
	}
	return id.String()
}
