package replicaset

import (
	"errors"
	"maps"
	"sync"
	"sync/atomic"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/space"
)

// checkpoints are the offset files at the root of each log directory.
type checkpoints struct {
	highWatermarks, recoveryPoints, logStarts, cleanerOffsets checkpoint
	// enabled is set once all replicas of the first image are open. Writing earlier would drop the others' entries.
	enabled atomic.Bool
}

// checkpoint is one kind of offset file.
type checkpoint struct {
	file string
	// offset returns a replica's entry, or false if it needs none.
	offset func(*replica.Replica) (int64, bool)

	mu      sync.Mutex
	written map[*logdir.Dir]logdir.Offsets
}

func (c *checkpoints) init() {
	c.highWatermarks = checkpoint{file: logdir.HighWatermarkFile, offset: func(r *replica.Replica) (int64, bool) {
		return r.View().HighWatermark, true
	}}
	c.recoveryPoints = checkpoint{file: logdir.RecoveryPointFile, offset: func(r *replica.Replica) (int64, bool) {
		return r.Log().RecoveryPoint(), true
	}}
	c.logStarts = checkpoint{file: logdir.LogStartFile, offset: func(r *replica.Replica) (int64, bool) {
		start, segments := r.Log().LogStartOffset(), r.Log().Segments()
		return start, len(segments) == 0 || start != segments[0].BaseOffset
	}}
	c.cleanerOffsets = checkpoint{file: logdir.CleanerFile, offset: func(r *replica.Replica) (int64, bool) {
		offset := r.Log().CleanedTo()
		return offset, offset > 0
	}}
}

// write updates a checkpoint in every log directory where it has changed, and has space.
func (s *Set) write(c *checkpoint) { s.writeCheckpoint(c, nil) }

// writeCheckpoint is write, but waits for space in one directory for as long as that directory's disk allows it.
func (s *Set) writeCheckpoint(c *checkpoint, waitOn *space.FS) {
	if !s.checkpoints.enabled.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	current := map[*logdir.Dir]logdir.Offsets{}
	for _, d := range s.dirs.Online() {
		current[d] = logdir.Offsets{}
	}
	for _, r := range s.All() {
		offsets := current[r.Dir()]
		if offsets == nil || r.Log() == nil {
			continue
		}
		if o, ok := c.offset(r); ok {
			offsets[kafka.TopicPartition{Topic: r.Topic(), Partition: r.Key().Partition}] = o
		}
	}
	for p := range s.eachWaiting {
		if offsets := current[p.at.Dir]; offsets != nil && !p.at.New {
			p.at.Dir.KeepCheckpointed(c.file, p.Name, offsets)
		}
	}
	for d, offsets := range current {
		var err error
		if old, ok := c.written[d]; ok && maps.Equal(old, offsets) {
			err = d.Check() // Lets an idle node notice a directory that has disappeared.
		} else {
			disk := waitOn
			if disk == nil || disk.Volume != d.Volume() {
				disk = s.diskOf(d)
				disk.MayWait = func() bool { return false }
			}
			err = d.Write(disk, c.file, offsets)
		}
		if errors.Is(err, space.ErrNotWaiting) {
			delete(current, d) // The next call tries again.
		} else if err != nil {
			s.LogFailed(d, err)
		}
	}
	c.written = current
}
