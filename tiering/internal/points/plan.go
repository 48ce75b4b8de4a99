package points

import (
	"cmp"
	"slices"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
)

// This file decides what a point copies of one log. The last point has the log's records as pieces, which are ranges of objects, from
// Log.Base up to Log.End; those below Base are in remote segments. Usually the new point keeps those pieces and adds the records up to
// the high watermark at the cut. It drops pieces that are no longer needed, and copies again where the old ones would be wrong: after an
// unclean election, or if compaction has dropped a tombstone that they lack.

// rules are what the plans for a topic's logs depend on beside the logs.
type rules struct {
	excluded, tiered, compacted, mirror bool
	// rewritten is set for a log that is trimmed once its whole state has been written again.
	rewritten bool
	// refilled is set beside excluded for a topic that is being restored.
	refilled bool
	// tombstonesKeptMs is delete.retention.ms.
	tombstonesKeptMs int64
	restoreEpoch     int32
}

// cutLog is a partition as a cut has found it.
type cutLog struct {
	// The description is nil if the partition has failed, or is not copied.
	*storagev1.TierDescription
	// node has described it.
	node int32
	// localOnly says that the point must count on none of its remote segments.
	localOnly bool
	// doubt says why it has failed, or lacks records that it had at the cut.
	doubt string
}

// task is the work on one log for one point.
type task struct {
	partition partition
	point     ID
	at        cutLog
	rules     rules

	// log is what the store has. It is valid at all times, and its End moves up to the cut's high watermark.
	log Log
	// again are pieces of log that are yet to be copied again. The point is right without that.
	again stretch
	// failed says that the log cannot be completed. doubt says why, or else why it may lack records.
	failed bool
	doubt  string
}

// stretch is the pieces of a log from first up to but excluding end.
type stretch struct{ first, end int }

func (s stretch) count() int { return s.end - s.first }

// plan returns the task that goes on from those pieces of a stored log which the leader's log still agrees with.
func plan(point ID, stored Log, at cutLog, r rules) *task {
	t := &task{point: point, at: at, rules: r, log: stored, doubt: at.doubt}
	if at.TierDescription == nil {
		t.failed = at.doubt != ""
		return t
	}
	end := at.GetHighWatermark()
	newLeader := stored.LeaderEpoch != at.GetLeaderEpoch()
	l := &t.log
	l.LeaderEpoch = at.GetLeaderEpoch()
	l.Epochs = storage.Epochs(at.GetEpochs())
	l.CompactedMirror = r.mirror && r.compacted
	// Below common, the stored log and the leader's have the same records.
	common := min(commonEnd(stored, l.Epochs), end)

	l.Start = min(at.GetLogStartOffset(), end)
	l.Base = max(l.Start, at.GetLocalLogStartOffset())
	if r.tiered && !at.localOnly {
		l.Base = max(l.Base, at.GetRemoteEndOffset())
		if at.GetRemoteEndOffset() == 0 && newLeader && stored.LeaderEpoch >= r.restoreEpoch {
			l.Base = max(l.Base, min(stored.Base, common)) // A new leader has yet to be told what is remote.
		}
	}
	l.Base = min(l.Base, end)
	if r.excluded {
		t.exclude()
		return t
	}

	if !at.GetHeld() && at.GetLogStartOffset() > stored.Start {
		// The trim may have followed a commit whose markers the cut has held back. Only the leader that has served
		// DeleteRecords can tell it from retention, so any new start counts.
		t.doubt = "it was trimmed, and its leader has not held it for the point"
	}
	if gone := piecesBelow(l.Pieces, l.Base); gone > 0 {
		l.CopiedFrom = l.offsetOf(gone)
		l.Pieces = l.Pieces[gone:]
	}
	if common < stored.End {
		t.keep(piecesBelow(l.Pieces, common))
	}
	if newLeader {
		l.Unfinished = Unfinished{} // Each replica compacts on its own.
	}
	// The whole log is copied if no piece is left, if the point needs offsets below the first piece, if a compacted mirror may have other
	// records in the same epochs under its new leader, or if a tombstone may be missing.
	lacksFront := l.Base < stored.Base
	mayBeReplaced := stored.CompactedMirror && newLeader
	if len(l.Pieces) == 0 || lacksFront || mayBeReplaced || t.lacksTombstones(at.GetCompaction(), point) {
		t.restart()
	}
	return t
}

// piecesBelow returns how many pieces have only offsets below one.
func piecesBelow(pieces []Piece, offset int64) int {
	n, _ := slices.BinarySearchFunc(pieces, offset+1, func(p Piece, next int64) int { return cmp.Compare(p.Next, next) })
	return n
}

// commonEnd returns the offset up to which a log has the same history as a leader's, whose epochs are given.
func commonEnd(l Log, epochs []kafka.EpochStart) int64 {
	end := l.End
	for _, e := range slices.Backward(l.Epochs) {
		i := slices.IndexFunc(epochs, func(other kafka.EpochStart) bool { return other.Epoch == e.Epoch })
		switch {
		case i >= 0 && i+1 < len(epochs):
			return min(end, epochs[i+1].StartOffset)
		case i >= 0:
			return end
		}
		end = min(end, e.StartOffset)
	}
	return 0
}

// exclude leaves the log its offsets and its remote segments, which come back with a gap behind them. A log that is being
// restored ends with those segments instead, because a restored cluster goes on filling it from its end.
func (t *task) exclude() {
	l := &t.log
	l.Pieces = nil
	l.Unfinished = Unfinished{}
	if t.rules.refilled {
		l.End = l.Base
		return
	}
	l.End = t.at.GetHighWatermark()
	if l.Base == l.Start {
		l.Start = l.End
		l.Base = l.End
	}
}

// keep drops all but the first pieces, so that the log is copied from there on.
func (t *task) keep(pieces int) {
	t.log.End = t.log.offsetOf(pieces)
	t.log.Pieces = t.log.Pieces[:pieces]
}

// restart has the whole log copied.
func (t *task) restart() {
	l := &t.log
	l.Pieces = nil
	l.CopiedFrom = l.Base
	l.End = l.Base
	l.CleanedTo = t.at.GetCompaction().GetCleanedOffset()
	l.WholeBytes = 0
	l.Unfinished = Unfinished{}
	if t.isBehind() {
		l.Unfinished = Unfinished{Since: t.point, PurgedTo: t.at.GetCompaction().GetPurgedOffset()}
	}
	t.again = stretch{}
}

// lacksTombstones reports whether the cleaner may have dropped a tombstone behind the log's end, whose value the pieces have. That
// value would come back in a restore.
func (t *task) lacksTombstones(c *storagev1.Compaction, now ID) bool {
	if c.GetPurgedOffset() <= t.log.End {
		return false
	}
	whole := t.log.Unfinished
	if whole.Since == 0 {
		return true
	}
	// A value is dropped delete.retention.ms before its tombstone, so a whole copy that takes less has both or neither.
	return c.GetPurgedOffset() > whole.PurgedTo && int64(now-whole.Since) >= t.rules.tombstonesKeptMs
}

// isCompacted reports whether the log is or was compacted.
func (t *task) isCompacted() bool {
	return t.rules.compacted || t.at.GetCompaction().GetCleanedOffset() > 0
}

// isBehind reports whether there are records left to copy.
func (t *task) isBehind() bool {
	return !t.failed && !t.rules.excluded && t.log.End < t.at.GetHighWatermark()
}

// hasWork reports whether next has a range.
func (t *task) hasWork() bool { return t.isBehind() || !t.failed && t.again.count() > 0 }

// next returns the range to copy now: first what the log lacks, and then what is copied again.
func (t *task) next() *tieringv1.PackRange {
	r := &tieringv1.PackRange{
		Topic: t.partition.Topic, TopicId: t.partition.ID[:], Partition: t.partition.Number, LeaderEpoch: t.log.LeaderEpoch,
		FromOffset: t.log.End, EndOffset: t.at.GetHighWatermark(), Held: t.at.GetHeld(), Compacted: t.isCompacted(),
	}
	if !t.isBehind() {
		r.FromOffset = t.log.offsetOf(t.again.first)
		r.EndOffset = t.log.offsetOf(t.again.end)
	}
	return r
}

// apply takes the result for the range that next has returned, with its pieces. It may cover a part of the range, or nothing.
func (t *task) apply(result *tieringv1.PackedRange, pieces []Piece, now ID) {
	if t.isBehind() {
		t.extend(result, pieces, now)
	} else {
		t.replace(result, pieces)
	}
}

// extend adds newly copied records to the log. If a deletion or the cleaner has overtaken the copy, it notes a doubt or fails the task.
func (t *task) extend(result *tieringv1.PackedRange, pieces []Piece, now ID) {
	l := &t.log
	if result.GetLogStartOffset() > 0 && t.rules.rewritten {
		t.fail("it was rewritten while it was copied") // The new records may end after the cut.
		return
	}
	if start := result.GetLogStartOffset(); start > 0 {
		// An application may have processed these records after the cut and then deleted them, so that the point has neither
		// them nor their results.
		t.doubt = "records were deleted before they could be copied"
		l.Start = min(start, t.at.GetHighWatermark())
		l.Base = l.Start
		t.restart()
		return
	}
	if t.lacksTombstones(result.GetCompaction(), now) {
		t.fail("compaction has dropped tombstones while it was copied")
		return
	}
	// A record from the cut's last stable offset on may count only through a commit that the point lacks.
	if result.GetCompaction().GetCleanedOffset() > t.at.GetLastStableOffset() {
		t.doubt = "compaction has replaced records by ones that were written or committed after the cut"
	}
	if len(pieces) > 0 {
		l.Pieces = slices.Concat(l.Pieces, pieces)
	}
	l.End = result.GetNextOffset()
	if result.GetFailure() != "" {
		t.fail(result.GetFailure())
		return
	}
	if !t.isBehind() && l.Unfinished.Since != 0 {
		l.Unfinished = Unfinished{}
		l.WholeBytes = bytesOf(l.Pieces)
	}
}

// replace puts pieces that were copied again in the place of the stretch t.again. If the result does not fit, the old pieces stay.
func (t *task) replace(result *tieringv1.PackedRange, pieces []Piece) {
	l := &t.log
	troubled := result.GetFailure() != "" || result.GetLogStartOffset() > 0
	if !troubled && result.GetNextOffset() == l.offsetOf(t.again.first) {
		return // The request has ended before its turn.
	}
	// Only pieces that end where the old ones did can stand in for them.
	if len(pieces) > 0 && pieces[len(pieces)-1].Next == l.offsetOf(t.again.end) {
		l.Pieces = slices.Concat(l.Pieces[:t.again.first], pieces, l.Pieces[t.again.end:])
		if t.again.first == 0 {
			l.CopiedFrom = l.Base
		}
	}
	t.again = stretch{}
}

func (t *task) fail(reason string) {
	t.failed = true
	t.doubt = reason
}

// outcome returns the log for the point, given that of its parent. A task that has failed keeps what it has copied, unless the parent's
// log is better. That is so if the parent reaches as far, and in two cases in which an unfinished copy lacks data however far it reaches:
//
//   - lacksKeys: it is the beginning of a compacted log, from which the cleaner has removed values in favor of later ones.
//   - lacksState: the log was trimmed after its state was written again, and the copy may have only a part of that state.
func (t *task) outcome(parent Log) Log {
	if !t.failed {
		return t.log
	}
	lacksKeys := t.log.Unfinished.Since != 0 && t.log.CleanedTo > 0 && parent.Unfinished.Since == 0 && len(parent.Pieces) > 0
	lacksState := t.rules.rewritten && t.log.Start > parent.Start && len(parent.Pieces) > 0
	if t.log.End <= parent.End || lacksKeys || lacksState {
		return parent
	}
	return t.log
}
