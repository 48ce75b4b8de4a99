package produce

import (
	"math"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// gap is a batch that went back to the client with a retriable error. The batches that the client had sent behind it get the same
// error, or they would be written before its retry.
type gap struct {
	code errcode.Code
	// lastRead is the sequence of the connection's last request that had been read by then.
	lastRead uint64
	// next identifies the following batch of an idempotent producer, which may still be unread.
	next batchID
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

// turnedAway notes a part that has failed for good with an error that the client will retry.
func (o *produceOrder) turnedAway(p *produce, part *producePart) {
	if p.acks == storage.AcksNone {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.gaps == nil {
		o.gaps = make(map[produceKey]gap)
	}
	o.gaps[p.key(part)] = gap{code: part.result.Error, lastRead: o.sequence.Load(), next: part.nextID}
	o.hasGaps.Store(true)
}

// checkOvertaking returns the error for a part that was sent behind a gap. Any other part closes the gap.
func (o *produceOrder) checkOvertaking(p *produce, part *producePart) errcode.Code {
	if !o.hasGaps.Load() {
		return errcode.None
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	key := p.key(part)
	if g, ok := o.gaps[key]; ok && (p.sequence <= g.lastRead || part.id.idempotent && part.id == g.next) {
		g.next = part.nextID
		o.gaps[key] = g
		return g.code
	}
	delete(o.gaps, key)
	o.hasGaps.Store(len(o.gaps) > 0)
	return errcode.None
}
