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
	names, last := map[string]bool{}, int64(-1)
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
		if err := writeSynced(l.fs, segmentPath(l.dir, base, logSuffix), nil); err != nil {
			return false, err
		}
		found = true
	}
	return found, nil
}

func isSwap(e os.DirEntry) bool { return strings.HasSuffix(e.Name(), swapSuffix) }
