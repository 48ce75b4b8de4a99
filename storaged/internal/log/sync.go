package log

import "math"

// Sync makes the records durable, which is what flush.messages asks for. Unlike Flush it leaves the indexes and the recovery point
// alone: recovery rebuilds the indexes from there on anyway, and they would cost three more syncs. It is safe for concurrent use;
// concurrent appends are not covered.
func (l *Log) Sync() error {
	l.ioMu.Lock()
	defer l.ioMu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	return l.makeDurable(false)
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
