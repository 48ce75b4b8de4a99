package remotestate

import (
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/remotelog"
)

// LeftBehind names the remote records that an unclean election has taken out of a log: those of each of these epochs, from its offset
// on. The shard keeps it on record, because a log forgets the epochs below its start. Once the start has passed the reused offsets,
// nothing else tells such segments from those that were deleted.
type LeftBehind []kafka.EpochStart

// has reports whether a segment ends in such records.
func (b LeftBehind) has(s *remotelog.Segment) bool {
	return slices.ContainsFunc(b, func(e kafka.EpochStart) bool { return e.Epoch == LastEpoch(s) && e.StartOffset <= s.EndOffset })
}

// FirstIn returns the first offset of a segment that is left behind, or else the offset after the segment.
func (b LeftBehind) FirstIn(s *remotelog.Segment) int64 {
	for _, own := range s.LeaderEpochs {
		for _, e := range b {
			first := max(s.StartOffset, own.StartOffset, e.StartOffset)
			if e.Epoch == own.Epoch && first <= s.EndOffset && EpochAt(s.LeaderEpochs, first) == e.Epoch {
				return first
			}
		}
	}
	return s.EndOffset + 1
}

// IsLeftBehind reports whether all of a segment is on record as left behind, so that no reader needs it.
func (s Segments) IsLeftBehind(segment *remotelog.Segment) bool {
	return s.leftBehind.FirstIn(segment) == segment.StartOffset
}

// LastEpoch returns the leader epoch of a segment's last offset.
func LastEpoch(s *remotelog.Segment) int32 { return EpochAt(s.LeaderEpochs, s.EndOffset) }

// outside returns the segments and indexes whose ends are in no span.
func (l *Lineage) outside() (all []*remotelog.Segment) {
	for _, e := range l.strays {
		all = append(all, e.Segment)
	}
	for _, r := range slices.Concat(l.runs, l.strayIndexes) {
		switch {
		case r.index != nil && r.last < r.index.EndOffset:
			all = append(all, asSegment(r.index))
		case r.index == nil && r.last < r.maxEndOffset:
			all = append(all, r.node.first)
		}
	}
	return all
}

// FindLeftBehind compares the segments outside the lineage with the leader's log, and returns where each of their epochs leaves the log's
// history. It keeps the recorded entries that still have a segment, and adds no epoch below minEpoch. changed means that the result
// differs from the record.
func (l *Lineage) FindLeftBehind(segments Segments, log *Log, minEpoch int32) (found LeftBehind, changed bool) {
	outside := l.outside()
	if len(outside) == 0 {
		return nil, len(l.leftBehind) > 0
	}
	ancestry := AncestryOf(log.Epochs)
	ancestry.LearnFrom(segments)
	from := map[int32]int64{}
	note := func(epoch int32, offset int64) {
		if last, shared := ancestry[epoch]; shared && offset <= last {
			return
		}
		if known, ok := from[epoch]; !ok || offset < known {
			from[epoch] = offset
		}
	}
	for _, s := range outside {
		diverges := max(log.holdsUntil(s), ancestry.SharedUntil(s.LeaderEpochs)) + 1
		for _, e := range s.LeaderEpochs {
			first := max(diverges, e.StartOffset)
			if e.Epoch >= minEpoch && first <= s.EndOffset && EpochAt(s.LeaderEpochs, first) == e.Epoch {
				note(e.Epoch, first)
			}
			for _, old := range l.leftBehind {
				if old.Epoch == e.Epoch && old.StartOffset <= s.EndOffset {
					note(old.Epoch, old.StartOffset)
				}
			}
		}
	}
	for _, epoch := range slices.Sorted(maps.Keys(from)) {
		found = append(found, kafka.EpochStart{Epoch: epoch, StartOffset: from[epoch]})
	}
	return found, !slices.Equal(found, l.leftBehind)
}

// LeftBehindOffsets returns the range, without its end, of the offsets that are on record as left behind; zeros for none.
func (l *Lineage) LeftBehindOffsets() (start, end int64) {
	if len(l.leftBehind) == 0 {
		return 0, 0
	}
	lowest := l.leftBehind[0].StartOffset
	for _, e := range l.leftBehind {
		lowest = min(lowest, e.StartOffset)
	}
	for _, s := range l.outside() {
		if !l.leftBehind.has(s) {
			continue
		}
		if first := max(lowest, s.StartOffset); end == 0 || first < start {
			start = first
		}
		end = max(end, s.EndOffset+1)
	}
	return start, end
}
