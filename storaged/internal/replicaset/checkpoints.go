package replicaset

import (
	"maps"
	"sync"
	"sync/atomic"

	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/space"
)

// checkpoints are the offset files at the root of each log directory.
type checkpoints struct {
	highWatermarks, recoveryPoints, logStarts, cleanerOffsets checkpoint
	// firstSegments is written only at a shutdown.
	firstSegments checkpoint
	// enabled is set once all replicas of the first image are open. Writing earlier would drop the others' entries.
	enabled atomic.Bool
}

// checkpoint is one kind of offset file.
type checkpoint struct {
	file string
	// offset returns a replica's entry, or false if it needs none.
	offset func(*replica.Replica) (int64, bool)

	// files maps each *logdir.Dir to its *checkpointFile. They share no lock, so that one disk cannot hold up another.
	files sync.Map
}

// checkpointFile is a checkpoint in one log directory.
type checkpointFile struct {
	mu sync.Mutex
	// written is nil if the contents are not known.
	written logdir.Offsets
}

func (c *checkpoints) init() {
	c.highWatermarks = checkpoint{file: logdir.HighWatermarkFile, offset: func(r *replica.Replica) (int64, bool) {
		_, highWatermark := r.Log().Truncations() // Unlike the view's, it falls before a cut.
		return highWatermark, true
	}}
	c.recoveryPoints = checkpoint{file: logdir.RecoveryPointFile, offset: func(r *replica.Replica) (int64, bool) {
		return r.Log().RecoveryPoint(), true
	}}
	c.logStarts = checkpoint{file: logdir.LogStartFile, offset: func(r *replica.Replica) (int64, bool) {
		start := r.Log().LogStartOffset()
		segments := r.Log().Segments()
		// A tiered log's first segment does not tell its start, should the leader epochs be damaged.
		return start, len(segments) == 0 || start != segments[0].BaseOffset || r.Tiered() && start > 0
	}}
	c.cleanerOffsets = checkpoint{file: logdir.CleanerFile, offset: func(r *replica.Replica) (int64, bool) {
		offset := r.Log().CleanedTo()
		return offset, offset > 0
	}}
	c.firstSegments = checkpoint{file: logdir.FirstSegmentFile, offset: func(r *replica.Replica) (int64, bool) {
		segments := r.Log().Segments()
		if len(segments) == 0 {
			return 0, false
		}
		return segments[0].BaseOffset, true
	}}
}

func (c *checkpoints) all() []*checkpoint {
	return []*checkpoint{&c.logStarts, &c.recoveryPoints, &c.cleanerOffsets, &c.highWatermarks}
}

// forgetRemoved takes the replicas that have left a directory out of its checkpoints. Entries have a topic's name and not its id. So
// after a crash, a stale one would describe the next replica of that name, and trim it to the old one's start.
func (s *Set) forgetRemoved() {
	for _, each := range s.checkpoints.all() {
		s.write(each)
	}
}

// writeBeforeCut updates the checkpoints of a directory in which a log is about to be cut below them.
func (s *Set) writeBeforeCut(d *logdir.Dir, disk *space.FS) {
	for _, each := range s.checkpoints.all() {
		s.writeCheckpoint(each, d, disk)
	}
}

// write updates a checkpoint in every log directory where it has changed, and has space.
func (s *Set) write(c *checkpoint) {
	for _, d := range s.dirs.Online() {
		onDisk(d, func() { s.writeCheckpoint(c, d, s.diskOf(d, never)) })
	}
}

// writeCheckpoint updates a checkpoint in one directory, and waits for space for as long as disk allows it.
func (s *Set) writeCheckpoint(c *checkpoint, d *logdir.Dir, disk *space.FS) {
	if !s.checkpoints.enabled.Load() || d.Err() != nil {
		return
	}
	entry, _ := c.files.LoadOrStore(d, &checkpointFile{})
	file, _ := entry.(*checkpointFile)
	file.mu.Lock()
	defer file.mu.Unlock()
	offsets := logdir.Offsets{}
	for _, r := range s.All() {
		if r.Dir() != d || r.Log() == nil {
			continue
		}
		if o, ok := c.offset(r); ok {
			offsets[r.Name()] = o
		}
	}
	for p := range s.eachWaiting {
		if p.at.Dir == d && !p.at.New {
			d.KeepCheckpointed(c.file, p.Name, offsets)
		}
	}
	var err error
	if file.written != nil && maps.Equal(file.written, offsets) && d.Intact(c.file, len(offsets)) {
		err = d.Check() // Lets an idle node notice a directory that has disappeared.
	} else {
		err = d.Write(disk, c.file, offsets)
	}
	file.written = offsets
	if err != nil {
		file.written = nil // After a lack of space, the next call tries again.
		s.LogFailed(d, err)
	}
}
