package log

import (
	"os"
	"sync/atomic"

	"chancery.example/chancery.git/services/base/vfs"
)

// lostMarkerName is an empty file in the directory of a log that replaces a lost one. Kafka ignores it.
const lostMarkerName = "replica-lost"

// Losses is what a log remembers, also across restarts, of the records that its replica has lost with a disk.
type Losses struct {
	dir *directory
	// lost and lostAll stand for the markers in the directory.
	lost, lostAll atomic.Bool
}

// Losses returns the log's markers of lost records.
func (l *Log) Losses() *Losses { return &l.losses }

// load takes the state from the names of the files in the directory.
func (l *Losses) load(has func(name string) bool) {
	l.lost.Store(has(lostMarkerName))
	l.lostAll.Store(has(lostAllMarkerName))
}

// markLost runs before the log has any other file, so that a crash cannot leave it looking like an ordinary empty log.
func (l *Losses) markLost() error {
	if err := l.dir.fs.MkdirAll(l.dir.path, 0o755); err != nil {
		return err
	}
	return withFile(l.dir.fs, l.dir.file(lostMarkerName), os.O_CREATE|os.O_WRONLY, func(vfs.File) error { return nil })
}

// beginAsLost treats a directory without segments as a missing one. The log begins at offset 0 whatever the checkpoints say, because
// elections take any later end for records. The marker precedes the first segment, which would hide the loss from the next start.
func (l *Log) beginAsLost() error {
	l.logger.Warn("the log has no segment, and counts as lost")
	l.logStart = 0
	l.recoveryPoint = 0
	l.cleanedTo = 0
	return l.losses.MarkLost()
}

// MarkLost records that the log is incomplete from now on. Writer only.
func (l *Losses) MarkLost() error {
	l.lost.Store(true)
	return l.dir.fail("write "+lostMarkerName, l.dir.store(lostMarkerName, nil))
}

// Lost reports whether the log was created or marked as lost, in this run or an earlier one, and ClearLost has not been called.
func (l *Losses) Lost() bool { return l.lost.Load() }

// ClearLost records that the log is complete again. Writer only.
func (l *Losses) ClearLost() error {
	if !l.lost.Swap(false) {
		return nil
	}
	return l.dir.fail("remove "+lostMarkerName, l.dir.remove(lostMarkerName))
}

// lostAllMarkerName takes the place of the other marker if there was nothing to copy from. Kafka ignores it.
const lostAllMarkerName = "records-lost"

// LostAll reports whether the log has begun again in the place of a partition's last copy, and nobody has accepted that yet.
func (l *Losses) LostAll() bool { return l.lostAll.Load() }

// MarkLostAll records that. It must precede ClearLost. Writer only.
func (l *Losses) MarkLostAll() error {
	l.lostAll.Store(true)
	return l.dir.fail("write "+lostAllMarkerName, l.dir.store(lostAllMarkerName, nil))
}

// AcceptLostAll ends LostAll. Writer only.
func (l *Losses) AcceptLostAll() error {
	l.lostAll.Store(false)
	return l.dir.fail("remove "+lostAllMarkerName, l.dir.remove(lostAllMarkerName))
}
