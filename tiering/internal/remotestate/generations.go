package remotestate

import (
	"math"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/remotelog"
)

// A table may be rewritten every ten minutes, and recovery points are kept for a day. If each point kept the objects that were living at its
// cut, the store would have a copy of the table for each round. So points read a generation instead: the table as it was at some time, and
// the segments that were uploaded since.
//
//	round 1 replaces A and b by C      A and b are held, and points read them in place of C
//	round 2 replaces C and d by E      d is held too. No point reads C, so it is deleted at once
//	the generation ends                A, b and d are marked again, and wait for the points so far. Later points read E
//
// A generation ends only when the objects of the one before it are gone. The store therefore has at most two of them, the living
// segments, and what the last round has just replaced.

// Role is a segment's part in a generation. It is stored in place of the BrokerID, as GivenUpBy is, where release 1.1 keeps and ignores it.
type Role int32

// The roles.
const (
	// Ordinary is the role of all other segments. If one is marked, it waits for the points that were cut before its mark.
	Ordinary Role = -1
	// Rewritten is a living segment that a round has written. Points do not read it while held segments have all its offsets.
	Rewritten Role = -3
	// Held is a marked segment that new points still read. It is not deleted until its generation ends.
	Held Role = -4
	// Needless is a marked segment that no point has ever read.
	Needless Role = -5
)

// RoleOf returns a segment's role. A rewritten segment that retention or release 1.1 has marked is ordinary.
func RoleOf(e Entry) Role {
	switch role := Role(e.BrokerID); {
	case role == Rewritten && e.State == remotelog.CopyFinished:
		return role
	case (role == Held || role == Needless) && e.State == remotelog.DeleteStarted:
		return role
	}
	return Ordinary
}

// InRole returns an entry with a state and a role that it has since a time. The record is copied, because views share it.
func InRole(e Entry, state remotelog.SegmentState, role Role, sinceMs int64) Entry {
	e.Segment = new(*e.Segment)
	e.BrokerID = int32(role)
	e.State = state
	e.EventTimestampMs = sinceMs
	return e
}

// WithRole returns the segments that have a role other than Ordinary.
func (s Segments) WithRole(role Role) (entries []Entry) {
	state := remotelog.DeleteStarted
	if role == Rewritten {
		state = remotelog.CopyFinished
	}
	for e := range s.InState(state) {
		if RoleOf(e) == role {
			entries = append(entries, e)
		}
	}
	return entries
}

// WholeSpan returns the span with all offsets of a segment.
func WholeSpan(e Entry) Span { return Span{e, e.StartOffset, e.EndOffset} }

// StandIns returns the spans of held segments that recovery points read in place of a span; none if they read the span itself.
func (s Segments) StandIns(of Span) []Span {
	if RoleOf(of.Entry) != Rewritten {
		return nil
	}
	return s.markedSpans(of, func(e Entry) bool { return RoleOf(e) == Held })
}

// IsDroppable reports whether a marked segment may be deleted although recovery points list it. Its stand-ins must still be there: after a
// rollback, release 1.1 may have deleted them by the time of their marks.
func (s Segments) IsDroppable(e Entry) bool {
	standsIn := func(other Entry) bool {
		return RoleOf(other) != Needless && other.CustomMetadata != nil && !IsGivenUp(other)
	}
	return RoleOf(e) == Needless && len(s.markedSpans(WholeSpan(e), standsIn)) > 0
}

// markedSpans returns a span's offsets as some of the marked segments have them. It returns none unless those have its whole segment, because
// an earlier point may need offsets that the log has lost to retention since.
func (s Segments) markedSpans(of Span, accepts func(Entry) bool) (spans []Span) {
	var marked []Entry
	for e := range s.Within(of.StartOffset, of.EndOffset).InState(remotelog.DeleteStarted) {
		if accepts(e) {
			e.State = remotelog.CopyFinished
			marked = append(marked, e)
		}
	}
	log := logOf(of.Segment, of.StartOffset)
	line := LineageOf(SegmentsOf(marked), log)
	if len(line.Lacks(log)) > 0 {
		return nil
	}
	for span := range line.Spans(of.First, nil) { // Only an index can fail, and there is none.
		if span.First <= of.Last {
			spans = append(spans, Span{span.Entry, max(span.First, of.First), min(span.Last, of.Last)})
		}
	}
	return spans
}

// MayEndGeneration reports whether the objects of the generation before the current one are gone.
func (s Segments) MayEndGeneration(log *Log) bool {
	return s.marksBelow(log, s.compaction.CleanOffset).unheld.firstMs > s.compaction.Generation.SinceMs
}

// AwaitsPurge reports whether max.compaction.lag.ms will soon bring a round that drops tombstones. A generation ends only with that round.
// If it ended before, the next one would keep those tombstones, and their keys would stay for another retention of the points.
func (s Segments) AwaitsPurge(log *Log, config *configdef.Topic, nowMs int64) bool {
	b := Backlog{State: s.compaction, Config: config, NowMs: nowMs, Limit: s.PurgeLimit(log, nowMs, config.DeleteRetentionMs)}
	return b.hasTombstonesToDrop() && b.State.Tombstones.FirstHorizonMs <= nowMs
}

// Settle returns the state with the purge limit that holds now, as a round would record it that has no tombstone to drop.
func (s Segments) Settle(log *Log, nowMs, deleteRetentionMs int64) remotelog.CompactionState {
	c := s.compaction
	c.Settled = s.PurgeLimit(log, nowMs, deleteRetentionMs)
	c.HorizonsHold = horizonsHold(c, nowMs, deleteRetentionMs)
	return c
}

// AfterGeneration returns the state to record before the held segments are marked again, which is as of its Generation.SinceMs.
//
// That makes their marks look later than they are. So each time in the state that has waited for one of them moves to the new marks.
func (s Segments) AfterGeneration(c remotelog.CompactionState, nowMs int64) remotelog.CompactionState {
	marks := s.allMarks()
	sinceMs := max(nowMs, marks.all.lastMs)
	c.Generation.SinceMs = sinceMs
	if c.Settling.Offset <= c.Settled.Offset || marks.held.firstMs <= c.Settling.Ms {
		c.Settling = remotelog.CleanMark{Offset: c.CleanOffset, Ms: sinceMs}
	}
	for i, step := range c.Erasure.Steps {
		if marks.held.firstMs <= step.CompactedMs {
			c.Erasure.Steps[i].CompactedMs = sinceMs
		}
	}
	return c
}

// period spans the times of some marks. Without any, firstMs and lastMs are the largest and the least number.
type period struct{ firstMs, lastMs int64 }

func (p *period) add(ms int64) {
	p.firstMs = min(p.firstMs, ms)
	p.lastMs = max(p.lastMs, ms)
}

func (p period) isEmpty() bool { return p.firstMs == math.MaxInt64 }

// marks says when objects were marked for deletion: all of them, the held ones, and the others.
type marks struct{ all, held, unheld period }

func (s Segments) allMarks() marks { return s.marksBelow(&Log{Start: math.MinInt64}, math.MaxInt64) }

// marksBelow sums up the marks of the objects that have offsets of a log below an end.
func (s Segments) marksBelow(log *Log, end int64) marks {
	none := period{math.MaxInt64, math.MinInt64}
	m := marks{none, none, none}
	note := func(startOffset, endOffset, ms int64, role Role) {
		if startOffset >= end || endOffset < log.Start {
			return
		}
		m.all.add(ms)
		if role == Held {
			m.held.add(ms)
		} else {
			m.unheld.add(ms)
		}
	}
	for e := range s.InState(remotelog.DeleteStarted) {
		note(e.StartOffset, e.EndOffset, e.EventTimestampMs, RoleOf(e))
	}
	for _, x := range s.indexes {
		if x.State == remotelog.DeleteStarted && x.Len() > 0 {
			note(x.StartOffset, x.EndOffset, x.EventTimestampMs, Ordinary)
		}
	}
	return m
}
