package log

import (
	"os"
	"slices"
	"strings"
)

// placeholder is the contents of a file that stands for missing records. It is shorter than a batch, so it is damage in any log. An empty
// file could be the cleaner's work.
const placeholder = "The records of this segment are missing.\n"

// isPlaceholder reports whether a segment has no batch to replay. Its log must open all the same, so that it can be repaired.
func isPlaceholder(segmentBytes int64) bool { return segmentBytes == int64(len(placeholder)) }

// writePlaceholder stands in for the records from an offset up to the segment next. It takes that segment's age, so that it does not hold
// retention up.
func (l *Log) writePlaceholder(base, next int64) error {
	following, err := l.dir.fs.Stat(segmentPath(l.dir.path, next, logSuffix))
	if err != nil {
		return err
	}
	path := segmentPath(l.dir.path, base, logSuffix)
	if err := writeSynced(l.dir.fs, path, []byte(placeholder)); err != nil {
		return err
	}
	return l.dir.fs.Chtimes(path, following.ModTime())
}

// markMissingStart puts one damaged segment in the place of the oldest ones, if all their files have disappeared since a clean shutdown.
// Without it, the log would start later, or take those records for remote ones. Once it led, its followers would delete their copies too.
func (l *Log) markMissingStart(firstAtShutdown *int64) error {
	if firstAtShutdown == nil || len(l.segments) == 0 || *firstAtShutdown >= l.segments[0].base {
		return nil
	}
	start := *firstAtShutdown
	first := l.segments[0]
	l.logger.Warn("the log's oldest segments are missing", "from", start, "to", first.base)
	for _, suffix := range []string{indexSuffix, timeIndexSuffix} {
		if err := writeSynced(l.dir.fs, segmentPath(l.dir.path, start, suffix), nil); err != nil {
			return err
		}
	}
	if err := l.writePlaceholder(start, first.base); err != nil {
		return err
	}
	s := newSegment(l.dir.path, start, first.created)
	s.size = int64(len(placeholder))
	l.segments = slices.Insert(l.segments, 0, s)
	return l.dir.sync()
}

// doubtPlaceholders has the scrubber look at each, whichever start has written it.
func (l *Log) doubtPlaceholders() {
	for _, s := range l.segments {
		if isPlaceholder(s.size) {
			l.doubted = append(l.doubted, s.base)
		}
	}
}

// splitPlaceholder prepares a truncation to an offset within the i-th segment, which has no batch at which to cut. It puts an empty segment
// at that offset. The placeholder goes on standing for the records before it: a log that only ended earlier would have the other replicas
// drop them too, once it led.
func (l *Log) splitPlaceholder(i int, offset int64) error {
	l.lowerCheckpoints(offset, offset)
	empty, err := l.createSegment(offset)
	if err != nil {
		return err
	}
	kept := i + 1
	if l.segments[i].base == offset { // The empty segment has taken its files.
		defer l.segments[i].release()
		kept = i
	}
	l.mu.Lock()
	l.cuts++
	l.segments = slices.Concat(l.segments[:kept], []*segment{empty}, l.segments[i+1:])
	l.mu.Unlock()
	return l.dir.sync()
}

// markMissingSegments puts a placeholder in the place of each segment whose records are gone while its offset index is still there,
// and reports whether there were any. The segment then counts as damaged. Without that, a lost first segment would move the log
// start offset, which the other replicas would follow. Only segments that end by the offset durable count: crash recovery would
// take a later one for the end of the log.
func (l *Log) markMissingSegments(entries []os.DirEntry, durable int64) (found bool, err error) {
	names := map[string]bool{}
	var bases []int64 // in order, like the entries
	for _, e := range entries {
		names[e.Name()] = true
		if base, suffix, ok := parseSegmentName(e.Name()); ok && suffix == logSuffix && base <= durable {
			bases = append(bases, base)
		}
	}
	if slices.ContainsFunc(entries, isSwap) {
		return false, nil
	}
	for _, e := range entries {
		base, suffix, ok := parseSegmentName(e.Name())
		name := strings.TrimSuffix(e.Name(), suffix) + logSuffix
		next, _ := slices.BinarySearch(bases, base)
		// A deletion renames the records first.
		if !ok || suffix != indexSuffix || next == len(bases) || names[name] || names[name+deletedSuffix] {
			continue
		}
		l.logger.Warn("a segment's file is missing", "file", name)
		if err := l.writePlaceholder(base, bases[next]); err != nil {
			return false, err
		}
		found = true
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
