package remotestate

import (
	"cmp"
	"slices"
	"sort"

	"chancery.example/chancery.git/services/kafka/remotelog"
)

// A copy of the bucket may have a table's objects from many rounds, also ones that never were in the store together. This file chooses
// among such objects by their stamps.

// Found is a segment that is described from its object.
type Found struct {
	Entry
	Stamp remotelog.Stamp
	// IsMarked says that the shard has it, marked for deletion. The purge limit has then kept the tombstones of its values.
	IsMarked bool
}

// cleanBelow returns the offset below which no tombstone deletes one of the segment's values.
func (f Found) cleanBelow() int64 { return max(f.StartOffset, f.Stamp.CleanOffset) }

// purgedBelow returns the offset from which the segment still has all its tombstones.
func (f Found) purgedBelow(c remotelog.CompactionState) int64 {
	compactedBelow := f.Stamp.CleanOffset
	if f.StartOffset < c.LocallyCleanedOffset {
		compactedBelow = max(compactedBelow, c.LocallyCleanedOffset)
	}
	return min(compactedBelow, f.EndOffset+1, c.PurgedOffset)
}

// PurgedBelow returns the offset from which some segments still have all their tombstones.
func PurgedBelow(found []Found, c remotelog.CompactionState) (offset int64) {
	for _, f := range found {
		offset = max(offset, f.purgedBelow(c))
	}
	return offset
}

// MayRevive reports whether a chain of segments may have a value whose tombstone it lacks. The log behind the chain has all its tombstones
// from the offset purgedBehind on.
//
// For example, a round has dropped the tombstone at offset 90. A backup's object with offsets 0-89 has its value, and revives that key
// in front of the round's object. In front of the backup's own object with offset 90, it does not.
func MayRevive(chain []Found, purgedBehind int64, c remotelog.CompactionState, log *Log) bool {
	for _, f := range slices.Backward(chain) {
		if !f.IsMarked && max(f.cleanBelow(), log.Start) < purgedBehind {
			return true
		}
		purgedBehind = max(purgedBehind, f.purgedBelow(c))
	}
	return false
}

// Newest leaves out the segments whose offsets newer ones have, and returns the others with the newest first. A segment that relies on
// records which the log lacks counts as older than all that do not.
func Newest(found []Found, log *Log) (newest []Found) {
	rank := func(f Found) int64 {
		if !log.Has(f.Stamp.Reliance) {
			return -1
		}
		return f.cleanBelow()
	}
	// Of two objects with one clean offset, the later one has merged more, or has dropped tombstones.
	found = slices.SortedFunc(slices.Values(found), func(a, b Found) int {
		return cmp.Or(cmp.Compare(rank(b), rank(a)), cmp.Compare(b.Stamp.CleanOffset, a.Stamp.CleanOffset),
			cmp.Compare(b.EndOffset-b.StartOffset, a.EndOffset-a.StartOffset), cmp.Compare(a.SizeBytes, b.SizeBytes))
	})
	ancestry := AncestryOf(log.Epochs)
	ancestry.LearnFrom(SegmentsOf(EntriesIn(found)))
	var taken offsetSet
	for _, f := range found {
		first := max(f.StartOffset, log.Start)
		last := log.sharesUntil(f.Segment, ancestry)
		if first > last || taken.add(first, last+1) {
			newest = append(newest, f)
		}
	}
	return newest
}

// CoverWithNewest is Cover for segments that may be of several rounds.
func CoverWithNewest(lost *remotelog.Segment, found []Found, log *Log) (chain []Found, left []Gap) {
	found = slices.DeleteFunc(slices.Clone(found), func(f Found) bool { return f.EndOffset < lost.StartOffset || f.StartOffset > lost.EndOffset })
	if slices.ContainsFunc(found, func(f Found) bool { return f.Stamp != remotelog.Stamp{} }) {
		found = Newest(found, log)
	}
	entries, left := Cover(lost, log.Start, EntriesIn(found))
	for _, e := range entries {
		chain = append(chain, found[slices.IndexFunc(found, func(f Found) bool { return f.ID == e.ID })])
	}
	return chain, left
}

// EntriesIn returns the entries of some segments.
func EntriesIn(found []Found) []Entry {
	entries := make([]Entry, len(found))
	for i, f := range found {
		entries[i] = f.Entry
	}
	return entries
}

// offsetSet is sorted ranges that neither overlap nor touch.
type offsetSet []Gap

// add adds the offsets from start up to end, and reports whether any is new.
func (s *offsetSet) add(start, end int64) bool {
	ranges := *s
	from := sort.Search(len(ranges), func(i int) bool { return ranges[i].End >= start })
	to := sort.Search(len(ranges), func(i int) bool { return ranges[i].Start > end })
	joined := Gap{start, end}
	if from < to {
		joined = Gap{min(start, ranges[from].Start), max(end, ranges[to-1].End)}
		if joined == ranges[from] {
			return false
		}
	}
	*s = slices.Replace(ranges, from, to, joined)
	return true
}
