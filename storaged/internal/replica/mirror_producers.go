package replica

import (
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// The state of the source's producers outlasts a mirror, so that their retries are recognized here. A producer of this cluster may
// have one of their ids, though. This file keeps it from being taken for the other.

// repeatsMirrored reports whether a batch with the sequence numbers of a mirrored one also has its records.
func (r *Replica) repeatsMirrored(h recordbatch.Header, original producerstate.Duplicate) bool {
	stored, err := r.Log().HeaderOf(original.LastOffset)
	if err != nil || stored == nil {
		return h.MaxTimestamp() == original.TimestampMs
	}
	rewritten := stored.TimestampType() == recordbatch.LogAppendTime || stored.Compression() != h.Compression()
	return stored.CRC() == h.CRC() || rewritten && stored.BaseTimestamp() == h.BaseTimestamp()
}

// checkDuplicate refuses a batch that only looks like a mirrored one.
func (r *Replica) checkDuplicate(h recordbatch.Header, original producerstate.Duplicate) error {
	if original.LastOffset >= r.mirrorEnd() || r.repeatsMirrored(h, original) {
		return nil
	}
	return errcode.OutOfOrderSequenceNumber.Errorf("producer %d of the mirror's source has written other records with sequence %d",
		h.ProducerID(), h.BaseSequence())
}

// continuesLocally reports whether a producer's last batch is transactional, and follows the mirror's end. A leader that did not know
// the mirrored transaction has then let a local one begin under its id, which only its coordinator may end.
func (r *Replica) continuesLocally(id, mirrorEnd int64) bool {
	p, _ := r.Log().Producers().LastWriteOf(id)
	if p.LastOffset < mirrorEnd {
		return false
	}
	stored, err := r.Log().HeaderOf(p.LastOffset)
	return err == nil && stored != nil && stored.IsTransactional()
}

// hasSourcesCoordinator reports whether such a local transaction is open. No handover has then removed the source's coordinator epoch.
func (r *Replica) hasSourcesCoordinator(id int64) bool {
	p, known := r.Log().Producers().LastWriteOf(id)
	end := r.mirrorEnd()
	return known && 0 <= p.TxnStart && p.TxnStart < end && r.continuesLocally(id, end)
}

// handOverProducerID resets the mirrored state of an id under which another producer starts. It writes abort markers, which end no
// transaction, but set the producer's epoch and coordinator epoch in every release that replays them.
func (r *Replica) handOverProducerID(now time.Time, a appendEvent) {
	it := recordbatch.IterateBuffers(a.op.req.Partitions[a.index].Records)
	if r.mirror.Own.SealEpoch == 0 || a.op.marker != nil || !it.Next() {
		return
	}
	h := it.Header()
	if h.Magic() != recordbatch.Magic || !h.HasProducerID() || h.BaseSequence() != 0 || h.ProducerEpoch() < 0 {
		return
	}
	r.write(now) // The producer's state must include its staged batches.
	p, known := r.Log().Producers().LastWriteOf(h.ProducerID())
	inherited := p.LastOffset < r.mirrorEnd() && (p.LastOffset >= 0 || p.LastTimestampMs < r.mirror.SinceMs)
	if !known || !inherited || p.TxnStart >= 0 || r.admit(a.op) != nil || !it.CheckCRC() {
		return
	}
	reset := producerstate.Producer{ID: p.ID, Epoch: h.ProducerEpoch()}
	switch {
	case p.Epoch == reset.Epoch && p.LastOffset >= 0:
		original := r.Log().Producers().Status(h).Duplicate
		if !original.Found || !r.repeatsMirrored(h, original) {
			// Only a change of the epoch forgets the sequence numbers. The next leader may have only the first marker, so its
			// timestamp must still say that the state is inherited. Otherwise its epoch would fence the producer.
			r.appendAborts(now, []producerstate.Producer{{ID: p.ID, Epoch: reset.Epoch ^ 1}, reset}, r.mirror.SinceMs-1)
		}
	case p.Epoch > reset.Epoch, h.IsTransactional() && p.CoordinatorEpoch > 0:
		r.appendAborts(now, []producerstate.Producer{reset}, now.UnixMilli())
	}
}
