package points

import (
	"cmp"
	"slices"
)

// This file decides what a point copies again although the store has it. No point depends on that for being right, so each does a
// bounded share of it.

const (
	// A log with up to fewPieces pieces in shared packs is not merged.
	fewPieces = 32
	// maxSharedPieces is how many such pieces all logs have before they are merged at any cost. It bounds a point's memory.
	maxSharedPieces = 3_000_000
	// Below that, merges may upload one byte for every mergeShare new ones.
	mergeShare = 4
	// A merge whose result stays in a shared pack makes it at least mergeFactor times as large as its first piece, so that a byte
	// is merged only a few times.
	mergeFactor = 8
	// minRecopyBytes lets a quiet cluster get on.
	minRecopyBytes = 256 << 10
)

// upkeep has the inputs for choosing what is copied again. There are two kinds of that. A merge replaces many small pieces of a log by
// one, since each point adds a piece to each growing log. A renewal replaces pieces whose objects also hold deleted records, so that
// those objects can expire.
type upkeep struct {
	// oldBefore is the time of the cut less the retention. pointsKept is how many points are written within one retention.
	oldBefore  ID
	pointsKept int64
	// maxPieces is the bound on the pieces in shared packs.
	maxPieces int
	inspection
}

// recopy is a stretch of a log that could be copied again.
type recopy struct {
	task *task
	stretch
	// bytes is what that is expected to upload.
	bytes int64
}

// schedule chooses the renewals and merges of one point, each kind within a budget of bytes, and adds them to the tasks.
func (u upkeep) schedule(tasks []*task) {
	var renewals, merges []recopy
	var newBytes, renewableBytes int64
	var pieces, growing int
	for _, t := range tasks {
		if t.at.TierDescription == nil || len(t.log.Pieces) == 0 || t.log.Unfinished.Since != 0 {
			continue
		}
		if t.isBehind() {
			growing++
			newBytes += t.expectedBytes()
		}
		shared := 0
		compacted := t.isCompacted()
		for _, p := range t.log.Pieces {
			if p.isShared() {
				shared++
			}
			if p.isShared() || compacted {
				renewableBytes += p.Bytes
			}
		}
		pieces += shared
		if r := u.renewal(t); r.count() > 0 {
			renewals = append(renewals, r)
		}
		if shared <= fewPieces {
			continue
		}
		if m := bestMerge(t); m.count() > 1 {
			merges = append(merges, m)
		}
	}

	// The oldest go first. At this pace, even all logs that come due at once are renewed within one retention.
	slices.SortStableFunc(renewals, func(a, b recopy) int { return cmp.Compare(a.since(), b.since()) })
	budget := max(newBytes, renewableBytes/u.pointsKept, minRecopyBytes)
	renewed := map[*task]bool{}
	for _, r := range renewals {
		if budget <= 0 {
			break
		}
		r.begin()
		renewed[r.task] = true
		budget -= r.bytes
		pieces -= r.count() - 1
	}

	// Each growing log adds a piece. Removing a quarter more than that works an excess off without a peak.
	slices.SortStableFunc(merges, func(a, b recopy) int { return cmp.Compare(b.count(), a.count()) })
	budget = max(newBytes/mergeShare, minRecopyBytes)
	excess := min(pieces+growing-u.maxPieces, growing+growing/4)
	for _, m := range merges {
		if budget <= 0 && excess <= 0 {
			break
		}
		// An idle log gets no more pieces, so it is left alone unless there are too many in all.
		if renewed[m.task] || !m.task.isBehind() && excess <= 0 {
			continue
		}
		m.begin()
		budget -= m.bytes
		excess -= m.count() - 1
	}
}

// expectedBytes estimates the size of a log's new records from its last piece.
func (t *task) expectedBytes() int64 {
	l := &t.log
	last := len(l.Pieces) - 1
	offsets := max(1, l.Pieces[last].Next-l.offsetOf(last))
	bytesPerOffset := float64(l.Pieces[last].Bytes) / float64(offsets)
	return int64(bytesPerOffset * float64(t.at.GetHighWatermark()-l.End))
}

// renewal returns what must be copied again so that deleted records can leave the bucket: a log whose pieces have values that
// compaction has dropped, an old piece that begins before the log does, or pieces that keep a stale pack alive. It may be empty.
func (u upkeep) renewal(t *task) recopy {
	pieces := t.log.Pieces
	if t.at.GetCompaction().GetCleanedOffset() > t.log.CleanedTo {
		size := bytesOf(pieces)
		if size > 2*t.log.WholeBytes || writtenBy(pieces[0]) < u.oldBefore {
			// The leader's size is unknown. It is about that of the last whole copy, or more if there are new keys.
			return recopy{task: t, stretch: stretch{0, len(pieces)}, bytes: max(t.log.WholeBytes, size/2)}
		}
	}
	first := slices.IndexFunc(pieces, func(p Piece) bool { return u.stale[p.Key] })
	if t.log.CopiedFrom < t.log.Start && pieces[0].isShared() && writtenBy(pieces[0]) < u.oldBefore {
		first = 0
	}
	if first < 0 {
		return recopy{}
	}
	if t.isCompacted() {
		if !t.hasTombstonesFrom(first) {
			first = 0
		}
		return recopy{task: t, stretch: stretch{first, len(pieces)}, bytes: bytesOf(pieces[first:])}
	}
	r := recopy{task: t, stretch: stretch{first, first}}
	for r.end < len(pieces) && pieces[r.end].isShared() && r.bytes < ownBytes {
		r.bytes += pieces[r.end].Bytes
		r.end++
	}
	return r
}

// hasTombstonesFrom reports whether the leader has dropped no tombstone from a piece on.
func (t *task) hasTombstonesFrom(piece int) bool {
	return t.at.GetCompaction().GetPurgedOffset() <= t.log.offsetOf(piece)
}

// bestMerge returns the most pieces of a log that can become one. Among equals it takes the newest, which will be kept longest.
func bestMerge(t *task) recopy {
	best := mergeBefore(t, len(t.log.Pieces))
	if t.isCompacted() {
		return best
	}
	for end := best.first; end > best.count(); {
		m := mergeBefore(t, end)
		if m.count() > best.count() {
			best = m
		}
		end = min(m.first, end-1)
	}
	return best
}

// mergeBefore returns the longest merge that ends before a piece. It is empty if none is worth its bytes.
func mergeBefore(t *task, end int) recopy {
	longest := recopy{task: t, stretch: stretch{end, end}}
	var size int64
	for first := end - 1; first >= 0 && size < ownBytes; first-- {
		p := t.log.Pieces[first]
		if !p.isShared() || !t.hasTombstonesFrom(first) {
			break
		}
		size += p.Bytes
		if size >= ownBytes || size >= mergeFactor*p.Bytes {
			longest.first = first
			longest.bytes = size
		}
	}
	return longest
}

func (r recopy) since() ID { return writtenBy(r.task.log.Pieces[r.first]) }

// begin adds the copy to its task. A compacted log is always copied again up to its end: a stretch in the middle could bring a value
// back from a replica that is less compacted, while the pieces behind it already lack the tombstone.
func (r recopy) begin() {
	switch {
	case !r.task.isCompacted():
		r.task.again = r.stretch
	case r.first == 0:
		r.task.restart()
	default:
		r.task.keep(r.first)
	}
}
