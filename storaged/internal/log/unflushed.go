package log

import (
	"os"

	"chancery.example/chancery.git/services/base/vfs"
)

// unflushedSuffix names an empty file that exists from a segment's roll until its flush. A roll does not wait for the disk, so a power
// loss may leave the next segment and take the end of this one. In a compacted log, only this file tells that gap from the cleaner's.
//
// It must never outlast a rewriting of its segment. So it goes with the segment's other files, and it ends in .tmp, which makes a
// release that does not know it remove it at its start.
const unflushedSuffix = ".unflushed" + temporarySuffix

// markUnflushed comes before the creation of the next segment, at a base offset. Writer only.
func (l *Log) markUnflushed(s *segment, next int64) error {
	s.unflushed.Store(true)
	path := s.path(unflushedSuffix)
	// A jump of the offsets, or a truncation between two batches, leaves a gap that is no loss.
	endsInGap := next > l.logEnd || next == s.gapEnd
	// On a full disk, the roll that lets retention free space must not need more of it.
	if endsInGap || l.shortOfSpace() {
		return removeIfExists(l.dir.fs, path)
	}
	return withFile(l.dir.fs, path, os.O_CREATE|os.O_WRONLY, func(vfs.File) error { return nil })
}

// markFlushed takes segments that were closed before their flush began.
func (l *Log) markFlushed(closed []*segment) error {
	for _, s := range closed {
		if !s.unflushed.Swap(false) {
			continue
		}
		if err := removeIfExists(l.dir.fs, s.path(unflushedSuffix)); err != nil {
			return err
		}
	}
	return nil
}

// flushStartLocked returns the offset from which a flush must sync, and recovery must check. It is below the recovery point if the log
// has rolled there, since the closed segment's indexes may have changed without any new record.
func (l *Log) flushStartLocked() int64 {
	start := l.recoveryPoint
	for i := l.segmentAt(start) - 1; i >= 0 && l.segments[i].unflushed.Load(); i-- {
		start = l.segments[i].base
	}
	return start
}
