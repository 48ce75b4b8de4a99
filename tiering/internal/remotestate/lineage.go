package remotestate

import (
	"errors"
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
	// strays are the finished copies that have no span, and strayIndexes such indexes, as runs without offsets.
	strays       []Entry
	strayIndexes []run
	// leftBehind is what the shard has on record.
	leftBehind LeftBehind
	// End is the offset after the last record of the remote part; the log's start when there is none.
	End int64
}

// run is a sequence of spans that covers the offsets from first to last: a uniform subtree, a single segment, or an index.
type run struct {
	*node
	index       *remotelog.Index
	first, last int64
}

// filter selects the segments that end at or after an offset, and maybe only those with aborts or with a record since a time.
type filter struct {
	from       int64
	withAborts bool
	sinceMs    *int64
}

func (f filter) accepts(endOffset, maxTimestampMs int64, hasAborts bool) bool {
	return endOffset >= f.from && (hasAborts || !f.withAborts) && (f.sinceMs == nil || maxTimestampMs >= *f.sinceMs)
}

// Spans returns the spans in order, starting with the first that ends at or after an offset. It loads each index when it gets there.
// If that fails, it gives an *IndexError and a span with only the offsets, after which it can go on.
func (l *Lineage) Spans(from int64, load Loader) iter.Seq2[Span, error] {
	return l.spans(filter{from: from}, load)
}

// SpansWithAborts is Spans without the segments whose transaction index is empty.
func (l *Lineage) SpansWithAborts(from int64, load Loader) iter.Seq2[Span, error] {
	return l.spans(filter{from: from, withAborts: true}, load)
}

// SpansSince is Spans without the segments whose records are all older than a timestamp.
func (l *Lineage) SpansSince(from, timestampMs int64, load Loader) iter.Seq2[Span, error] {
	return l.spans(filter{from: from, sinceMs: &timestampMs}, load)
}

func (l *Lineage) runsFrom(offset int64) []run {
	return l.runs[sort.Search(len(l.runs), func(i int) bool { return l.runs[i].last >= offset }):]
}

func (l *Lineage) spans(f filter, load Loader) iter.Seq2[Span, error] {
	return func(yield func(Span, error) bool) {
		for _, r := range l.runsFrom(f.from) {
			for s, err := range r.spans(f, load) {
				if !yield(s, err) {
					return
				}
			}
		}
	}
}

func (r run) spans(f filter, load Loader) iter.Seq2[Span, error] {
	return func(yield func(Span, error) bool) {
		if r.index == nil {
			wanted := func(s summary) bool { return f.accepts(s.maxEndOffset, s.maxTimestampMs, s.hasTxnIndex) }
			r.each(wanted, func(e Entry) bool { return yield(Span{e, max(e.StartOffset, r.first), min(e.EndOffset, r.last)}, nil) })
			return
		}
		if !f.accepts(r.last, r.index.MaxTimestampMs, r.index.HasAborts) {
			return
		}
		// The callback sets first and last to the span of the row that it has just seen. The rows are selected lazily, so the two are current
		// whenever the loop below gets an entry.
		first := r.first
		last := r.first - 1
		entries, err := selectFrom(r.index, load, func(s *remotelog.Segment) bool {
			first = last + 1
			last = max(last, min(s.EndOffset, r.last))
			return first <= last && f.accepts(last, s.MaxTimestampMs, !s.TxnIndexEmpty)
		})
		if err != nil {
			yield(Span{First: r.first, Last: r.last}, err)
			return
		}
		for e := range entries {
			if !yield(Span{e, first, last}, nil) {
				return
			}
		}
	}
}

// Next returns the first offset from one on that a span has, and the leader epochs of that span or its index.
func (l *Lineage) Next(from int64) (offset int64, epochs []kafka.EpochStart, ok bool) {
	runs := l.runsFrom(from)
	if len(runs) == 0 {
		return 0, nil, false
	}
	r := runs[0]
	if r.index != nil {
		return max(from, r.first), r.index.LeaderEpochs, true
	}
	return max(from, r.first), r.node.first.LeaderEpochs, true // Uniform segments share their epoch.
}

// MaxTimestampMs returns a bound for the timestamps of the spans with offsets in [start, end); -1 if there is none.
func (l *Lineage) MaxTimestampMs(start, end int64) int64 {
	bound := int64(-1)
	for _, r := range l.runsFrom(start) {
		switch {
		case r.first >= end:
		case r.index != nil:
			bound = max(bound, r.index.MaxTimestampMs)
		case r.last < end:
			bound = max(bound, r.maxTimestampMs)
		default:
			raises := func(s summary) bool { return s.maxTimestampMs > bound && s.first.StartOffset < end }
			r.each(raises, func(e Entry) bool {
				bound = e.MaxTimestampMs
				return true
			})
		}
	}
	return bound
}

// HasAborts reports whether a span from an offset on may have an aborted transaction.
func (l *Lineage) HasAborts(from int64) bool {
	unknown := func(*remotelog.IndexObject) (remotelog.Rows, error) { return remotelog.Rows{}, errors.ErrUnsupported }
	for range l.SpansWithAborts(from, unknown) { // an index object that was not read may have one
		return true
	}
	return false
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

// overlaps reports whether one of the offsets from first to last is in a gap.
func overlaps(gaps []Gap, first, last int64) bool {
	return slices.ContainsFunc(gaps, func(g Gap) bool { return max(g.Start, first) <= min(g.End-1, last) })
}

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
// leader epochs and indexes, but only logarithmically with the number of segments. It loads nothing.
//
// The spans stop at any gap that the local log could fill: everything after it must be copied again. A gap below the local
// log can no longer be filled and is skipped.
//
// Segments that have the log's epoch at every offset come first. One that merely has the log's Ancestry counts only if it has offsets
// that would otherwise be lacking: two clusters that fail over from one source can give the same epoch to different records, and
// one may then mirror the other.
func LineageOf(segments Segments, log *Log) Lineage {
	exact := follower{log: log}
	exact.followAll(segments)
	lacking := exact.Lacks(log)
	if len(lacking) == 0 {
		return exact.Lineage
	}
	f := follower{log: log, lacking: lacking, ancestry: AncestryOf(log.Epochs)}
	f.ancestry.LearnFrom(segments)
	f.followAll(segments)
	return f.Lineage
}

// follower builds a lineage by following segments and indexes in the order of their start offsets. It is unrelated to follower replicas.
type follower struct {
	Lineage
	log *Log
	// waiting are the indexes that it has not reached.
	waiting []*remotelog.Index
	// lacking are the offsets for which it is enough that a segment has the ancestry.
	lacking  []Gap
	ancestry Ancestry
}

func (f *follower) followAll(segments Segments) {
	f.End = f.log.Start
	f.waiting = segments.indexes
	f.leftBehind = segments.leftBehind
	f.follow(segments.root)
	f.followIndexes(math.MaxInt64)
}

// follow extends the lineage by the next subtree of the segments' B-tree. A subtree becomes one run, without a visit to its segments, if they
// are consecutive and of one leader epoch (uniform), no index begins among them, and they continue the lineage within the log's history.
func (f *follower) follow(n *node) {
	if n == nil || n.byState[remotelog.CopyFinished].Segments == 0 {
		return
	}
	f.followIndexes(n.first.StartOffset)
	alone := len(f.waiting) == 0 || f.waiting[0].StartOffset > n.maxEndOffset
	if n.uniform && alone && n.first.StartOffset == f.End && n.maxEndOffset <= min(f.log.End-1, f.log.lastOf(n.epoch(), f.End)) {
		f.extend(run{node: n, first: f.End, last: n.maxEndOffset})
		return
	}
	for _, child := range n.children {
		f.follow(child)
	}
	for i, e := range n.entries {
		if e.State != remotelog.CopyFinished {
			continue
		}
		f.followIndexes(e.StartOffset)
		if first, last, ok := f.offsetsOf(e.Segment); ok {
			f.extend(run{node: &node{summary: summaryOf(e), entries: n.entries[i : i+1]}, first: first, last: last})
		} else {
			f.strays = append(f.strays, e)
		}
	}
}

// followIndexes extends the lineage by the indexes that start up to an offset.
func (f *follower) followIndexes(offset int64) {
	for ; len(f.waiting) > 0 && f.waiting[0].StartOffset <= offset; f.waiting = f.waiting[1:] {
		x := f.waiting[0]
		if x.State != remotelog.CopyFinished {
			continue
		}
		if first, last, ok := f.offsetsOf(asSegment(x)); ok {
			f.extend(run{index: x, first: first, last: last})
		} else {
			f.strayIndexes = append(f.strayIndexes, run{index: x, last: -1})
		}
	}
}

// offsetsOf returns the offsets that a segment would add.
func (f *follower) offsetsOf(s *remotelog.Segment) (first, last int64, ok bool) {
	first = max(f.End, s.StartOffset)
	last = f.log.holdsUntil(s)
	if shared := f.log.sharesUntil(s, f.ancestry); overlaps(f.lacking, last+1, shared) {
		last = shared
	}
	return first, last, first <= last && s.StartOffset <= max(f.End, f.log.LocalStart)
}

func (f *follower) extend(r run) {
	f.runs = append(f.runs, r)
	f.End = r.last + 1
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
		first := max(e.StartOffset, s.StartOffset, log.Start)
		last := end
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
		until = min(held, last)
		if held < last {
			return until
		}
	}
	return until
}

// lastOf returns the last offset of an epoch in the log's history; -1 when the epoch is missing or starts after the given
// offset. The first epoch reaches back to the log's start, where compaction may have left no record.
func (log *Log) lastOf(epoch int32, from int64) int64 {
	i := sort.Search(len(log.Epochs), func(i int) bool { return log.Epochs[i].Epoch >= epoch })
	if i == len(log.Epochs) || log.Epochs[i].Epoch != epoch || (i > 0 && log.Epochs[i].StartOffset > from) {
		return -1
	}
	if i+1 == len(log.Epochs) {
		return math.MaxInt64
	}
	return log.Epochs[i+1].StartOffset - 1
}
