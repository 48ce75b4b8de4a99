package log

import (
	"os"
	"path/filepath"

	"chancery.example/chancery.git/services/lib/vfs"
)

// lostMarkerName is an empty file in the directory of a log that replaces a lost one. Kafka ignores it.
const lostMarkerName = "replica-lost"

// markLost runs before the log has any other file, so that a crash cannot leave it looking like an ordinary empty log.
func (l *Log) markLost() error {
	if err := l.fs.MkdirAll(l.dir, 0o755); err != nil {
		return err
	}
	return withFile(l.fs, filepath.Join(l.dir, lostMarkerName), os.O_CREATE|os.O_WRONLY, func(vfs.File) error { return nil })
}

// Lost reports whether the log was created with Options.Lost, in this run or an earlier one, and ClearLost has not been called.
func (l *Log) Lost() bool { return l.lost.Load() }

// ClearLost records that the log is complete again. Writer only.
func (l *Log) ClearLost() error {
	if !l.lost.Swap(false) {
		return nil
	}
	return l.fail("remove "+lostMarkerName, removeIfExists(l.fs, filepath.Join(l.dir, lostMarkerName)))
}

// lostAllMarkerName takes the place of the other marker if there was nothing to copy from. Kafka ignores it.
const lostAllMarkerName = "records-lost"

// LostAll reports whether the log has begun again in the place of a partition's last copy, and nobody has accepted that yet.
func (l *Log) LostAll() bool { return l.lostAll.Load() }

// MarkLostAll records that. It must precede ClearLost. Writer only.
func (l *Log) MarkLostAll() error {
	l.lostAll.Store(true)
	return l.fail("write "+lostAllMarkerName, vfs.WriteFileAtomically(l.fs, filepath.Join(l.dir, lostAllMarkerName), nil, true))
}

// AcceptLostAll ends LostAll. Writer only.
func (l *Log) AcceptLostAll() error {
	l.lostAll.Store(false)
	return l.fail("remove "+lostAllMarkerName, removeIfExists(l.fs, filepath.Join(l.dir, lostAllMarkerName)))
}
