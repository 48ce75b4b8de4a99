package log

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Flush syncs the log and advances the recovery point to its end. It is safe for concurrent use; concurrent appends are not
// covered.
func (l *Log) Flush() error {
	l.ioMu.Lock()
	defer l.ioMu.Unlock()
	// Checked under the lock: the files of a log that was deleted meanwhile are gone, which is not a disk failure.
	if err := l.dir.writable(); err != nil {
		return err
	}
	return l.flushLocked()
}

func (l *Log) flushLocked() error {
	l.mu.RLock()
	end := l.logEnd
	cuts := l.cuts
	segments := l.retainFromLocked(l.flushStartLocked())
	l.mu.RUnlock()
	defer releaseAll(segments)
	if err := l.snapshots.finish(); err != nil {
		return l.dir.fail("write a producer snapshot", err)
	}
	if err := syncEach(segments, l.syncIndexes); err != nil {
		return l.dir.fail("flush", err)
	}
	if err := l.Sync(); err != nil {
		return err
	}
	if len(segments) > 1 {
		if err := l.finishRolls(segments); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cuts == cuts {
		l.recoveryPoint = max(l.recoveryPoint, end)
	}
	l.lastFlush = l.now()
	return nil
}

// finishRolls ends a flush of several segments. Recovery will not read the closed ones again, so it could not rebuild their snapshots.
func (l *Log) finishRolls(segments []*segment) error {
	for _, s := range segments[1:] {
		if err := syncFile(l.dir.fs, l.snapshots.path(s.base)); err != nil {
			return l.dir.fail("flush", err)
		}
	}
	if err := l.writeTxnSums(); err != nil {
		return l.dir.fail("write "+txnSumsName, err)
	}
	return l.dir.fail("flush", l.markFlushed(segments[:len(segments)-1]))
}

// syncIndexes makes a segment's indexes durable.
func (l *Log) syncIndexes(s *segment) error {
	if err := l.writeIndexes(s); err != nil {
		return err
	}
	for _, suffix := range []string{indexSuffix, timeIndexSuffix, txnIndexSuffix} {
		if err := syncFile(l.dir.fs, s.path(suffix)); err != nil {
			return err
		}
	}
	return nil
}

// syncFile syncs a file, if it exists.
func syncFile(fsys vfs.FS, path string) error {
	return unlessMissing(withFile(fsys, path, os.O_RDWR, vfs.File.Sync))
}

// Close flushes and closes the log. File regions already returned stay valid. Writer only.
func (l *Log) Close() error {
	if l.dir.closed.Load() {
		return nil
	}
	err := l.closeCleanly()
	l.shut()
	return err
}

func (l *Log) closeCleanly() error {
	if err := l.dir.writable(); err != nil {
		return err
	}
	l.ioMu.Lock()
	defer l.ioMu.Unlock()
	if err := l.finishSegment(l.active()); err != nil {
		return l.dir.fail("close", err)
	}
	if err := l.snapshots.take(); err != nil {
		return l.dir.fail("write a producer snapshot", err)
	}
	if err := l.flushLocked(); err != nil {
		return err
	}
	return l.dir.fail("write "+txnSumsName, l.writeTxnSums())
}

// Abandon closes the log without writing, as a crash would. It is for a log whose disk has failed.
func (l *Log) Abandon() { l.shut() }

// shut releases the files; later reads find nothing.
func (l *Log) shut() {
	if l.dir.closed.Swap(true) {
		return
	}
	l.mu.Lock()
	segments := l.segments
	l.mu.Unlock()
	releaseAll(segments)
	l.releaseHoldAbove(-1)
}

// Delete closes the log and renames its directory, as Kafka does. The files are removed after file.delete.delay.ms. Writer
// only.
func (l *Log) Delete() error {
	defer l.excludeSyncs()()
	l.shut()
	l.dir.mu.Lock()
	defer l.dir.mu.Unlock()
	to := filepath.Join(filepath.Dir(l.dir.path), deletedDirName(l.topic, l.partition, uuid.Random()))
	if err := l.dir.renameForDeletion(l.dir.path, to); err != nil && !errors.Is(err, os.ErrNotExist) {
		return errcode.KafkaStorageError.Wrap(fmt.Errorf("delete log: %w", err))
	}
	l.later(func() error { return l.dir.fs.RemoveAll(to) })
	return nil
}

// later schedules file removal after file.delete.delay.ms. A failed removal is retried at the next startup.
func (l *Log) later(remove func() error) {
	l.after(saturate.Millis(l.Config().FileDeleteDelayMs), func() {
		if err := remove(); err != nil {
			l.logger.Warn("files could not be removed", "error", err)
		}
	})
}
