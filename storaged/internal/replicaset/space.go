package replicaset

import (
	"errors"
	"fmt"
	"time"

	"chancery.example/chancery.git/services/lib/vfs"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/space"
)

const (
	// spaceInterval is how often free space is measured, besides the measurements that writes trigger.
	spaceInterval = 500 * time.Millisecond
	// fullRetentionInterval replaces log.retention.check.interval.ms in a full directory.
	fullRetentionInterval = time.Second
	// noSpaceBackoff keeps a log whose compaction ran out of space from starving the smaller ones.
	noSpaceBackoff = time.Minute
)

// diskOf returns the file system for writing to a log directory.
func (s *Set) diskOf(d *logdir.Dir) vfs.FS {
	return &space.FS{FS: s.o.FS, Volume: d.Volume(), Stop: s.stopping, Disposable: log.IsCleanerOutput}
}

// checkSpace measures the directories. It must not wait for a replica, which may itself be waiting for space.
func (s *Set) checkSpace() {
	for _, d := range s.dirs.Online() {
		d.Volume().Refresh(s.Config().Long("log.dir.min.free.bytes"))
	}
	s.stalled.Range(func(key, _ any) bool {
		if r := key.(*replica.Replica); r.MayReplicate() {
			s.stalled.Delete(r)
			s.fetchers.Touch(r.Key())
		}
		return true
	})
}

// ReplicationStalled implements replica.Host.
func (s *Set) ReplicationStalled(r *replica.Replica) { s.stalled.Store(r, nil) }

// retainFull applies retention in the directories that are short of space.
func (s *Set) retainFull() {
	if s.dirs.Full() == nil {
		return
	}
	for _, r := range s.All() {
		if s.Running() && r.SpaceLevel() > space.Normal {
			r.Retain(time.Now())
		}
	}
}

// Full describes the log directories that are short of space; nil if there are none.
func (s *Set) Full() error {
	if !s.Running() {
		return nil
	}
	var errs []error
	for _, d := range s.dirs.Online() {
		var effect string
		switch d.Volume().Level() {
		case space.Normal:
			continue
		case space.Low:
			effect = "produce is refused"
		case space.Critical:
			effect = "produce is refused and followers have stopped replicating"
		case space.Exhausted:
			effect = "all appends are refused, including those to internal topics"
		}
		errs = append(errs, fmt.Errorf("log directory %s is full (log.dir.min.free.bytes is %d): %s; see docs/runbooks/disk-full.md",
			d.Path(), d.Volume().Usage().Floor, effect))
	}
	return errors.Join(errs...)
}

// cleaningFailed takes a log's directory offline, unless the compaction only ran out of space.
func (s *Set) cleaningFailed(r *replica.Replica, err error) {
	if !vfs.IsFull(err) {
		s.LogFailed(r.Dir(), err)
		return
	}
	s.o.Logger.Warn("not enough disk space to compact a log; trying again later", "partition", r.String(), "error", err)
	s.postponed.Store(r, nil)
	time.AfterFunc(noSpaceBackoff, func() { s.postponed.Delete(r) })
}
