package log

import (
	"os"
	"slices"
	"strings"
)

// markMissingSegments puts an empty file in the place of each segment whose records are gone while its offset index is still there,
// and reports whether there were any. The segment then counts as damaged. Without that, a lost first segment would move the log
// start offset, which the other replicas would follow. Only segments that end by the offset durable count: crash recovery would
// take a later one for the end of the log.
func (l *Log) markMissingSegments(entries []os.DirEntry, durable int64) (found bool, err error) {
	names := map[string]bool{}
	last := int64(-1)
	for _, e := range entries {
		names[e.Name()] = true
		if base, suffix, ok := parseSegmentName(e.Name()); ok && suffix == logSuffix && base <= durable {
			last = max(last, base)
		}
	}
	if slices.ContainsFunc(entries, isSwap) {
		return false, nil
	}
	for _, e := range entries {
		base, suffix, ok := parseSegmentName(e.Name())
		name := strings.TrimSuffix(e.Name(), suffix) + logSuffix
		// A deletion renames the records first.
		if !ok || suffix != indexSuffix || base >= last || names[name] || names[name+deletedSuffix] {
			continue
		}
		l.logger.Warn("a segment's file is missing", "file", name)
		if err := writeSynced(l.dir.fs, segmentPath(l.dir.path, base, logSuffix), nil); err != nil {
			return false, err
		}
		found = true
		l.doubted = append(l.doubted, base)
	}
	return found, nil
}

// endBeyondDamage takes the end of a cleanly closed log from its last producer snapshot, if the last batches are damaged, and reports
// whether it did. The records can then be restored. Cutting them off would make the followers drop theirs too, if this replica leads.
// cutOff means that the search for the end has stopped early.
func (l *Log) endBeyondDamage(s *segment, cutOff bool) bool {
	end := l.snapshots.newest()
	if end <= s.base || end == l.logEnd {
		return false
	}
	if cutOff && end < l.logEnd || !cutOff && !l.endsOutOfOrder(s, end) {
		return false
	}
	l.logger.Warn("the last batches of the log are damaged", "end", end, "end_of_batches", l.logEnd)
	l.logEnd = end
	l.doubted = append(l.doubted, s.base)
	return true
}

// endsOutOfOrder reports whether a segment's last batch would end at an offset if it followed the one before it.
func (l *Log) endsOutOfOrder(s *segment, end int64) bool {
	next := s.base
	wouldEnd := int64(-1)
	err := l.eachHeader(s, 0, func(h header, _ int64) error {
		next, wouldEnd = h.NextOffset(), next+h.NextOffset()-h.BaseOffset()
		return nil
	})
	return err == nil && wouldEnd == end
}

func isSwap(e os.DirEntry) bool { return strings.HasSuffix(e.Name(), swapSuffix) }
