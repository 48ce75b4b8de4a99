package remotestate

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/remotelog"
)

// Fate is what becomes of an orphan, which is an object that the metadata does not know. 'fsck --repair' goes by these rules:
//
//   - It adopts an orphan that holds offsets which its partition lacks, and belongs to the leader's history.
//   - It keeps one from before a restore of the metadata, if the partition's log begins after that restore.
//   - It deletes one that is below the log start offset, or whose records are all in other remote segments, unless the partition has a
//     missing or damaged segment.
//   - It deletes one of a partition whose remote segments this cluster has deleted.
//   - It deletes a damaged one, if the partition lacks nothing from its first offset on.
//   - It keeps any other, such as an object of an unknown topic or beyond the log's end.
type Fate int

// The fates. Keep is the one that needs no evidence.
const (
	Keep Fate = iota
	Adopt
	Delete
)

// OrphanDecision is an orphan's fate, with the reason for people.
type OrphanDecision struct {
	Fate   Fate
	Reason string
}

// JudgeOrphan decides about an intact orphan of the log's partition.
func (l *Lineage) JudgeOrphan(s *remotelog.Segment, log *Log) OrphanDecision {
	shared := log.sharesUntil(s, AncestryOf(log.Epochs))
	switch {
	case log.restoredAfter(s):
		return OrphanDecision{Keep, "it is from before a restore of the metadata, and the partition's log begins after that"}
	case s.EndOffset < log.Start:
		return OrphanDecision{Delete, "its offsets are below the log start offset"}
	case overlaps(l.Lacks(log), s.StartOffset, shared):
		return OrphanDecision{Adopt, "it holds offsets that the partition lacks"}
	case !log.Holds(s):
		return OrphanDecision{Keep, "it holds records that are not in the partition's history"}
	case s.EndOffset >= l.End:
		return OrphanDecision{Keep, "no other remote segment holds all its records yet"}
	}
	return OrphanDecision{Delete, "other remote segments hold its records"}
}

// JudgeDamagedOrphan decides about an orphan of which only the first offset is known.
func (l *Lineage) JudgeDamagedOrphan(startOffset int64, log *Log) OrphanDecision {
	if startOffset >= l.End || slices.ContainsFunc(l.Lacks(log), func(g Gap) bool { return g.End > startOffset }) {
		return OrphanDecision{Keep, "it is damaged, and may hold offsets that no remote segment has"}
	}
	return OrphanDecision{Delete, "it is damaged, and the partition lacks nothing from its first offset on"}
}

// JudgeUntieredOrphan decides about an orphan whose partition is unknown or not tiered, by the answer to Removed.
func JudgeUntieredOrphan(removed bool) OrphanDecision {
	if removed {
		return OrphanDecision{Delete, "this cluster has deleted the partition's remote segments"}
	}
	return OrphanDecision{Keep, "this cluster has no such tiered partition, and no record of deleting it"}
}

// restoredAfter reports whether the metadata was restored between a segment and all that the log has.
func (log *Log) restoredAfter(s *remotelog.Segment) bool {
	older := len(s.LeaderEpochs) > 0 && s.LeaderEpochs[len(s.LeaderEpochs)-1].Epoch < log.RestoreEpoch
	return older && (len(log.Epochs) == 0 || log.Epochs[0].Epoch >= log.RestoreEpoch)
}

// Shadowed reports whether the log has begun anew after a restore of the metadata, and reuses the offsets of remote segments. That
// happens if the backup lacks the partition, or assigns it to nodes that it has left. The log's start says nothing about those.
func (l *Lineage) Shadowed(log *Log) bool {
	reused := func(s *remotelog.Segment) bool { return s.EndOffset >= log.Start && log.restoredAfter(s) }
	return len(l.runs) == 0 && (slices.ContainsFunc(l.strays, func(e Entry) bool { return reused(e.Segment) }) ||
		slices.ContainsFunc(l.strayIndexes, func(r run) bool { return reused(asSegment(r.index)) }))
}
