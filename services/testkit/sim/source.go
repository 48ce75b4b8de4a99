package sim

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/simulation"
)

// sourceProducers is how many producers write to the source. They have the ids of this cluster's first producers.
const sourceProducers = 4

// source is a partition of the cluster that is mirrored. It is a model, which is never out of reach.
type source struct {
	key kafka.TopicIDPartition
	// batches lack those that compaction has removed.
	batches []recordbatch.Header
	// epochs reach back to offset 0. The last is the leader's.
	epochs     []kafka.EpochStart
	start, end int64
	sequences  [sourceProducers + 1]int32
}

func (s *source) epoch() int32 { return s.epochs[len(s.epochs)-1].Epoch }

func (s *source) epochAt(offset int64) (epoch int32) {
	for _, e := range s.epochs {
		if e.StartOffset <= offset {
			epoch = e.Epoch
		}
	}
	return epoch
}

// grow lets things happen at the source until the faults end.
func (w *World) grow(s *source) {
	w.after(w.between(10*time.Millisecond, 150*time.Millisecond), func() {
		if w.healed {
			return
		}
		switch at := w.draw(1000); {
		case at < 50:
			w.electAtSource(s, s.end)
		case at < 50+w.mirroring.truncations:
			w.truncateSource(s)
		case at < 70 && len(s.batches) > 0:
			s.start = max(s.start, pick(w, s.batches).BaseOffset())
		case at < 110:
			w.compactSource(s)
		case at < 190:
			s.end += int64(1 + w.draw(5))
		default:
			w.produceAtSource(s)
		}
		w.grow(s)
	})
}

func (w *World) electAtSource(s *source, end int64) {
	epoch := s.epoch() + 1
	if w.chance(5) {
		epoch += mirror.EpochLead
	}
	s.epochs = append(slices.DeleteFunc(s.epochs, func(e kafka.EpochStart) bool { return e.StartOffset >= end }), kafka.EpochStart{Epoch: epoch, StartOffset: end})
	s.end = end
}

// truncateSource is an unclean election.
func (w *World) truncateSource(s *source) {
	kept := len(s.batches) - 1 - w.draw(6)
	if kept < 0 || s.batches[kept].BaseOffset() < s.start {
		return
	}
	w.note("FAULT: the source of partition %d loses its records from offset %d", s.key.Partition, s.batches[kept].BaseOffset())
	w.electAtSource(s, s.batches[kept].BaseOffset())
	s.batches = s.batches[:kept]
}

// compactSource removes one of the last batches, which some replicas of the mirror may have already.
func (w *World) compactSource(s *source) {
	if i := len(s.batches) - 1 - w.draw(8); i >= 0 && !s.batches[i].IsTransactional() {
		w.note("the source of partition %d compacts offset %d", s.key.Partition, s.batches[i].BaseOffset())
		w.checker.batches[s.batches[i].BaseTimestamp()].origin.compacted = true
		s.batches = slices.Delete(s.batches, i, i+1)
	}
}

// produceAtSource adds a batch or a marker. The producers with even ids are transactional.
func (w *World) produceAtSource(s *source) {
	id := int64(1 + w.draw(sourceProducers))
	b := &batch{pid: -1, count: int32(1 + w.draw(3)), key: s.key, acknowledged: -1, origin: &origin{offset: s.end, transaction: -1}}
	w.checker.newBatch(b)
	o := recordbatch.NewOptions()
	o.ProducerID = id
	o.ProducerEpoch = int16(id / 3)
	o.BaseSequence = s.sequences[id]
	o.Transactional = id%2 == 0
	var bytes recordbatch.Header
	if o.Transactional && w.chance(30) {
		marker := recordbatch.EndTxnMarker{Type: pick(w, []recordbatch.ControlType{recordbatch.Abort, recordbatch.Commit}), CoordinatorEpoch: 9}
		bytes = recordbatch.MarkerBatch(id, o.ProducerEpoch, marker, b.id)
	} else {
		bytes = b.encodeWith(o)
		s.sequences[id] += b.count
	}
	if o.Transactional {
		b.origin.transaction = id
	}
	bytes.SetBaseOffset(s.end)
	bytes.SetLeaderEpoch(s.epoch())
	s.batches = append(s.batches, bytes)
	s.end = bytes.NextOffset()
}

// read returns some batches from an offset on, and the offset after them.
func (s *source) read(from int64, count int) (records []byte, next int64) {
	next = from
	for _, b := range s.batches {
		if b.BaseOffset() >= from && count > 0 {
			records = append(records, b...)
			next = b.NextOffset()
			count--
		}
	}
	return records, next
}

// commonEnd returns the offset up to which a mirror's log has the source's history.
func (s *source) commonEnd(log *simulation.MirrorLog) int64 {
	end := log.GetEndOffset()
	for _, own := range slices.Backward(log.GetEpochs()) {
		i := slices.IndexFunc(s.epochs, func(e kafka.EpochStart) bool { return e.Epoch == own.GetEpoch() })
		switch {
		case i < 0:
			end = min(end, own.GetStartOffset())
		case i+1 < len(s.epochs):
			return min(end, s.epochs[i+1].StartOffset)
		default:
			return min(end, s.end)
		}
	}
	return min(end, s.end)
}
