package replicaset

import (
	"errors"
	"fmt"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/space"
	"chancery.example/chancery.git/storaged/internal/writeback"
)

// This file connects the replicas to package space, which keeps a full disk from becoming a failed one. It measures the directories,
// frees space sooner in those that are short of it, and reports them.

const (
	// spaceInterval is how often free space is measured, besides the measurements that writes trigger.
	spaceInterval = 500 * time.Millisecond
	// fullRetentionInterval replaces log.retention.check.interval.ms in a full directory.
	fullRetentionInterval = time.Second
	// noSpaceBackoff keeps a log whose compaction ran out of space from starving the smaller ones.
	noSpaceBackoff = time.Minute
)

// diskOf returns the file system for writing to a log directory. mayWait says whether a write should wait for space.
func (s *Set) diskOf(d *logdir.Dir, mayWait func() bool) *space.FS {
	return &space.FS{
		FS: s.writeBacks[d].FS(d.Watch().FS(s.o.FS), log.HoldsRecords), Volume: d.Volume(), Stop: s.Stopping(), MayWait: mayWait,
		Disposable: log.IsCleanerOutput, Doomed: log.IsDoomed,
	}
}

// newWriteBacks bypasses the directories' watches: a hint that blocks says nothing about whether the logs' own calls do.
func (s *Set) newWriteBacks() map[*logdir.Dir]*writeback.Queue {
	queues := map[*logdir.Dir]*writeback.Queue{}
	for _, d := range s.dirs.All() {
		queues[d] = writeback.New(s.ctx, s.o.FS, func() bool { return configdef.LogDirWritebackEnable.Of(s.Config()) })
	}
	return queues
}

// WriteBackBytes returns what waits for the write-back of a log directory.
func (s *Set) WriteBackBytes(d *logdir.Dir) int64 { return s.writeBacks[d].PendingBytes() }

func never() bool { return false }

// logDiskOf is diskOf for a replica's log. Its writes wait for space only while the replica is in service: not while it is being
// opened, and not once it has been removed.
func (s *Set) logDiskOf(k kafka.TopicIDPartition, d *logdir.Dir) *space.FS {
	return s.diskOf(d, func() bool {
		r := s.Lookup(k)
		return r != nil && r.Log() != nil
	})
}

// FullDirs returns the online directories that refuse produce, or have replicas that there is no room for.
func (s *Set) FullDirs() (ids []uuid.UUID) {
	for _, d := range s.dirs.Online() {
		if s.IsFull(d) {
			ids = append(ids, d.ID())
		}
	}
	return ids
}

// IsFull reports whether a directory refuses produce, or has replicas that there is no room for.
func (s *Set) IsFull(d *logdir.Dir) bool {
	return d.Volume().Level() > space.Normal || s.waitingIn(d) > 0
}

// checkSpace measures the directories. It must not wait for a replica, which may itself be waiting for space.
func (s *Set) checkSpace() {
	for _, d := range s.dirs.Online() {
		onDisk(d, func() {
			d.Volume().Refresh(configdef.LogDirMinFreeBytes.Of(s.Config()))
			if s.waitingIn(d) > 0 {
				d.Volume().RemoveNow()
			}
		})
	}
	// The followers that have stopped replicating for lack of space go on if there is room again.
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
	if s.FullDirs() != nil {
		s.retain((*replica.Replica).ApplyRetention, func(r *replica.Replica) bool { return r.SpaceLevel() > space.Normal })
	}
}

// Full describes the log directories that are short of space; nil if there are none.
func (s *Set) Full() error {
	if !s.Running() {
		return nil
	}
	var errs []error
	for _, d := range s.dirs.Online() {
		u := d.Volume().Usage()
		if n := s.waitingIn(d); n > 0 {
			errs = append(errs, fmt.Errorf("log directory %s is full (%d bytes and %d inodes are free): %d replicas are offline until there is "+
				"room for their files; see docs/runbooks/disk-full.md", d.Path(), u.Free, u.FreeInodes, n))
		}
		limit := fmt.Sprint("log.dir.min.free.bytes is ", u.Floor)
		if u.LacksInodes() {
			limit = fmt.Sprint(u.FreeInodes, " inodes are free")
		}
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
		errs = append(errs, fmt.Errorf("log directory %s is full (%s): %s; see docs/runbooks/disk-full.md", d.Path(), limit, effect))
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
