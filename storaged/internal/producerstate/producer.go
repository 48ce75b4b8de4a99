package producerstate

import (
	"math"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// rememberedBatches is how many batches per producer are kept for duplicate detection.
const rememberedBatches = 5

// Duplicate locates the original of a retried batch.
type Duplicate struct {
	Found       bool
	BaseOffset  int64
	LastOffset  int64
	TimestampMs int64
}

// Producer is the state of a producer, for DescribeProducers.
type Producer struct {
	ID               int64
	Epoch            int16
	LastSequence     int32
	LastTimestampMs  int64
	CoordinatorEpoch int32
	// TxnStart is the first offset of the open transaction; -1 for none.
	TxnStart int64
}

// AbortMarker returns a stamped abort marker with the producer's epochs.
func (p *Producer) AbortMarker(offset int64, leaderEpoch int32, timestampMs int64) []byte {
	marker := recordbatch.EndTxnMarker{Type: recordbatch.Abort, CoordinatorEpoch: max(0, p.CoordinatorEpoch)}
	h := recordbatch.Header(recordbatch.MarkerBatch(p.ID, p.Epoch, marker, timestampMs))
	h.SetBaseOffset(offset)
	h.SetLeaderEpoch(leaderEpoch)
	return h
}

// LastWrite is a producer's state with the place of its last batch.
type LastWrite struct {
	Producer
	// LastOffset is that of the last batch in the producer's epoch; -1 for none.
	LastOffset int64
}

// batchInfo is a batch that a producer wrote.
type batchInfo struct {
	lastSequence int32
	offsetDelta  int32
	lastOffset   int64
	timestamp    int64
}

func (b *batchInfo) firstSequence() int32 {
	return recordbatch.DecrementSequence(b.lastSequence, b.offsetDelta)
}

// producer is what the log knows about one producer id.
type producer struct {
	id               int64
	epoch            int16
	coordinatorEpoch int32
	lastTimestamp    int64
	// txnStart is the first offset of the open transaction; -1 for none.
	txnStart int64
	// batches holds the latest batches of the current epoch, oldest first.
	batches [rememberedBatches]batchInfo
	n       int
	// idleSinceMs is when Evict first saw the producer as it is now; 0 if it has not. Records' timestamps cannot tell
	// that, since clients choose them.
	idleSinceMs int64
}

func newProducer(id int64) producer {
	return producer{id: id, epoch: recordbatch.NoProducerEpoch, coordinatorEpoch: -1, lastTimestamp: recordbatch.NoTimestamp, txnStart: -1}
}

func (p *producer) lastSequence() int32 {
	if p.n == 0 {
		return recordbatch.NoSequence
	}
	return p.batches[p.n-1].lastSequence
}

// lastOffset is that of the last batch in the producer's epoch; -1 for none.
func (p *producer) lastOffset() int64 {
	if p.n == 0 {
		return -1
	}
	return p.batches[p.n-1].lastOffset
}

func (p *producer) describe() Producer {
	return Producer{
		ID: p.id, Epoch: p.epoch, LastSequence: p.lastSequence(), LastTimestampMs: p.lastTimestamp,
		CoordinatorEpoch: p.coordinatorEpoch, TxnStart: p.txnStart,
	}
}

func (p *producer) setEpoch(epoch int16) {
	if p.epoch != epoch {
		p.epoch = epoch
		p.n = 0
	}
}

func (p *producer) addBatch(h recordbatch.Header) {
	p.setEpoch(h.ProducerEpoch())
	if p.n == rememberedBatches {
		copy(p.batches[:], p.batches[1:])
		p.n--
	}
	p.batches[p.n] = batchInfo{
		lastSequence: h.LastSequence(), offsetDelta: h.LastOffsetDelta(), lastOffset: h.LastOffset(), timestamp: h.MaxTimestamp(),
	}
	p.n++
	p.lastTimestamp = h.MaxTimestamp()
	if h.IsTransactional() && p.txnStart < 0 {
		p.txnStart = h.BaseOffset()
	}
}

func (p *producer) duplicate(h recordbatch.Header) Duplicate {
	if p.epoch != h.ProducerEpoch() {
		return Duplicate{}
	}
	for i := range p.batches[:p.n] {
		b := &p.batches[i]
		if b.firstSequence() == h.BaseSequence() && b.lastSequence == h.LastSequence() {
			return Duplicate{Found: true, BaseOffset: b.lastOffset - int64(b.offsetDelta), LastOffset: b.lastOffset, TimestampMs: b.timestamp}
		}
	}
	return Duplicate{}
}

// admit reports whether a data batch may follow what the producer has written.
func (p *producer) admit(h recordbatch.Header, origin recordbatch.Origin) error {
	if h.ProducerEpoch() < p.epoch {
		return errcode.InvalidProducerEpoch.Errorf("Epoch of producer %d is %d, which is smaller than the last seen epoch %d",
			p.id, h.ProducerEpoch(), p.epoch)
	}
	if origin == recordbatch.FromClient {
		if err := p.admitSequence(h); err != nil {
			return err
		}
	}
	if p.txnStart >= 0 && !h.IsTransactional() {
		return errcode.InvalidTxnState.Errorf("Expected transactional write from producer %d at offset %d", p.id, h.BaseOffset())
	}
	return nil
}

func (p *producer) admitSequence(h recordbatch.Header) error {
	first := h.BaseSequence()
	if h.ProducerEpoch() != p.epoch {
		if first != 0 && p.epoch != recordbatch.NoProducerEpoch {
			return errcode.OutOfOrderSequenceNumber.Errorf("Invalid sequence number for new epoch of producer %d at offset %d: "+
				"%d (request epoch), %d (seq. number), %d (current producer epoch)", p.id, h.BaseOffset(), h.ProducerEpoch(), first, p.epoch)
		}
		return nil
	}
	last := p.lastSequence()
	if int64(first) == int64(last)+1 || first == 0 && last == math.MaxInt32 {
		return nil
	}
	return errcode.OutOfOrderSequenceNumber.Errorf("Out of order sequence number for producer %d at offset %d: "+
		"%d (incoming seq. number), %d (current end sequence number)", p.id, h.BaseOffset(), first, last)
}
