package log

import (
	"os"
	"strconv"
	"strings"
	"sync/atomic"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/storaged/internal/textsum"
)

// A replica that has lost records with a disk looks like one that never had them, and must not be taken for complete in an election. So
// the loss is recorded in marker files in the log's directory. A log is lost until it is complete again, and short if it also knows how
// far it had been committed. It has lost all if it has gone on without records of which no copy was left.

// lostMarkerName is a file in the directory of a log that has lost some or all of its records. It has Losses.CommittedEnd as a
// decimal number, and is empty if that is not known. Kafka ignores it.
const lostMarkerName = "replica-lost"

// UnknownEnd is the CommittedEnd of a log that cannot tell how many records it has lost.
const UnknownEnd = -1

// Losses is what a log remembers, also across restarts, of the records that its replica has lost with a disk.
type Losses struct {
	dir *directory
	// lost and lostAll stand for the markers in the directory.
	lost, lostAll atomic.Bool
	// committedEnd counts only while lost is set.
	committedEnd atomic.Int64
}

// Losses returns the log's markers of lost records.
func (l *Log) Losses() *Losses { return &l.losses }

// load takes the state from the files in the directory.
func (l *Losses) load(has func(name string) bool) error {
	l.lost.Store(has(lostMarkerName))
	l.lostAll.Store(has(lostAllMarkerName))
	l.committedEnd.Store(UnknownEnd)
	if !l.Lost() {
		return nil
	}
	data, err := l.dir.read(lostMarkerName)
	if err != nil {
		return err
	}
	if end, err := strconv.ParseInt(strings.TrimSpace(string(data)), 10, 64); err == nil && textsum.Valid(data) {
		l.committedEnd.Store(end)
	}
	return nil
}

// encode returns the contents of the marker of a lost log.
func (l *Losses) encode() []byte {
	end := l.CommittedEnd()
	if end == UnknownEnd {
		return nil
	}
	return textsum.Add(strconv.AppendInt(nil, end, 10))
}

// markIfShort marks a log that has just been opened, and ends below its checkpointed high watermark. The next checkpoint lowers
// that, so only the marker tells a later start of the loss.
func (l *Losses) markIfShort(end, highWatermark int64) error {
	if end >= highWatermark || l.Lost() && l.CommittedEnd() == UnknownEnd {
		return nil
	}
	return l.markAtOpen(max(highWatermark, l.CommittedEnd()))
}

// markAtOpen writes the marker with an offset. A log on a full disk must open, so that it can be deleted from, and Mend writes the
// marker later.
func (l *Losses) markAtOpen(committedEnd int64) error {
	l.committedEnd.Store(committedEnd)
	l.lost.Store(true)
	if err := l.dir.store(lostMarkerName, l.encode()); !vfs.IsFull(err) {
		return err
	}
	return nil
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
	if !l.Short() {
		l.committedEnd.Store(UnknownEnd)
	}
	l.lost.Store(true)
	return l.dir.fail("write "+lostMarkerName, l.dir.store(lostMarkerName, l.encode()))
}

// CommittedEnd is the high watermark that a lost log had before its loss, or UnknownEnd.
func (l *Losses) CommittedEnd() int64 { return l.committedEnd.Load() }

// Short reports whether the log counts as lost because it was found to end below its high watermark.
func (l *Losses) Short() bool { return l.Lost() && l.CommittedEnd() > 0 }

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

// LostAll reports whether the log has gone on without records of which no copy was left, and nobody has accepted that yet.
func (l *Losses) LostAll() bool { return l.lostAll.Load() }

// MarkLostAll sets LostAll durably. It must precede ClearLost, so that no crash leaves the log without either marker. Writer only.
func (l *Losses) MarkLostAll() error {
	l.lostAll.Store(true)
	return l.dir.fail("write "+lostAllMarkerName, l.dir.store(lostAllMarkerName, nil))
}

// AcceptLostAll ends LostAll. Writer only.
func (l *Losses) AcceptLostAll() error {
	l.lostAll.Store(false)
	return l.dir.fail("remove "+lostAllMarkerName, l.dir.remove(lostAllMarkerName))
}
