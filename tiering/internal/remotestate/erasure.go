package remotestate

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/remotelog"
)

// This file finds the time before which all deleted keys are gone. Records' timestamps cannot tell it, because producers choose them. So
// tiering notes from time to time where the log ends, and follows each such step:
//
//	09:00  the log ends at 500, so each deletion so far is below that
//	15:00  a round has passed 500, so no disk has those offsets, and no later recovery point copies them
//	next   a round leaves no tombstone below 500
//	then   all that was marked until that round is deleted, and so are the points' packs from before 15:00
//
// The keys that were deleted before 09:00 are then gone.

// PendingSteps returns the steps that are on their way.
func PendingSteps(e *remotelog.Erasure) []remotelog.ErasureStep {
	unused := slices.Index(e.Steps[:], remotelog.ErasureStep{})
	if unused < 0 {
		return e.Steps[:]
	}
	return e.Steps[:unused]
}

// lastStep returns the newest step, which may be the proven one.
func lastStep(e *remotelog.Erasure) *remotelog.ErasureStep {
	if n := len(PendingSteps(e)); n > 0 {
		return &e.Steps[n-1]
	}
	return &e.Proven
}

// NoteEnd returns the erasure after the log was seen to end at an offset. before is the sighting that has preceded it, or zero. A step is
// added if the last one is older than spacingMs. If there is no room, it replaces the last, so that the older ones still get through.
func NoteEnd(e remotelog.Erasure, seen, before remotelog.ErasureStep, spacingMs int64) remotelog.Erasure {
	last := lastStep(&e)
	if seen.Offset <= last.Offset {
		return e
	}
	pending := len(PendingSteps(&e))
	isDue := pending == 0 || seen.Ms-last.Ms >= spacingMs
	if before.Offset == last.Offset { // The log has rested at that step.
		last.Ms = max(last.Ms, before.Ms)
	}
	if isDue {
		e.Steps[min(pending, len(e.Steps)-1)] = seen
	}
	return e
}

// AdvanceErasure returns the erasure with the stages that its steps have reached by now.
func (s Segments) AdvanceErasure(e remotelog.Erasure, line *Lineage, log *Log, nowMs int64) remotelog.Erasure {
	for i, step := range PendingSteps(&e) {
		if step.RemoteMs == 0 && step.Offset <= max(s.compaction.CleanOffset, e.FreeOffset) {
			e.Steps[i].RemoteMs = nowMs
		}
		if step.CompactedMs == 0 && step.Offset <= e.FreeOffset && !line.hasUncompacted(log, step.Offset) {
			e.Steps[i].CompactedMs = max(nowMs, s.allMarks().all.lastMs)
		}
	}
	return e
}

// hasUncompacted reports whether a living segment that no round has filtered may have a value that was deleted below an offset. One of
// another history may have it at any offset.
func (l *Lineage) hasUncompacted(log *Log, below int64) bool {
	mayHave := func(s *remotelog.Segment) bool { return s.StartOffset < below || !log.Holds(s) }
	return slices.ContainsFunc(l.strays, func(e Entry) bool { return mayHave(e.Segment) }) ||
		slices.ContainsFunc(l.strayIndexes, func(r run) bool { return mayHave(asSegment(r.index)) })
}

// HasLeftStore reports whether the objects are deleted that had a step's deleted keys.
func (s Segments) HasLeftStore(step remotelog.ErasureStep) bool {
	return step.CompactedMs > 0 && s.allMarks().all.firstMs > step.CompactedMs
}

// Prove returns the erasure after its first steps have got through.
func Prove(e remotelog.Erasure, steps int) remotelog.Erasure {
	e.Proven = remotelog.ErasureStep{Offset: e.Steps[steps-1].Offset, Ms: e.Steps[steps-1].Ms}
	left := copy(e.Steps[:], e.Steps[steps:])
	clear(e.Steps[left:])
	return e
}

// erasureDirtiedAt returns the erasure after a segment was added at an offset, which may have keys that had gone.
func erasureDirtiedAt(e remotelog.Erasure, offset int64) remotelog.Erasure {
	e.FreeOffset = min(e.FreeOffset, offset)
	if e.Proven.Offset > offset {
		e.Proven = remotelog.ErasureStep{}
	}
	for i, step := range e.Steps {
		if step.Offset > offset {
			e.Steps[i].CompactedMs = 0
		}
	}
	return e
}
