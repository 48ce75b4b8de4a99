package replica

import (
	"fmt"
	"slices"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/partition"
	"chancery.example/chancery.git/storaged/internal/producerstate"
	"chancery.example/chancery.git/storaged/internal/space"
)

// A mirror is a topic whose batches are copied from another cluster, or from a recovery point, with their offsets and leader epochs.
// partition.Mirror decides what follows from a mirror's state. This file carries that out: it appends mirrored batches, truncates the log
// where that is needed, and aborts the transactions that are open when the mirror ends.

// setMirror takes the topic's state before a registration is applied, and reports whether the log is still usable.
func (r *Replica) setMirror(state *mirror.Topic, reg *metadata.Partition) bool {
	begins := state.IsMirror() && !r.mirror.IsMirror() && r.machine.LeaderEpoch() >= 0
	r.mirror = partition.MirrorOf(state, r.key.Partition)
	r.machine.SetMirror(state.IsMirror())
	var err error
	if begins {
		err = r.Log().TruncateTo(r.machine.LogEnd()) // It drops an epoch in which this replica led and wrote nothing.
	}
	if cut := r.mirror.DueCut(r.machine, reg); err == nil && cut != nil && *cut < r.mirrorEnd() {
		r.env.Logger.Warn("dropping the end of a mirror, as the operator has asked", "partition", r.String(), "from", r.machine.LogEnd(), "to", *cut)
		// What is known of followers, waiting appends and readers is about the old log.
		r.apply(r.machine.GoOffline(errcode.NotLeaderOrFollower))
		err = r.truncateTo(max(0, *cut))
	}
	if err == nil && r.machine.DistrustsTail(reg) && r.machine.HighWatermark() < r.mirrorEnd() {
		r.apply(r.machine.GoOffline(errcode.NotLeaderOrFollower))
		err = r.truncateTo(r.machine.HighWatermark())
	}
	if err != nil {
		r.fail(err)
	}
	return !r.failed
}

// mirrorEnd returns the offset after the last mirrored record; 0 if the partition never was a mirror.
func (r *Replica) mirrorEnd() int64 {
	return r.mirror.End(r.machine, func(seal int32) int64 { return r.Log().EndOffsetAsLeader(seal-1, seal).EndOffset })
}

// appendMirrored writes one partition of a mirrored append. Nothing may be staged.
func (r *Replica) appendMirrored(now time.Time, a appendEvent) {
	part := &a.op.req.Partitions[a.index]
	before := r.machine.LogEnd()
	if err := r.admitMirrored(a.op, part); err != nil {
		r.refuse(a, err)
		return
	}
	a.op.decided(a.index)
	result := appendResult{baseOffset: before, logAppendTimeMs: -1}
	bytes := int64(part.Records.Len())
	start := part.StartOffset
	if it := recordbatch.IterateBuffers(part.Records); it.Next() {
		result.baseOffset = it.Header().BaseOffset()
	}
	records, err := r.Log().AppendMirrored(&log.Mirrored{
		Records: part.Records, LeaderEpoch: r.machine.LeaderEpoch(), SkipTo: part.SkipTo, StartOffset: start,
		LostBelow: r.mirror.Own.StartOffset,
	})
	if code := errcode.Of(err); code == errcode.CorruptMessage || code == errcode.InvalidRecord || code == errcode.FencedLeaderEpoch {
		r.refuse(a, err)
		return
	}
	a.op.free(a.index)
	if err == nil {
		r.countIn(bytes, records)
		if restart := r.Log().LogStartOffset(); restart > before {
			r.machine.Restarted(restart, restart)
			r.Log().SetRemoteEndOffset(0)
		}
		r.limitCommits(now)
		r.apply(r.machine.Appended(now, r.Log().LogEndOffset()))
		err = r.followStart(min(start, r.machine.HighWatermark()))
	}
	if err != nil {
		a.op.settle(a.index, func(p *storage.PartitionAppendResult) {
			p.Error = errcode.KafkaStorageError
			p.OutcomeUnknown = true
		})
		r.fail(fmt.Errorf("append mirrored records: %w", err))
		return
	}
	result.logStart = r.machine.LogStart()
	r.acks.add(waitingAck{a, r.machine.LogEnd(), result, now})
	r.acks.acknowledge(r.machine.HighWatermark())
	a.op.replicating(a.index)
}

// admitMirrored returns why a mirrored append must be refused, or nil. Its last check is the tenant's storage limit.
func (r *Replica) admitMirrored(op *AppendOp, part *storage.PartitionAppend) error {
	if !op.req.CheckEndOffset || op.req.Acks != storage.AcksAll {
		return errcode.InvalidRequest.Errorf("a mirrored append must check the end offset, and wait for all in-sync replicas")
	}
	if err := r.admit(op); err != nil {
		return err
	}
	if !r.machine.Settled() {
		// The follower could keep other batches at these offsets through the next election. Nothing can be committed without it anyway.
		return errcode.NotEnoughReplicas.Errorf("an in-sync follower of %s has not fetched from its new leader yet", r)
	}
	if err := r.checkEndOffset(part, r.machine.LogEnd()); err != nil || r.room.tally == nil || part.Records.Len() == 0 {
		return err
	}
	if restore := r.mirror.Restoring(); restore != nil && restore.Cluster {
		return nil // The tenant has had these records, and nobody could raise its limit now.
	}
	if r.mirror.WithTenant {
		return nil // The source has admitted them.
	}
	return r.room.tally.CheckRoom(r.config.RemoteStorageEnable)
}

// abortMirrored aborts the transactions that a mirror has left open, which no coordinator here knows. Every new leader does so,
// because an unclean election may have lost the markers.
func (r *Replica) abortMirrored(now time.Time) {
	if !r.mirror.HasEnded() || !r.usable() || !r.View().Leads() || r.SpaceLevel() == space.Exhausted {
		return
	}
	open := r.mirroredTransactions()
	if len(open) > 0 {
		r.env.Logger.Info("aborting the transactions that the mirror has left open", "partition", r.String(), "count", len(open))
		r.appendAborts(now, open, now.UnixMilli())
	}
}

// mirroredTransactions returns the open transactions that began in the mirrored records, except those that continue in this cluster.
func (r *Replica) mirroredTransactions() []producerstate.Producer {
	end := r.mirrorEnd()
	return slices.DeleteFunc(r.Log().Producers().OpenTransactions(), func(p producerstate.Producer) bool {
		return p.TxnStart >= end || r.continuesLocally(p.ID, end)
	})
}

// appendAborts writes an abort marker for each producer. Nothing may be staged.
func (r *Replica) appendAborts(now time.Time, producers []producerstate.Producer, timestampMs int64) {
	batches := make([]recordbatch.Batch, len(producers))
	for i := range producers {
		batches[i] = recordbatch.BatchOf(producers[i].AbortMarker(r.machine.LogEnd()+int64(i), r.machine.LeaderEpoch(), timestampMs))
	}
	if err := r.Log().Append(batches); err != nil {
		r.fail(fmt.Errorf("append abort markers: %w", err))
		return
	}
	r.limitCommits(now)
	r.apply(r.machine.Appended(now, r.Log().LogEndOffset()))
}

// DescribeMirror answers one partition of DescribeMirror. It runs in the loop, so that the end and its epoch belong together.
func (r *Replica) DescribeMirror(withEpochs bool) *storagev1.MirrorLog {
	var out *storagev1.MirrorLog
	answered := r.try(func() {
		v := r.View()
		if code := v.Check(-1, true); code != errcode.None {
			out = &storagev1.MirrorLog{ErrorCode: int32(code), LastEpoch: -1}
			return
		}
		out = &storagev1.MirrorLog{
			StartOffset: v.LogStart, EndOffset: v.LogEnd, HighWatermark: v.HighWatermark, LastStableOffset: v.LastStable,
			LastEpoch: r.Log().EpochForOffset(v.LogEnd - 1),
		}
		if v.Mirror.IsMirror() {
			out.LastEpoch = v.LastEpoch // It outlasts the retention of the last batch.
		}
		if withEpochs {
			out.Epochs = storage.ProtoEpochs(r.Log().Epochs())
		}
	})
	if !answered {
		return &storagev1.MirrorLog{ErrorCode: int32(errcode.KafkaStorageError), LastEpoch: -1}
	}
	return out
}

// EndMirror says where a sealed partition's mirrored records end, and which transactions were aborted there. It does not wait: while the
// answer could still change with an election, it is RequestTimedOut, and the caller asks again.
func (r *Replica) EndMirror() *storagev1.MirrorEnd {
	var out *storagev1.MirrorEnd
	if !r.try(func() { out = r.endMirror() }) {
		return FailedMirrorEnd(errcode.KafkaStorageError)
	}
	return out
}

// FailedMirrorEnd is the answer of EndMirror for an error.
func FailedMirrorEnd(code errcode.Code) *storagev1.MirrorEnd {
	return &storagev1.MirrorEnd{ErrorCode: int32(code), Offset: -1, Epoch: -1}
}

func (r *Replica) endMirror() *storagev1.MirrorEnd {
	r.abortMirrored(r.env.now())
	if code := r.View().Check(-1, true); code != errcode.None {
		return FailedMirrorEnd(code)
	}
	if !r.mirror.HasEnded() {
		return FailedMirrorEnd(errcode.PolicyViolation)
	}
	end := r.mirrorEnd()
	// The last stable offset passes a transaction when its marker is committed.
	if len(r.mirroredTransactions()) > 0 || r.View().LastStable < end || !r.machine.Settled() {
		return FailedMirrorEnd(errcode.RequestTimedOut)
	}
	aborted, err := r.Log().AbortedTransactions(end, end)
	if err != nil {
		return FailedMirrorEnd(r.readError(err))
	}
	out := &storagev1.MirrorEnd{Offset: end, Epoch: r.Log().EpochForOffset(end - 1)}
	for _, t := range aborted {
		out.Aborted = append(out.Aborted, &storagev1.MirrorTransaction{ProducerId: t.ProducerID, FirstOffset: t.FirstOffset})
	}
	return out
}
