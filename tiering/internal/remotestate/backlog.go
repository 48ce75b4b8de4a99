package remotestate

import (
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/remotelog"
)

// This file decides when a partition's remote segments are due for a round of compaction, and tells the operator what a round waits for.
// Segments below the clean offset have been compacted, and later ones are dirty.

// maxDeletionWaitMs is how long a round that would gain little waits for the objects that the last one has replaced.
const maxDeletionWaitMs = 24 * 60 * 60 * 1000

// Backlog is what compaction has left to do in a partition's remote part.
type Backlog struct {
	State  remotelog.CompactionState
	Config *configdef.Topic
	NowMs  int64
	// CleanBytes lie below the clean offset, and DirtyBytes behind it. CleanableBytes are those of the latter below Boundary.
	CleanBytes, DirtyBytes, CleanableBytes int64
	// Boundary is the end of the last segment that a round may filter, and Obstacle what keeps it from the next one.
	Boundary int64
	Obstacle report.CompactionWait
	// Limit is the purge limit: the offset below which tombstones may be dropped (see Segments.PurgeLimit).
	Limit remotelog.CleanMark
	// NeedsRoom is for the caller to set if the topic's tenant is near its max.remote.bytes.
	NeedsRoom bool

	// firstDirtyMs is when the first dirty segment was copied, and marks are those of the replaced objects.
	firstDirtyMs int64
	marks        marks
}

// BacklogOf measures a lineage, of which a round may filter the segments that end below an offset. obstacle is the reason for that offset.
func BacklogOf(all Segments, line *Lineage, log *Log, config *configdef.Topic, nowMs, below int64, obstacle report.CompactionWait, load Loader,
) (Backlog, error) {
	b := Backlog{State: all.compaction, Config: config, NowMs: nowMs, Boundary: log.Start, Obstacle: obstacle}
	b.Limit = all.PurgeLimit(log, nowMs, config.DeleteRetentionMs)
	b.marks = all.marksBelow(log, b.State.CleanOffset)
	for _, gap := range line.Lacks(log) {
		if all.Overlaps(gap.Start, gap.End) && gap.Start < below { // Another leader may find these records in its history.
			below = gap.Start
			b.Obstacle = report.WaitsForRepair
		}
	}
	for s, err := range line.Spans(log.Start, load) {
		if err != nil {
			return b, err
		}
		isDirty := s.Last >= b.State.CleanOffset
		if isDirty && s.Last < below && config.MinCompactionLagMs > 0 && AgeTime(s.Segment) > nowMs-config.MinCompactionLagMs {
			below = s.First
			b.Obstacle = report.WaitsForMinLag
		}
		b.count(s, isDirty, s.Last < below)
	}
	return b, nil
}

func (b *Backlog) count(s Span, isDirty, isCleanable bool) {
	if isCleanable {
		b.Boundary = s.Last + 1
	}
	if !isDirty {
		b.CleanBytes += s.bytes()
		return
	}
	if b.DirtyBytes == 0 {
		b.firstDirtyMs = s.Segment.EventTimestampMs
	}
	b.DirtyBytes += max(1, s.bytes())
	if isCleanable {
		b.CleanableBytes += max(1, s.bytes())
	}
}

// IsDue reports whether a round should begin.
func (b *Backlog) IsDue() bool {
	return b.Boundary >= b.State.CleanOffset && (b.isDirtyEnough() || b.HasTombstonesDue())
}

func (b *Backlog) exceedsRatio() bool {
	return float64(b.CleanableBytes) > b.Config.MinCleanableDirtyRatio*float64(b.CleanBytes+b.CleanableBytes)
}

// isDirtyEnough reports whether the dirty segments call for a round: the last round has stopped short of its goal, the tenant needs
// room, max.compaction.lag.ms has passed, or the dirty ratio is exceeded.
func (b *Backlog) isDirtyEnough() bool {
	sinceRoundMs := b.NowMs - b.State.RoundMs
	switch {
	case b.CleanableBytes == 0:
		return false
	case b.State.GoalOffset > b.State.CleanOffset, b.NeedsRoom, sinceRoundMs >= b.Config.MaxCompactionLagMs:
		return true
	}
	// Outside of a generation, the objects that a round replaces may stay for a day. If at least half of what it rewrites is new, they add
	// up to at most twice what was produced. A costlier round waits until such objects are deleted, for up to maxDeletionWaitMs.
	isCheap := b.CleanableBytes >= b.CleanBytes || b.marks.unheld.lastMs <= b.State.Generation.SinceMs
	return b.exceedsRatio() && (isCheap || sinceRoundMs >= maxDeletionWaitMs)
}

// hasDeadline reports whether max.compaction.lag.ms is set.
func (b *Backlog) hasDeadline() bool {
	return saturate.Millis(b.Config.MaxCompactionLagMs) != saturate.Forever
}

// hasTombstonesToDrop reports whether max.compaction.lag.ms applies to tombstones below the purge limit that the last round could not drop.
func (b *Backlog) hasTombstonesToDrop() bool {
	c := b.State
	t := c.Tombstones
	isNews := b.Limit.Offset > c.Settled.Offset || c.RoundMs < t.LastHorizonMs
	return b.hasDeadline() && t.LastHorizonMs > 0 && b.Limit.Offset > t.FirstOffset && isNews
}

// HasTombstonesDue reports whether max.compaction.lag.ms asks for a round that drops tombstones, even if nothing is dirty.
func (b *Backlog) HasTombstonesDue() bool {
	t := b.State.Tombstones
	// One round for all is cheaper than one for each horizon.
	dueMs := min(t.LastHorizonMs, saturate.Add(max(t.FirstHorizonMs, b.State.RoundMs), b.Config.MaxCompactionLagMs))
	return b.hasTombstonesToDrop() && b.NowMs >= dueMs
}

// WaitsFor returns why the store has records that could go; empty if it has none.
func (b *Backlog) WaitsFor() report.CompactionWait {
	t := b.State.Tombstones
	hasTombstones := t.LastHorizonMs > 0 && b.hasDeadline()
	switch {
	case b.IsDue():
		return report.WaitsForSlot
	case b.Boundary < b.State.CleanOffset, b.DirtyBytes > 0 && b.CleanableBytes == 0:
		return b.Obstacle
	case b.CleanableBytes > 0 && !b.exceedsRatio():
		return report.WaitsForDirtyRatio
	case !b.marks.all.isEmpty():
		return report.WaitsForDeletions
	case hasTombstones:
		return report.WaitsForHorizon
	}
	return ""
}

// Overdue returns for how long a record has outstayed its time, and whether that is for a replaced object which is not deleted.
// keptMs is how long those normally stay.
func (b *Backlog) Overdue(keptMs int64) (ms int64, forDeletions bool) {
	localMs, _ := b.Config.LocalRetention()
	if !b.hasDeadline() || localMs < 0 {
		return 0, false
	}
	lateAfter := func(sinceMs int64, waitsMs ...int64) int64 {
		for _, wait := range waitsMs {
			sinceMs = saturate.Add(sinceMs, wait)
		}
		return max(0, saturate.Sub(b.NowMs, sinceMs))
	}
	if b.DirtyBytes > 0 {
		ms = min(lateAfter(b.firstDirtyMs, localMs, b.Config.MaxCompactionLagMs), lateAfter(b.State.RoundMs, b.Config.MaxCompactionLagMs))
	}
	if t := b.State.Tombstones; t.LastHorizonMs > 0 { // The purge limit may need two steps to reach it.
		ms = max(ms, lateAfter(t.FirstHorizonMs, keptMs, b.Config.MaxCompactionLagMs, keptMs, b.Config.MaxCompactionLagMs))
	}
	undeletedMs := max(lateAfter(b.marks.unheld.firstMs, keptMs), lateAfter(b.marks.held.firstMs, keptMs, b.Config.MaxCompactionLagMs))
	return max(ms, undeletedMs), undeletedMs > 0 && undeletedMs >= ms
}
