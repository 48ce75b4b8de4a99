package remotestate

import (
	"math"
	"slices"
	"sort"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
)

// Log is a leader's description of its log.
type Log struct {
	// Epochs are the leader epochs from the log's start on.
	Epochs []kafka.EpochStart
	// Start and LocalStart are where the log begins, and where its local part does; End is where it ends.
	Start, LocalStart, End int64
}

// Span is a remote segment that belongs to a log's history, with the offsets that are read from it: those of the history that no
// earlier segment has.
type Span struct {
	Entry
	First, Last int64
}

// Lineage is the remote part of a log: consecutive spans from the log start offset.
type Lineage struct {
	Spans []Span
	// End is the offset after the last record of the remote part; the log's start when there is none.
	End int64
}

// RemoteEnd returns End as it is sent to storage nodes: 0 for none.
func (l *Lineage) RemoteEnd() int64 {
	if len(l.Spans) == 0 {
		return 0
	}
	return l.End
}

// Gap is a range of offsets, from Start up to but excluding End, that neither tier has.
type Gap struct{ Start, End int64 }

// Gaps returns the ranges before the local log that no remote segment covers, in order. A range with a segment outside the
// leader's history is no gap: the leader may have lost its epochs, and another replica may still be able to serve it.
func (l *Lineage) Gaps(v *View, log *Log) []Gap {
	var gaps []Gap
	next := log.Start
	for _, s := range l.Spans {
		if s.First > next {
			gaps = append(gaps, Gap{next, s.First})
		}
		next = s.Last + 1
	}
	if log.LocalStart > next {
		gaps = append(gaps, Gap{next, log.LocalStart})
	}
	return slices.DeleteFunc(gaps, func(g Gap) bool { return v.Overlaps(g.Start, g.End) })
}

// Overlaps reports whether a finished copy, of any history, has an offset in [start, end).
func (v *View) Overlaps(start, end int64) bool {
	return slices.ContainsFunc(v.Segments, func(e Entry) bool {
		return e.State == remotelog.CopyFinished && e.StartOffset < end && e.EndOffset >= start
	})
}

// LineageOf finds the remote part of a log among all segments of its partition, which are sorted by start offset.
//
// The spans stop at any gap that the local log could fill: everything after it must be copied again. A gap below the local
// log can no longer be filled and is skipped.
func LineageOf(segments []Entry, log *Log) Lineage {
	l := Lineage{End: log.Start, Spans: make([]Span, 0, len(segments))}
	for _, e := range segments {
		if e.State != remotelog.CopyFinished {
			continue
		}
		last := log.holdsUntil(e.Segment)
		if last < max(l.End, e.StartOffset) {
			continue
		}
		if e.StartOffset > l.End && e.StartOffset > log.LocalStart {
			break
		}
		l.Spans = append(l.Spans, Span{Entry: e, First: max(e.StartOffset, l.End), Last: last})
		l.End = last + 1
	}
	return l
}

// Holds reports whether every record of a segment, from the log's start on, is in the log's history: it was written in an epoch
// that the log has, at an offset that belongs to that epoch there.
func (log *Log) Holds(s *remotelog.Segment) bool {
	return s.EndOffset >= log.Start && log.holdsUntil(s) == s.EndOffset
}

// holdsUntil returns the last offset up to which a segment's records, from the log start offset on, are in the log's history; if
// none are, an offset below the start of both. After an unclean election a segment may begin in the leader's history and end in
// another, and may hold the only remaining copy of their common prefix.
func (log *Log) holdsUntil(s *remotelog.Segment) int64 {
	end := min(s.EndOffset, log.End-1)
	until := max(s.StartOffset, log.Start) - 1
	for i, e := range s.LeaderEpochs {
		first, last := max(e.StartOffset, s.StartOffset, log.Start), end
		if i+1 < len(s.LeaderEpochs) {
			last = min(last, s.LeaderEpochs[i+1].StartOffset-1)
		}
		if first > last {
			continue
		}
		held := log.lastOf(e.Epoch, first)
		if held < first {
			return until
		}
		if until = min(held, last); held < last {
			return until
		}
	}
	return until
}

// lastOf returns the last offset of an epoch in the log's history; -1 when the epoch is missing or starts after the given
// offset.
func (log *Log) lastOf(epoch int32, from int64) int64 {
	i := sort.Search(len(log.Epochs), func(i int) bool { return log.Epochs[i].Epoch >= epoch })
	if i == len(log.Epochs) || log.Epochs[i].Epoch != epoch || log.Epochs[i].StartOffset > from {
		return -1
	}
	if i+1 == len(log.Epochs) {
		return math.MaxInt64
	}
	return log.Epochs[i+1].StartOffset - 1
}

// Limits are a log's retention time and size across both tiers; -1 for no limit.
type Limits struct{ Ms, Bytes int64 }

// Expired is what retention removes.
type Expired struct {
	// LogStart is the new log start offset; it must reach the leader before anything is deleted.
	LogStart int64
	// Segments are the segments to delete.
	Segments []Entry
}

// Expire finds the segments that readers no longer need: those at the start of the log's history that exceed the retention
// time or size, and those of any history that are below the log start offset or too old. localBytes is the size of the data
// held only in the local log. lineage must be that of the same segments.
func Expire(segments []Entry, lineage *Lineage, log *Log, limits Limits, localBytes, nowMs int64) Expired {
	out := Expired{LogStart: log.Start}
	excess := int64(-1)
	if limits.Bytes >= 0 {
		excess = localBytes - limits.Bytes
		for i := range lineage.Spans {
			excess += int64(lineage.Spans[i].SizeBytes)
		}
	}
	tooOld := func(e *Entry) bool { return limits.Ms >= 0 && nowMs-e.time() > limits.Ms }
	expired := 0
	for i := range lineage.Spans {
		s := &lineage.Spans[i]
		if excess < int64(s.SizeBytes) && !tooOld(&s.Entry) {
			break
		}
		excess -= int64(s.SizeBytes)
		out.LogStart = s.Last + 1
		expired++
	}
	spans := lineage.Spans // a subsequence of the segments
	for _, e := range segments {
		var gone bool
		if len(spans) > 0 && spans[0].Segment == e.Segment {
			gone, spans = expired > 0, spans[1:]
			expired--
		} else {
			gone = e.EndOffset < out.LogStart || !log.Holds(e.Segment) && tooOld(&e)
		}
		if gone && e.State == remotelog.CopyFinished {
			out.Segments = append(out.Segments, e)
		}
	}
	return out
}

// time returns the timestamp used for retention: the newest record's, or the copy's if no record has one.
func (e *Entry) time() int64 {
	if e.MaxTimestampMs >= 0 {
		return e.MaxTimestampMs
	}
	return e.Segment.EventTimestampMs
}
