package replica

import (
	"errors"
	"fmt"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// This file is the follower's side of replication. It applies the leader's responses, which package fetcher brings: it appends their
// records, follows the leader's offsets, and truncates or empties the log where that differs from the leader's.

// Copied is a follower's fetch response for one partition.
type Copied struct {
	// LeaderEpoch and FetchOffset come from the fetch request. A response for another epoch, or for an offset other than the
	// log end, is stale.
	LeaderEpoch int32
	FetchOffset int64
	// Result has no error. The replica takes ownership of its records.
	Result *storage.FetchPartitionResult
	// Done is called once the log has applied the leader's response, with an error code if it could not.
	Done func(errcode.Code)
}

// HasUpdates reports whether a fetch response changes anything for the replica. Most do not.
func (r *Replica) HasUpdates(res *storage.FetchPartitionResult) bool {
	v := r.View()
	return res.Records.Len() > 0 || res.Diverging != storage.NoDivergence ||
		min(res.HighWatermark, v.LogEnd) > v.HighWatermark || res.LogStartOffset > v.LogStart ||
		res.RemoteEndOffset != v.RemoteEnd || v.stableLags(res)
}

// stableLags reports whether a follower of a topic that is or was a mirror has all committed records, but a lower last stable offset
// than its leader.
func (v *View) stableLags(leader *storage.FetchPartitionResult) bool {
	return v.Mirror != nil && v.LogEnd >= leader.HighWatermark && v.LastStable < leader.LastStableOffset
}

// errLeaderFile means that a leader on this machine could not be read from: the fault is the leader's, not the follower's.
var errLeaderFile = errors.New("the leader's file cannot be read")

// TakeCopied queues a fetch response for a follower.
func (r *Replica) TakeCopied(c *Copied) { r.post(event{copied: c}) }

func (r *Replica) takeCopied(c *Copied) {
	code := errcode.None
	defer func() { c.Done(code) }()
	defer c.Result.Records.Release()
	if !r.usable() || !r.machine.FollowsIn(c.LeaderEpoch) || c.FetchOffset != r.machine.LogEnd() {
		return
	}
	err := r.copyIn(c)
	code = errcode.Of(err)
	switch {
	case err == nil:
	case code == errcode.UnknownLeaderEpoch:
		// The fetcher backs off, and warns if it lasts.
	case code == errcode.KafkaStorageError && !errors.Is(err, errLeaderFile):
		r.fail(err)
	default:
		// The log gives that code to every failure of its own disk, so the fault is in what the leader has sent.
		r.env.Logger.Warn("cannot append the records fetched from the leader", "partition", r.String(), "error", err)
	}
}

// copyIn applies one response. If the leader has found that the logs diverge, it only truncates or restarts the log. Otherwise it appends
// the records, and takes the leader's high watermark, log start and remote end.
func (r *Replica) copyIn(c *Copied) error {
	res := c.Result
	switch {
	case res.Diverging == storage.NoDivergence:
	case res.Diverging.EndOffset < 0 || res.LogStartOffset < 0:
		return errcode.InvalidRecord.Errorf("the logs diverge at offset %d and start at %d; neither can be negative",
			res.Diverging.EndOffset, res.LogStartOffset)
	case res.Diverging == startOver:
		return r.startAgain(res.LogStartOffset)
	case r.mustStartEarlier(c):
		return r.startEarlier(res.LogStartOffset)
	default:
		return r.cut(res.Diverging)
	}
	// All local records may precede the leader's log start, within the incoming batch. The log is then effectively empty.
	if res.LogStartOffset == r.machine.LogEnd() {
		if err := r.followStart(res.LogStartOffset); err != nil {
			return err
		}
	}
	if err := r.appendCopied(c); err != nil {
		return err
	}
	if r.Log().LogEndOffset() < c.FetchOffset {
		return nil // The log was truncated, and what is left has not been compared with the leader's yet.
	}
	if end := r.Log().LogEndOffset(); end != r.machine.LogEnd() || res.HighWatermark > r.machine.HighWatermark() {
		r.apply(r.machine.Followed(end, res.HighWatermark))
	}
	if err := r.followStart(max(res.LogStartOffset, r.Log().LogStartOffset())); err != nil {
		return err
	}
	if r.View().stableLags(res) {
		r.Log().FollowLastStable(res.LastStableOffset)
		r.publish()
	}
	if res.RemoteEndOffset != r.Log().RemoteEndOffset() {
		r.Log().SetRemoteEndOffset(res.RemoteEndOffset)
		r.publish()
		if r.mirror.RestoresTopic() { // Until the next regular check, a restore would fill the disk.
			r.retained(r.Log().ReapplyRetention(r.env.now()))
		}
	}
	return nil
}

// followStart advances the log start offset to the leader's, unless that is past the log end.
func (r *Replica) followStart(start int64) error {
	if start <= r.machine.LogStart() || start > r.machine.LogEnd() {
		return nil
	}
	if err := r.Log().SetLogStartOffset(start); err != nil {
		return fmt.Errorf("move log start: %w", err)
	}
	r.startMoved()
	return nil
}

// appendCopied writes fetched records unchanged. From a leader on the same machine they arrive as file regions.
func (r *Replica) appendCopied(c *Copied) error {
	records := &c.Result.Records
	n := records.Len()
	if n == 0 || !r.MayReplicate() {
		return nil
	}
	buffers := records.Buffers
	if len(records.Files) > 0 {
		data := r.env.copies.Get(n)
		defer r.env.copies.Put(data)
		if err := records.ReadInto((*data)[:n]); err != nil {
			return fmt.Errorf("%w: %w", errLeaderFile, err)
		}
		buffers = mem.BufferSlice{mem.SliceBuffer((*data)[:n])}
	}
	if it := recordbatch.IterateBuffers(buffers); r.machine.LogStart() < c.FetchOffset && it.Next() && it.Header().BaseOffset() < c.FetchOffset {
		// The logs differ before the local end, among records that the leader deleted and whose epochs it has forgotten. They
		// are back because a crash lost its log start offset.
		return r.cut(storage.EpochEndOffset{Epoch: -1, EndOffset: it.Header().BaseOffset()})
	}
	if err := r.inheritPurge(r.Log().CompactedEnd(buffers), c.Result); err != nil {
		return err
	}
	if err := r.appendFrom(buffers, c.LeaderEpoch); err != nil {
		return fmt.Errorf("append copied records: %w", err)
	}
	if r.Log().LogEndOffset() == c.FetchOffset && r.Log().HighestEpoch() > c.LeaderEpoch {
		return errcode.UnknownLeaderEpoch.Errorf("the records are of leader epoch %d, but the partition is at %d", r.Log().HighestEpoch(), c.LeaderEpoch)
	}
	r.Activity.RecordsCopied.Add(r.Log().LogEndOffset() - c.FetchOffset)
	r.env.Metrics.ReplicationBytesIn.Add(int64(n))
	return nil
}

// appendFrom appends the leader's batches to the log. If the log is empty and starts inside the first batch, because the leader
// deleted the earlier records, it restarts at that batch; records below the log start stay hidden.
func (r *Replica) appendFrom(records mem.BufferSlice, leaderEpoch int32) error {
	l := r.Log()
	start := l.LogStartOffset()
	it := recordbatch.IterateBuffers(records)
	if start < l.LogEndOffset() || !it.Next() || it.Header().BaseOffset() >= start || it.Header().LastOffset() < start {
		return l.AppendAsFollowerOf(records, leaderEpoch)
	}
	base := it.Header().BaseOffset()
	if err := l.TruncateFullyAndStartAt(base); err != nil {
		return err
	}
	// If the append fails, the log is left empty at an earlier offset, and fetching resumes from there.
	r.machine.Restarted(base, base)
	if err := l.AppendAsFollowerOf(records, leaderEpoch); err != nil {
		return err
	}
	return l.SetLogStartOffset(start)
}

// cut truncates the records that the leader does not have.
func (r *Replica) cut(leader storage.EpochEndOffset) error {
	local := r.Log().EndOffsetForEpoch(leader.Epoch)
	to := r.machine.TruncateTo(leader, local, local.Epoch >= 0)
	r.env.Logger.Info("truncating the log to match the leader", "partition", r.String(), "from", r.machine.LogEnd(), "to", to,
		"leader_epoch", leader.Epoch, "leader_end", leader.EndOffset)
	r.env.Metrics.Truncations.Add(1)
	r.noteTruncation(to)
	r.truncations++
	if l := r.Log(); l.LogStartOffset() < to && to < l.LocalLogStartOffset() {
		// The producer state at that offset is not known here. The leader has the records or a snapshot to start from.
		return r.restartAt(l.LogStartOffset())
	}
	if start := r.Log().LogStartOffset(); r.mirror.Topic != nil && r.config.CleanupCompact && start < to && to < r.machine.HighWatermark() {
		// Only the leader's keys are compared with the source's, and each replica compacts by itself.
		r.env.Logger.Info("copying the log again, because it may have been compacted with records that are cut", "partition", r.String())
		return r.restartAt(start)
	}
	return r.truncateTo(to)
}

// truncateTo drops the records from an offset on.
func (r *Replica) truncateTo(to int64) error {
	if to < r.Log().LogStartOffset() {
		return r.restartAt(to)
	}
	err := r.Log().TruncateTo(to)
	if err == nil && r.mirror.Topic != nil {
		// The next batches may have lower epochs than the dropped ones. Recovery could not correct a history that still had those.
		err = errors.Join(r.Log().TrimGap(), r.Log().Sync())
	}
	if err != nil {
		return fmt.Errorf("truncate to %d: %w", to, err)
	}
	if l := r.Log(); len(l.Epochs()) == 0 && l.LogStartOffset() < l.LogEndOffset() {
		// The remaining records had been deleted, and reappeared because a crash lost the new log start offset. Without their
		// epochs they cannot be compared with the leader's.
		r.env.Logger.Info("emptying the log, because its records have no leader epochs",
			"partition", r.String(), "start", l.LogStartOffset())
		return r.restartAt(l.LogStartOffset())
	}
	r.Log().SetRemoteEndOffset(0)
	out := r.machine.Truncated(r.Log().LogEndOffset())
	r.Log().SetHighWatermark(r.machine.HighWatermark())
	r.apply(out)
	return nil
}

// restartAt empties the log: it has nothing in common with the leader's.
func (r *Replica) restartAt(offset int64) error {
	if err := r.Log().TruncateFullyAndStartAt(offset); err != nil {
		return fmt.Errorf("restart the log at %d: %w", offset, err)
	}
	r.Log().SetRemoteEndOffset(0)
	out := r.machine.Restarted(offset, offset)
	r.Log().SetHighWatermark(offset)
	r.apply(out)
	return nil
}

// Rejoin realigns a follower whose offset is outside the leader's log [start, end], and reports whether its position changed.
//
// A leader that ends earlier was elected uncleanly, so the excess is truncated. A leader that starts later has deleted what
// the follower needs next, so the log restarts there.
func (r *Replica) Rejoin(leaderEpoch int32, start, end int64) bool {
	var moved bool
	done := r.try(func() {
		if !r.usable() || !r.machine.FollowsIn(leaderEpoch) || start < 0 || end < start {
			return
		}
		var err error
		own := r.machine.LogEnd()
		switch {
		case end < own && end >= r.machine.LogStart():
			err = r.cut(storage.EpochEndOffset{Epoch: -1, EndOffset: end})
		case start > own || end < own:
			r.env.Logger.Info("restarting the log at the leader's log start offset", "partition", r.String(), "own_end", own, "start", start)
			r.noteTruncation(end)
			err = r.restartAt(start)
		}
		if err != nil {
			r.fail(err)
		}
		moved = r.machine.LogEnd() != own
	})
	return done && moved
}
