package log

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/storaged/internal/producerstate"
)

// snapshotFiles stores the producer snapshots of a log: the producers' state at an offset, which saves replaying the records before it. A
// snapshot is due from when it is begun in memory until finish has written its file. The files are not synced: a crash costs only the
// time to rebuild the state. Any goroutine may call path and finish. The rest belongs to the log's writer.
type snapshotFiles struct {
	dir   *directory
	state *producerstate.State
	// offsets are those of the snapshots on disk or due, sorted.
	offsets []int64
	// takenTo is the offset up to which the state needs no further snapshot.
	takenTo int64
}

func (s *snapshotFiles) path(offset int64) string {
	return segmentPath(s.dir.path, offset, snapshotSuffix)
}

// newest returns the offset of the last snapshot; -1 for none.
func (s *snapshotFiles) newest() int64 {
	if len(s.offsets) == 0 {
		return -1
	}
	return s.offsets[len(s.offsets)-1]
}

// add lists a snapshot.
func (s *snapshotFiles) add(offset int64) {
	if at, listed := slices.BinarySearch(s.offsets, offset); !listed {
		s.offsets = slices.Insert(s.offsets, at, offset)
	}
}

// written returns the offsets of the snapshots that must have a file.
func (s *snapshotFiles) written() []int64 {
	due, isDue := s.state.DueSnapshot()
	return slices.DeleteFunc(slices.Clone(s.offsets), func(offset int64) bool { return isDue && offset == due })
}

// take writes the state at its end offset, unless that snapshot exists.
func (s *snapshotFiles) take() error {
	if _, err := s.begin(); err != nil {
		return err
	}
	return s.finish()
}

// takeIfSmall is take, but leaves a large snapshot due, so that appends do not wait for it. A flush must follow.
func (s *snapshotFiles) takeIfSmall() error {
	entries, err := s.begin()
	if err != nil || entries > producerstate.SnapshotChunkEntries {
		return err
	}
	return s.finish()
}

func (s *snapshotFiles) begin() (entries int, err error) {
	if err := s.finish(); err != nil {
		return 0, err
	}
	end := s.state.End()
	if end <= s.takenTo {
		return 0, nil
	}
	s.takenTo = end
	s.add(end)
	return s.state.BeginSnapshot(), nil
}

// finish writes the due snapshot, if any. It must precede reading snapshots, and removing them or the records from which they could
// be rebuilt.
func (s *snapshotFiles) finish() error {
	if _, isDue := s.state.DueSnapshot(); !isDue {
		return nil
	}
	s.dir.mu.Lock()
	defer s.dir.mu.Unlock()
	offset, isDue := s.state.DueSnapshot()
	if !isDue {
		return nil // A flush and the writer have both come for it, and the other one was first.
	}
	if err := s.dir.writable(); err != nil {
		return err
	}
	write := func(f vfs.File) error { return s.state.WriteSnapshot(f) }
	if err := withFile(s.dir.fs, s.path(offset), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, write); err != nil {
		return err
	}
	s.state.EndSnapshot()
	return nil
}

// sync makes a snapshot durable. The one at the local log's start needs that, since no local records could rebuild it.
func (s *snapshotFiles) sync(offset int64) error {
	return errors.Join(syncFile(s.dir.fs, s.path(offset)), s.dir.sync())
}

// remove removes the snapshots that match.
func (s *snapshotFiles) remove(match func(offset int64) bool) error {
	if err := s.finish(); err != nil {
		return err
	}
	keep := s.offsets[:0]
	var errs []error
	for _, offset := range s.offsets {
		if !match(offset) {
			keep = append(keep, offset)
			continue
		}
		errs = append(errs, removeIfExists(s.dir.fs, s.path(offset)))
	}
	s.offsets = keep
	s.takenTo = max(0, s.newest())
	return errors.Join(errs...)
}

// cut durably removes the snapshots after an offset. If one reappeared after a power loss, once the log had grown past it, it would
// describe records that are no longer in the log.
func (s *snapshotFiles) cut(end int64) error {
	if s.newest() <= end {
		return nil
	}
	if err := s.remove(func(o int64) bool { return o > end }); err != nil {
		return err
	}
	return s.dir.sync()
}

// load sets the state to the newest valid snapshot at or below upTo. If there is none, the state begins empty at localStart. Corrupt
// snapshots are removed.
func (s *snapshotFiles) load(localStart, upTo int64, now time.Time) error {
	if err := s.finish(); err != nil {
		return err
	}
	for i := len(s.offsets) - 1; i >= 0; i-- {
		offset := s.offsets[i]
		if offset > upTo {
			continue
		}
		data, err := s.dir.fs.ReadFile(s.path(offset))
		if err != nil && !s.dir.isFileFault(err) {
			return err
		}
		snapshot, err := producerstate.ParseSnapshot(data)
		if err == nil {
			s.state.Restore(snapshot, offset, now)
			s.takenTo = offset
			return nil
		}
		s.dir.logger.Warn("removing a corrupt producer snapshot", "offset", offset, "error", err)
		if err := s.remove(func(o int64) bool { return o == offset }); err != nil {
			return err
		}
	}
	s.state.Reset(localStart)
	return nil
}

// replaceAll durably replaces all snapshots by one, or by none if that is empty. It leaves the state to load.
func (s *snapshotFiles) replaceAll(offset int64, snapshot producerstate.Snapshot) error {
	if err := s.cut(-1); err != nil || len(snapshot) == 0 {
		return err
	}
	s.add(offset)
	return s.dir.store(filepath.Base(s.path(offset)), snapshot.Encode())
}
