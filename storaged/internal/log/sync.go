package log

import (
	"errors"
	"math"
	"os"
)

// Sync makes the records durable, which is what flush.messages asks for. Unlike Flush it leaves the indexes and the recovery point
// alone: recovery rebuilds the indexes from there on anyway, and they would cost three more syncs. It is safe for concurrent use;
// concurrent appends are not covered.
func (l *Log) Sync() error {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	if err := l.dir.writable(); err != nil {
		return err
	}
	l.mu.Lock()
	mark := syncMark{l.logEnd, l.cuts}
	segments := l.retainFromLocked(l.syncedLocked())
	// The writer may set them again meanwhile. After a failure nothing is written any more.
	epochsDirty := l.epochsDirty
	metadataDirty := l.metadataDirty
	dirDirty := l.dirDirty
	l.epochsDirty = false
	l.metadataDirty = false
	l.dirDirty = false
	l.mu.Unlock()
	defer releaseAll(segments)
	err := syncEach(segments, func(s *segment) error {
		f, err := l.openWriter(s)
		if err != nil {
			return err
		}
		return f.Sync()
	})
	if err == nil {
		err = l.dir.syncNames(epochsDirty, metadataDirty, dirDirty)
	}
	if err != nil {
		return l.dir.fail("flush", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.synced = mark
	return nil
}

// retainFromLocked retains the segments that have records from an offset on.
func (l *Log) retainFromLocked(offset int64) []*segment {
	if offset >= l.logEnd {
		return nil
	}
	segments := l.segments[max(0, l.segmentAt(offset)):]
	for _, s := range segments {
		s.retain()
	}
	return segments
}

func releaseAll(segments []*segment) {
	for _, s := range segments {
		s.release()
	}
}

// syncEach skips the segments that retention has deleted meanwhile.
func syncEach(segments []*segment, sync func(*segment) error) error {
	for _, s := range segments {
		if err := sync(s); err != nil && (!s.leaving.Load() || !errors.Is(err, os.ErrNotExist)) {
			return err
		}
	}
	return nil
}

// excludeSyncs waits for a running flush or sync, and keeps out the next until the result is called.
func (l *Log) excludeSyncs() (resume func()) {
	l.ioMu.Lock()
	l.syncMu.Lock()
	return func() {
		l.syncMu.Unlock()
		l.ioMu.Unlock()
	}
}

// SyncIfDue syncs if flush.messages demands it. Writer only.
func (l *Log) SyncIfDue() error {
	if l.CommitLimit() == NoCommitLimit {
		return nil
	}
	return l.Sync()
}

// NoCommitLimit is the CommitLimit of a log that needs no sync.
const NoCommitLimit = math.MaxInt64

// CommitLimit returns the offset from which records must not be acknowledged before a Sync, because flush.messages or more of them
// are not durable yet. Writer only.
func (l *Log) CommitLimit() int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if synced := l.syncedLocked(); l.logEnd > synced && l.logEnd-synced >= l.config.FlushMessages {
		return synced
	}
	return NoCommitLimit
}

// syncMark is how far the records were durable when the log had been truncated a number of times.
type syncMark struct {
	offset int64
	cuts   uint64
}

// syncedLocked returns the offset below which all records are durable.
func (l *Log) syncedLocked() int64 {
	if l.synced.cuts != l.cuts {
		return l.recoveryPoint
	}
	return max(l.synced.offset, l.recoveryPoint)
}
