package replicaset

import (
	"path/filepath"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/mover"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// Dirs returns the log directories, including offline ones. It must not precede Start.
func (s *Set) Dirs() []*logdir.Dir { return s.dirs.All() }

// Moves returns the moves between log directories. It must not precede Start.
func (s *Set) Moves() *mover.Set { return s.moves }

// Cordoned returns the log directories that take no new replicas (cordoned.log.dirs).
func (s *Set) Cordoned() []uuid.UUID {
	paths := configdef.CordonedLogDirs.Of(s.config.Load())
	var out []uuid.UUID
	for _, d := range s.dirs.All() {
		if slices.Contains(paths, "*") || slices.ContainsFunc(paths, func(p string) bool { return sameDir(p, d.Path()) }) {
			out = append(out, d.ID())
		}
	}
	return out
}

func sameDir(configured, path string) bool {
	return strings.TrimSuffix(configured, "/") == path
}

func newMoves(s *Set) *mover.Set {
	threads := configdef.NumReplicaAlterLogDirsThreads.Of(s.o.Static)
	if configdef.NumReplicaAlterLogDirsThreads.IsNull(s.o.Static) {
		threads = len(s.dirs.All())
	}
	return mover.New(mover.Config{
		Open:      s.openMoved,
		Assign:    s.outbox.AssignDir,
		Quota:     s.quotas.moves,
		Copies:    s.copies,
		Threads:   threads,
		DirFailed: s.LogFailed,
		Moved:     s.moved,
		FS:        s.o.FS,
		Logger:    s.o.Logger,
	})
}

func (s *Set) moved(r *replica.Replica, from, to *logdir.Dir) {
	s.dirs.Moved(from, to)
	s.forgetRemoved()
	if p := s.Newest().Partition(r.Key().TopicID, r.Key().Partition); p != nil {
		s.charge(r, p)
	}
}

// openMoved opens the log of a copy, or of a replica that has just moved.
func (s *Set) openMoved(r *replica.Replica, dir *logdir.Dir, name string, as mover.OpenAs) (*log.Log, error) {
	o := s.logOptions(r.Key(), r.Topic(), dir, r.Log().Config())
	o.DirName = name
	o.LogStartOffset = as.LogStart
	o.CleanShutdown = as.Clean
	if as.InService {
		o.Rolled = func() { s.flushes.Add(r, struct{}{}) }
	} else {
		s.o.Charge(filepath.Join(dir.Path(), name), false)
	}
	return s.o.OpenLog(o)
}

// resumeMove continues with a move that a stop has interrupted.
func (s *Set) resumeMove(r *replica.Replica, topicID uuid.UUID) {
	dir, name, ok := s.dirs.Future(kafka.TopicPartition{Topic: r.Topic(), Partition: r.Key().Partition}, topicID)
	if !ok {
		return
	}
	if dir == r.Dir() {
		s.o.Logger.Info("deleting a future replica", "partition", r.String(), "reason", "the replica is in that log directory already")
		if err := s.o.FS.RemoveAll(filepath.Join(dir.Path(), name)); err != nil {
			s.LogFailed(dir, err)
		}
		return
	}
	if err := s.moves.Begin(r, dir, name); err != nil {
		s.o.Logger.Error("cannot resume a replica move", "partition", r.String(), "error", err)
	}
}

// MoveReplica starts moving a replica to a directory. Naming its current directory cancels a running move.
func (s *Set) MoveReplica(topic string, partition int32, path string) error {
	if _, ok := log.FutureDirName(topic, partition); !ok {
		return errcode.InvalidTopicException.Errorf("The topic name is too long.")
	}
	dir, ok := s.dirs.ByPath(path)
	switch {
	case !ok:
		return errcode.LogDirNotFound.Errorf("Log dir %s is not found in the config.", path)
	case dir.Err() != nil:
		return errcode.KafkaStorageError.Errorf("Log directory %s is offline", path)
	case slices.Contains(s.Cordoned(), dir.ID()):
		return errcode.InvalidReplicaAssignment.Errorf("Log directory %s is cordoned", path)
	}
	image := s.Applied()
	var r *replica.Replica
	known := image.TopicByName(topic)
	if known != nil {
		r = s.Lookup(kafka.TopicIDPartition{TopicID: known.ID, Partition: partition})
	}
	if r == nil {
		s.dirs.Prefer(kafka.TopicPartition{Topic: topic, Partition: partition}, dir)
		if known == nil || image.Partition(known.ID, partition) == nil {
			return errcode.UnknownTopicOrPartition.Err()
		}
		// Kafka keeps this code for this request, where others would get NotLeaderOrFollower.
		return errcode.ReplicaNotAvailable.Err()
	}
	if r.Log() == nil || r.View().Failed {
		return errcode.KafkaStorageError.Errorf("Partition %s is offline", r)
	}
	if dir == r.Dir() {
		s.moves.Cancel(r.Key())
		return nil
	}
	if s.anyHangs() {
		return errcode.KafkaStorageError.Errorf("a log directory hangs: replicas do not move until it answers")
	}
	if len(s.dirs.Online()) < len(s.dirs.All()) {
		// The directory that has failed may hold a copy of the same replica.
		return errcode.KafkaStorageError.Errorf("a log directory is offline: replicas do not move until it is back")
	}
	return s.moves.Begin(r, dir, "")
}
