package points

import (
	"cmp"
	"slices"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/lib/storage"
)

const (
	// maxSharedPieces is how many pieces in shared packs a log has before its last ones are copied again as one.
	maxSharedPieces = 32
	// mergeFactor keeps that from copying a piece again before the later ones have so many times its bytes.
	mergeFactor = 4
)

// task is the work on one log: to add its batches from an offset on to its pieces.
type task struct {
	Partition partition
	Log       Log
	From      int64
	// Compaction is set if the log is or was compacted.
	Compaction *compaction
	// Failure says why the log could not be copied. Doubt says why the copy may lack records.
	Failure, Doubt string
}

type compaction struct {
	// PurgedTo is the offset from which the log had all its tombstones and markers at the cut, and KeptMs is delete.retention.ms.
	PurgedTo, KeptMs int64
	// StableTo is the last stable offset at the cut. A later record may count only through a commit that the point lacks.
	StableTo int64
}

// rules are what a plan depends on beside the two logs.
type rules struct {
	config           configdef.Topic
	excluded, mirror bool
	restoreEpoch     int32
	// Pieces of points before oldBefore keep packs alive of which little else is needed, or values that compaction has dropped.
	oldBefore ID
}

// plan decides which pieces of the last point's log a leader's log can go on from.
func plan(prev Log, d *storagev1.TierDescription, r rules) task {
	end, cleanedTo, purgedTo := d.GetHighWatermark(), d.GetCompaction().GetCleanedOffset(), d.GetCompaction().GetPurgedOffset()
	l := Log{
		Start: min(d.GetLogStartOffset(), end), End: end, LeaderEpoch: d.GetLeaderEpoch(), Epochs: storage.Epochs(d.GetEpochs()),
		CleanedTo: prev.CleanedTo, WholeBytes: prev.WholeBytes, CompactedMirror: r.mirror && r.config.CleanupCompact,
	}
	from, newLeader := min(commonEnd(prev, l.Epochs), end), prev.LeaderEpoch != l.LeaderEpoch
	l.Base = max(l.Start, d.GetLocalLogStartOffset())
	if r.config.RemoteStorageEnable {
		l.Base = max(l.Base, d.GetRemoteEndOffset())
		if d.GetRemoteEndOffset() == 0 && newLeader && prev.LeaderEpoch >= r.restoreEpoch {
			l.Base = max(l.Base, min(prev.Base, from)) // A new leader has yet to be told what is remote.
		}
	}
	if l.Base = min(l.Base, end); r.excluded {
		if l.Base == l.Start { // Otherwise its remote segments come back, with a gap behind them.
			l.Start, l.Base = end, end
		}
		return task{Log: l, From: end}
	}

	first, _ := slices.BinarySearchFunc(prev.Pieces, l.Base+1, func(p Piece, offset int64) int { return cmp.Compare(p.Next, offset) })
	pieces := prev.Pieces[first:]
	keep := worthKeeping(pieces, from, r.oldBefore)
	if keep > 0 && (keep < len(pieces) || from < prev.End) {
		from = pieces[keep-1].Next
	}
	outdated := cleanedTo > prev.CleanedTo && keep > 0 && (bytesOf(pieces) > 2*prev.WholeBytes || writtenBy(pieces[0]) < r.oldBefore)
	// A value that the pieces have would come back if its tombstone were dropped before it is copied.
	lacksTombstones := purgedTo > from
	if keep == 0 || l.Base < prev.Base || outdated || lacksTombstones || prev.CompactedMirror && newLeader {
		keep, from, l.CleanedTo, l.WholeBytes = 0, l.Base, cleanedTo, 0
	}
	l.Pieces = slices.Clip(pieces[:keep])
	t := task{Log: l, From: from}
	if r.config.CleanupCompact || cleanedTo > 0 {
		t.Compaction = &compaction{PurgedTo: purgedTo, KeptMs: r.config.DeleteRetentionMs, StableTo: d.GetLastStableOffset()}
	}
	return t
}

func writtenBy(p Piece) ID {
	id, _ := parseName(p.Key)
	return id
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

// worthKeeping returns how many pieces are below an offset, and are neither old nor among too many small ones.
func worthKeeping(pieces []Piece, end int64, oldBefore ID) int {
	shared, later := 0, bytesOf(pieces)
	for _, p := range pieces {
		if p.isShared() {
			shared++
		}
	}
	for i, p := range pieces {
		later -= p.Bytes
		small := shared > maxSharedPieces && p.Bytes*mergeFactor <= later
		if p.Next > end || p.isShared() && (small || writtenBy(p) < oldBefore) {
			return i
		}
	}
	return len(pieces)
}
