package replica

import (
	"errors"
	"fmt"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/storaged/internal/log"
)

// This file has a replica's part in tiered storage. It describes and reads segments for their upload, takes tiering's word of what is
// remote, redirects fetches for records that are no longer local, and restarts a log behind the remote segments.

// Tiered reports whether the topic has remote.storage.enable.
func (r *Replica) Tiered() bool { return r.tiered.Load() }

// movedToTier answers a fetch for an offset that is no longer local: a consumer reads it from the remote tier, and a follower
// restarts at the local log start.
func (r *Replica) movedToTier(req *storage.FetchRequest, p *storage.FetchPartition, v *View, res *storage.FetchPartitionResult) storage.FetchPartitionResult {
	if req.ReplicaID >= 0 {
		// The follower will drop its log and copy anew. The log notes that, so that the cleaner keeps the tombstones that the follower
		// needs.
		r.Log().AdmitCopier(log.Copier{ID: req.ReplicaID, Term: v.LeaderEpoch, End: p.FetchOffset, Blank: true}, r.Log().Purges().Last())
		return FailedFetch(p, errcode.OffsetMovedToTieredStorage, v.CurrentLeader())
	}
	res.Tiered = true
	res.TieredEpoch = r.Log().EpochForOffset(p.FetchOffset)
	res.LocalLogStart = r.Log().LocalLogStartOffset()
	res.TieredLeaderEpoch = v.LeaderEpoch
	// A transaction may begin in the remote tier and be aborted in the local log, which only this replica knows. The loop repeats until
	// the local start has stood still during the search.
	for req.Isolation == storage.ReadCommitted {
		list, err := r.Log().AbortedTransactions(res.LocalLogStart, res.LocalLogStart)
		if start := r.Log().LocalLogStartOffset(); start != res.LocalLogStart {
			res.LocalLogStart = start // segments were deleted meanwhile, with their markers
			continue
		}
		if err != nil {
			return r.readFailed(p, v, err)
		}
		res.AbortedTransactions = list
		break
	}
	return *res
}

// forgetTier discards the remote tier state until the new leader reports it: an earlier leader's may cover records that are
// about to be truncated.
func (r *Replica) forgetTier() {
	if r.Log() != nil && r.Log().RemoteEndOffset() != 0 {
		r.Log().SetRemoteEndOffset(0)
		r.publish()
	}
}

// DescribeTier answers one partition of DescribeTier.
func (r *Replica) DescribeTier(q *storagev1.DescribeTierPartition, out *storagev1.TierDescription) errcode.Code {
	v := r.View()
	if code := v.Check(q.GetCurrentLeaderEpoch(), !q.GetAnyReplica()); code != errcode.None {
		return code
	}
	if q.GetRoll() {
		if !r.roll(v.LeaderEpoch, !q.GetAnyReplica()) {
			return errcode.KafkaStorageError
		}
		v = r.View()
	}
	segments, err := r.Log().TierSegments(q.GetFromOffset())
	if err != nil {
		return r.tierFailed(err)
	}
	for _, s := range segments {
		out.Segments = append(out.Segments, &storagev1.LocalSegment{
			BaseOffset: s.BaseOffset, EndOffset: s.EndOffset, SizeBytes: s.SizeBytes, MaxTimestampMs: s.MaxTimestampMs,
		})
	}
	out.HighWatermark = v.HighWatermark
	out.LastStableOffset = v.LastStable
	out.LogEndOffset = v.LogEnd
	out.RemoteEndOffset = v.RemoteEnd
	out.LeaderEpoch = v.LeaderEpoch
	out.Epochs = storage.ProtoEpochs(r.Log().Epochs())
	out.Compaction = &storagev1.Compaction{CleanedOffset: r.Log().CleaningTo(), PurgedOffset: r.Log().Purges().Last().Below}
	// The start is read after the epochs, which must reach back to it. The view may not show yet that it has moved.
	out.LogStartOffset = max(v.LogStart, min(r.Log().LogStartOffset(), v.HighWatermark))
	out.LocalLogStartOffset = max(v.LocalStart, out.GetLogStartOffset())
	out.TrimmedOffset = r.trimmedTo.Load()
	if q.GetBehindRemote() {
		out.LocalLogStartOffset = max(startAfter(segments, v), out.GetLogStartOffset())
	}
	if q.GetWithProducers() {
		out.ProducerSnapshot, err = r.Log().ProducersAt(out.GetLocalLogStartOffset())
		if err != nil {
			return r.tierFailed(err)
		}
	}
	return errcode.None
}

// roll closes the active segment of a tiered log, and reports whether that was done without a long wait for the disk. A full disk
// rolls too, because only an upload can free it.
func (r *Replica) roll(leaderEpoch int32, asLeader bool) bool {
	return r.try(func() {
		if !r.usable() || !r.Tiered() || r.View().Check(leaderEpoch, asLeader) != errcode.None {
			return
		}
		if err := r.Log().Roll(); err != nil {
			r.fail(fmt.Errorf("roll for an upload: %w", err))
		}
	})
}

// startAfter returns the base offset of the last segment that starts at or below the remote end offset, or else the local log
// start.
func startAfter(segments []log.TierSegment, v *View) int64 {
	start := v.LocalStart
	for _, s := range segments {
		if s.BaseOffset > start && s.BaseOffset <= v.RemoteEnd {
			start = s.BaseOffset
		}
	}
	return start
}

// tierFailed maps a log error to a code.
func (r *Replica) tierFailed(err error) errcode.Code {
	code := errcode.Of(err)
	switch {
	case errors.Is(err, log.ErrNoSegment):
		return errcode.OffsetOutOfRange
	case errors.Is(err, log.ErrMoved):
		return errcode.KafkaStorageError // Nothing is wrong with the disk, and the caller asks again.
	case code == errcode.UnknownServerError:
		code = errcode.KafkaStorageError
	}
	r.env.Logger.Error("cannot read a segment for the remote tier", "partition", r.String(), "error", err)
	return code
}

// UpdateTier applies an update from the partition's tiering instance.
func (r *Replica) UpdateTier(q *storagev1.UpdateTierPartition, metadataOffset int64) (logStart int64, code errcode.Code) {
	logStart = -1
	if d := q.GetRestoredStart(); d != nil {
		return logStart, r.startRestored(q.GetLeaderEpoch(), d)
	}
	r.Do(func() {
		code = r.admitTier(q, metadataOffset)
		if code != errcode.None {
			return
		}
		// A pass that began before the topic ceased to be tiered may still be in progress.
		if end := min(q.GetRemoteEndOffset(), r.machine.LogEnd()); r.tiered.Load() && end != r.Log().RemoteEndOffset() {
			r.Log().SetRemoteEndOffset(end)
			r.publish()
		}
		if start := q.GetLogStartOffset(); start > r.machine.LogStart() && start <= r.machine.HighWatermark() {
			if err := r.Log().SetLogStartOffset(start); err != nil {
				r.fail(fmt.Errorf("move log start to %d: %w", start, err))
				code = errcode.KafkaStorageError
				return
			}
			r.startMoved()
		}
		r.retained(r.Log().ReapplyRetention(r.env.now()))
		logStart = r.machine.LogStart()
	})
	return logStart, code
}

// DeleteConfirmed lets local retention delete the records below end, which tiering has found in the store. asked is the view at the time
// of the question. After an election or a truncation since then, the log may have other records there, so nothing is deleted. The channel
// is closed when that is done.
func (r *Replica) DeleteConfirmed(asked *View, end int64) <-chan struct{} {
	return r.begin(func() {
		if r.usable() && r.View().LeaderEpoch == asked.LeaderEpoch && r.truncations == asked.Truncations {
			r.retained(r.Log().DeleteConfirmed(r.env.now(), end))
		}
	})
}

// admitTier fences owners that have lost their shard, and updates for another leader's log.
func (r *Replica) admitTier(q *storagev1.UpdateTierPartition, metadataOffset int64) errcode.Code {
	v := r.View()
	if !r.usable() {
		return errcode.KafkaStorageError
	}
	if code := v.Check(q.GetLeaderEpoch(), true); code != errcode.None {
		return code
	}
	switch epoch := r.env.Image().Shard(metadata.RemoteLogShard, q.GetShard()).Epoch; {
	case q.GetShardEpoch() < epoch:
		return errcode.NotCoordinator
	case q.GetShardEpoch() > epoch:
		return errcode.NotLeaderOrFollower
	case r.Tiered() && metadataOffset < r.untieredAt:
		// Tiering was turned off and on since the pass began. Its owner may yet delete the copies that it reports.
		return errcode.NotLeaderOrFollower
	}
	return errcode.None
}

// DescribeSegment checks a closed segment and returns its indexes and checksums.
func (r *Replica) DescribeSegment(q *storagev1.DescribeSegmentRequest) (*storagev1.DescribeSegmentResponse, errcode.Code) {
	if code := r.View().Check(q.GetLeaderEpoch(), !q.GetAnyReplica()); code != errcode.None {
		return nil, code
	}
	s, err := r.Log().DescribeClosed(q.GetBaseOffset())
	if err != nil {
		return nil, r.tierFailed(err)
	}
	return &storagev1.DescribeSegmentResponse{
		EndOffset: s.EndOffset, SizeBytes: s.SizeBytes, MaxTimestampMs: s.MaxTimestampMs, Crc32C: s.CRC32C, BlockCrc32C: s.BlockCRCs,
		OffsetIndex: s.OffsetIndex, TimeIndex: s.TimeIndex, TransactionIndex: s.TransactionIndex, ProducerSnapshot: s.ProducerSnapshot,
		Epochs: storage.ProtoEpochs(s.Epochs),
	}, errcode.None
}

// ReadSegment fills p with bytes of a closed segment's records.
func (r *Replica) ReadSegment(q *storagev1.ReadSegmentRequest, p []byte) errcode.Code {
	if code := r.View().Check(q.GetLeaderEpoch(), !q.GetAnyReplica()); code != errcode.None {
		return code
	}
	if err := r.Log().ReadClosed(q.GetBaseOffset(), q.GetPosition(), p); err != nil {
		return r.tierFailed(err)
	}
	return errcode.None
}

// Empty reports whether the local log has no records.
func (r *Replica) Empty() bool {
	v := r.View()
	return v.LogEnd == v.LocalStart
}

// StartLocally restarts a follower at the leader's local log start, because the next records it needs are in the remote tier.
// It refuses a description that it cannot trust, and does not wait long for the disk.
func (r *Replica) StartLocally(leaderEpoch int32, d *storagev1.TierDescription) errcode.Code {
	return r.startLocally(leaderEpoch, d, func() bool { return r.machine.FollowsIn(leaderEpoch) })
}

// startRestored is StartLocally for the leader of a partition that is being restored, and has no records yet.
func (r *Replica) startRestored(leaderEpoch int32, d *storagev1.TierDescription) errcode.Code {
	return r.startLocally(leaderEpoch, d, func() bool {
		return r.View().Check(leaderEpoch, true) == errcode.None && r.mirror.IsMirror() && r.mirror.Restore != nil && r.Empty()
	})
}

func (r *Replica) startLocally(leaderEpoch int32, d *storagev1.TierDescription, hasRole func() bool) errcode.Code {
	at := LocalStartOf(d)
	if err := at.Check(leaderEpoch); err != nil {
		r.env.Logger.Warn("not skipping the remote part of the log, because the leader's account of it is damaged",
			"partition", r.String(), "error", err)
		return errcode.CorruptMessage
	}
	done := r.try(func() {
		if !r.usable() || !hasRole() || at.LocalStart <= r.machine.LogEnd() {
			return
		}
		r.env.Logger.Info("restarting the log at the leader's local log start offset", "partition", r.String(), "own_end", r.machine.LogEnd(),
			"start", at.LogStart, "local_start", at.LocalStart)
		r.restartBehindTier(leaderEpoch, at)
	})
	if !done {
		return errcode.KafkaStorageError
	}
	return errcode.None
}

// LocalStartOf returns the state at a description's local log start.
func LocalStartOf(d *storagev1.TierDescription) log.LocalStart {
	return log.LocalStart{
		LogStart: d.GetLogStartOffset(), LocalStart: d.GetLocalLogStartOffset(), Producers: d.GetProducerSnapshot(), Epochs: storage.Epochs(d.GetEpochs()),
	}
}

func (r *Replica) restartBehindTier(leaderEpoch int32, at log.LocalStart) {
	if err := r.Log().StartLocallyAt(at); err != nil {
		r.fail(fmt.Errorf("start at %d, behind the remote tier: %w", at.LocalStart, err))
		return
	}
	r.skippedTo = storage.EpochEndOffset{Epoch: leaderEpoch, EndOffset: at.LocalStart}
	out := r.machine.Restarted(r.Log().LogStartOffset(), at.LocalStart)
	r.Log().SetHighWatermark(r.machine.HighWatermark())
	r.apply(out)
}
