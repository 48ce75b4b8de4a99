package remotestate

import (
	"iter"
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
	// RestoreEpoch is the first leader epoch after the last restore of the metadata; 0 for none.
	RestoreEpoch int32
}

// Span is a remote segment that belongs to a log's history, with the offsets that are read from it: those of the history that no
// earlier segment has.
type Span struct {
	Entry
	First, Last int64
}

// Lineage is the remote part of a log: consecutive spans from the log start offset.
type Lineage struct {
	runs []run
	// strays are the finished copies that have no span.
	strays []Entry
	// End is the offset after the last record of the remote part; the log's start when there is none.
	End int64
}

// run is a sequence of spans that covers the offsets from first to last: a uniform subtree, or a single segment.
type run struct {
	*node
	first, last int64
}

// Spans returns the spans in order, starting with the first that ends at or after an offset.
func (l *Lineage) Spans(from int64) iter.Seq[Span] {
	return l.spans(from, func(summary) bool { return true })
}

// SpansWithAborts is Spans without the segments whose transaction index is empty.
func (l *Lineage) SpansWithAborts(from int64) iter.Seq[Span] {
	return l.spans(from, func(s summary) bool { return s.hasTxnIndex })
}

// SpansSince is Spans without the segments whose records are all older than a timestamp.
func (l *Lineage) SpansSince(from, timestampMs int64) iter.Seq[Span] {
	return l.spans(from, func(s summary) bool { return s.maxTimestampMs >= timestampMs })
}

func (l *Lineage) spans(from int64, match func(summary) bool) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		wanted := func(s summary) bool { return s.maxEndOffset >= from && match(s) }
		for _, r := range l.runs[sort.Search(len(l.runs), func(i int) bool { return l.runs[i].last >= from }):] {
			if !r.each(wanted, func(e Entry) bool { return yield(Span{e, max(e.StartOffset, r.first), min(e.EndOffset, r.last)}) }) {
				return
			}
		}
	}
}

// RemoteEnd returns End as it is sent to storage nodes: 0 for none.
func (l *Lineage) RemoteEnd() int64 {
	if len(l.runs) == 0 {
		return 0
	}
	return l.End
}

// Gap is a range of offsets, from Start up to but excluding End, that neither tier has.
type Gap struct{ Start, End int64 }

// Gaps is Lacks without the ranges that have a segment outside the leader's history: the leader may have lost its epochs, and
// another replica may still be able to serve it.
func (l *Lineage) Gaps(v *View, log *Log) []Gap {
	return slices.DeleteFunc(l.Lacks(log), func(g Gap) bool { return v.Segments.Overlaps(g.Start, g.End) })
}

// Lacks returns the ranges before the local log that no span covers, in order.
func (l *Lineage) Lacks(log *Log) []Gap {
	var gaps []Gap
	next := log.Start
	for _, r := range l.runs {
		if r.first > next {
			gaps = append(gaps, Gap{next, r.first})
		}
		next = r.last + 1
	}
	if log.LocalStart > next {
		gaps = append(gaps, Gap{next, log.LocalStart})
	}
	return gaps
}

// LineageOf finds the remote part of a log among all segments of its partition. Its cost grows with the number of
// leader epochs, but only logarithmically with the number of segments.
//
// The spans stop at any gap that the local log could fill: everything after it must be copied again. A gap below the local
// log can no longer be filled and is skipped.
func LineageOf(segments Segments, log *Log) Lineage {
	l := Lineage{End: log.Start}
	l.follow(segments.root, log)
	return l
}

// follow extends the lineage by the next subtree.
func (l *Lineage) follow(n *node, log *Log) {
	if n == nil || n.byState[remotelog.CopyFinished].Segments == 0 {
		return
	}
	if n.uniform && n.first.StartOffset == l.End && n.maxEndOffset <= min(log.End-1, log.lastOf(n.epoch(), l.End)) {
		l.runs, l.End = append(l.runs, run{n, l.End, n.maxEndOffset}), n.maxEndOffset+1
		return
	}
	for _, child := range n.children {
		l.follow(child, log)
	}
	for i, e := range n.entries {
		if e.State != remotelog.CopyFinished {
			continue
		}
		first, last := max(l.End, e.StartOffset), log.holdsUntil(e.Segment)
		if last < first || e.StartOffset > max(l.End, log.LocalStart) {
			l.strays = append(l.strays, e)
			continue
		}
		single := &node{summary: e.summary(), entries: n.entries[i : i+1]}
		l.runs, l.End = append(l.runs, run{single, first, last}), last+1
	}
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
// held only in the local log.
func Expire(lineage *Lineage, log *Log, limits Limits, localBytes, nowMs int64) Expired {
	out := Expired{LogStart: log.Start}
	excess := int64(-1)
	if limits.Bytes >= 0 {
		excess = localBytes - limits.Bytes
		for _, r := range lineage.runs {
			excess += BytesOf(r.first, r.last, r.node.first.StartOffset, r.maxEndOffset, r.byState[remotelog.CopyFinished].Bytes)
		}
	}
	tooOld := func(e *Entry) bool { return limits.Ms >= 0 && nowMs-e.time() > limits.Ms }
	for s := range lineage.Spans(0) {
		size := BytesOf(s.First, s.Last, s.StartOffset, s.EndOffset, int64(s.SizeBytes))
		if excess < size && !tooOld(&s.Entry) {
			break
		}
		excess -= size
		out.LogStart = s.Last + 1
		out.Segments = append(out.Segments, s.Entry)
	}
	for _, e := range lineage.strays {
		if e.EndOffset < out.LogStart || !log.Holds(e.Segment) && tooOld(&e) {
			out.Segments = append(out.Segments, e)
		}
	}
	slices.SortFunc(out.Segments, compareEntries)
	return out
}

// BytesOf estimates the bytes of a range of offsets in a segment with the offsets first to last. The segments of
// two leaders overlap, and after an unclean election one may end in another history. Counting those records would expire others too early.
func BytesOf(from, to, first, last, sizeBytes int64) int64 {
	from = max(from, first)
	if from == first && to == last {
		return sizeBytes
	}
	return int64(float64(sizeBytes) * float64(to-from+1) / float64(last-first+1))
}

// time returns the timestamp used for retention: the newest record's, or the copy's if no record has one.
func (e *Entry) time() int64 {
	if e.MaxTimestampMs >= 0 {
		return e.MaxTimestampMs
	}
	return e.Segment.EventTimestampMs
}
