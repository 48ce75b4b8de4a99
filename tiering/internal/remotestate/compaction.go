package remotestate

import (
	"math"

	"chancery.example/chancery.git/services/kafka/remotelog"
)

// Any chain of a compacted partition's objects gives the same table, together with the log behind it. That holds for those that are
// marked for deletion too, because a lost shard's log is replaced by whatever the store has. So a tombstone or a marker may go only
// once no object has a record that it has ended.

// Compaction returns what is on record about the partition's compaction.
func (s Segments) Compaction() remotelog.CompactionState { return s.compaction }

// DirtiedAt returns the state after a segment that no round has written was added at an offset, as by a repair. It may have values that
// rounds had removed, so the partition counts as clean only below that offset.
func DirtiedAt(c remotelog.CompactionState, offset int64) remotelog.CompactionState {
	if offset >= c.CleanOffset {
		return c
	}
	c.GoalOffset = max(c.GoalOffset, c.CleanOffset)
	c.CleanOffset = offset
	c.Settled.Offset = min(c.Settled.Offset, offset)
	c.Settling = remotelog.CleanMark{}
	c.HorizonsHold = false
	c.Erasure = erasureDirtiedAt(c.Erasure, offset)
	return c
}

// MayLeaveDisk reports whether a replica may delete the offsets from its local start up to an end. Below LocallyCleanedOffset each
// replica has compacted its log in its own way, and the store has one replica's version. A reader that got the beginning of that version
// and the rest of another could miss a tombstone. So those offsets leave a disk all at once.
func MayLeaveDisk(c remotelog.CompactionState, from, end int64) bool {
	return from >= c.LocallyCleanedOffset || end >= c.LocallyCleanedOffset
}

// Has reports whether the log still has the history that a round has relied on.
func (log *Log) Has(r remotelog.Reliance) bool {
	if r.Offset <= log.Start {
		return true
	}
	last, known := AncestryOf(log.Epochs)[r.Epoch]
	return known && r.Offset-1 <= min(last, log.End-1)
}

// RefusalOf returns why an object from a listing must not become a part of a log; empty if it may.
func RefusalOf(startOffset int64, stamp remotelog.Stamp, log *Log, purgedOffset int64) string {
	switch {
	case !log.Has(stamp.Reliance):
		return "compaction has replaced some of its records by ones that are not in the partition's history"
	case max(startOffset, log.Start, stamp.CleanOffset) < purgedOffset:
		return "it may have keys whose tombstones compaction has dropped since"
	}
	return ""
}

// horizonsHold reports whether each reader that has seen a value has had delete.retention.ms to reach its tombstone.
func horizonsHold(c remotelog.CompactionState, nowMs, deleteRetentionMs int64) bool {
	return c.HorizonsHold || c.Settling.Ms > 0 && nowMs-c.Settling.Ms >= deleteRetentionMs
}

// PurgeLimit returns below which offset tombstones may go, as far as the metadata tells. The store may also have orphans.
//
// A busy partition always has replaced objects that wait for recovery points. The limit therefore follows the clean offset in steps, each
// of which waits only for the objects that were marked before it. Settled is the limit so far, and Settling the next step. If a round
// reaches offset 1,000 at noon, Settling is (1,000, noon), and becomes the limit once all objects marked until noon are gone.
func (s Segments) PurgeLimit(log *Log, nowMs, deleteRetentionMs int64) remotelog.CleanMark {
	c := s.compaction
	firstMarkMs := s.marksBelow(log, c.CleanOffset).all.firstMs
	switch {
	case !horizonsHold(c, nowMs, deleteRetentionMs):
		return c.Settled
	case firstMarkMs == math.MaxInt64:
		return remotelog.CleanMark{Offset: c.CleanOffset, Ms: nowMs}
	case c.Settling.Ms > 0 && firstMarkMs > c.Settling.Ms:
		return c.Settling
	}
	return c.Settled
}

// RoundResult is what a round has done.
type RoundResult struct {
	BeganMs, DeleteRetentionMs int64
	// Limit is the purge limit that it has used, and End the offset up to which it has deduplicated.
	Limit remotelog.CleanMark
	End   int64
	// Tombstones and KeylessRecords are what it has left below End.
	Tombstones     remotelog.Tombstones
	KeylessRecords int64
	// FirstTombstone is at most the offset of the first tombstone that it has left, with a delete horizon or without.
	FirstTombstone int64
}

// AfterRound returns the state to record when a round has made its last replacement.
func (s Segments) AfterRound(r RoundResult, log *Log, nowMs int64) remotelog.CompactionState {
	c := s.compaction
	c.HorizonsHold = horizonsHold(c, r.BeganMs, r.DeleteRetentionMs)
	c.CleanOffset = r.End
	c.Settled = r.Limit
	c.Tombstones = r.Tombstones
	c.KeylessRecords = r.KeylessRecords
	c.Erasure.FreeOffset = min(r.End, r.FirstTombstone)
	if c.CleanOffset < c.GoalOffset {
		return c
	}
	c.RoundMs = r.BeganMs
	// While segments are held, the next step begins with the end of their generation.
	if marks := s.marksBelow(log, c.CleanOffset); c.Settling.Offset <= c.Settled.Offset && marks.held.isEmpty() {
		// A clock that has been set back must not make the marks of this round look like later ones.
		c.Settling = remotelog.CleanMark{Offset: c.CleanOffset, Ms: max(nowMs, marks.all.lastMs)}
	}
	return c
}

// StraysIn returns the living segments of the shard's log that have one of the offsets from first to last, and no span.
func (l *Lineage) StraysIn(first, last int64) (strays []Entry) {
	for _, e := range l.strays {
		if e.StartOffset <= last && e.EndOffset >= first {
			strays = append(strays, e)
		}
	}
	return strays
}
