package produce

import (
	"encoding/binary"
	"math"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/storage"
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

// batchID is a producer id and epoch, as they are encoded, with a sequence number. It is zero for other producers.
type batchID struct {
	producer   [batchSequenceAt - batchProducerIDAt]byte
	sequence   uint32
	idempotent bool
}

// batchIDs returns the id of a batch, and that of its successor. Only with an id does the leader know a batch when it comes again.
func batchIDs(b []byte) (own, next batchID) {
	if b[batchMagicAt] != 2 || int64(binary.BigEndian.Uint64(b[batchProducerIDAt:])) < 0 {
		return own, next
	}
	own.idempotent, own.sequence = true, binary.BigEndian.Uint32(b[batchSequenceAt:])
	copy(own.producer[:], b[batchProducerIDAt:])
	next = own
	next.sequence = (own.sequence + binary.BigEndian.Uint32(b[batchLastDeltaAt:]) + 1) & math.MaxInt32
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
