package logdir

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/log"
)

// Set is the log directories of a node.
type Set struct {
	nodeID    int32
	clusterID string
	// dirs lists the directories in configuration order, including failed ones.
	dirs   []*Dir
	logger *slog.Logger

	mu sync.Mutex
	// found are the replicas on disk that have not been claimed yet, futures those that were being copied to another
	// directory.
	found, futures map[kafka.TopicPartition]foundIn
	// twins are the further copies of replicas in found. For example, a disk fails, its replicas are rebuilt on another disk of this
	// node, and the first disk returns.
	twins map[kafka.TopicPartition][]foundIn
	// strays are the replicas that were set aside, in this run or an earlier one.
	strays []Stray
	// preferred holds the requested directories of replicas that do not exist yet.
	preferred map[kafka.TopicPartition]*Dir
}

// Open locks and reads the directories. An unusable one is marked offline. It fails if none is left, or if one belongs to
// another node, cluster or process. The paths in hung are marked offline without being touched.
func Open(paths []string, nodeID int32, clusterID string, logger *slog.Logger, hung ...string) (*Set, error) {
	s := &Set{nodeID: nodeID, clusterID: clusterID, logger: logger, twins: map[kafka.TopicPartition][]foundIn{},
		found: map[kafka.TopicPartition]foundIn{}, futures: map[kafka.TopicPartition]foundIn{}, preferred: map[kafka.TopicPartition]*Dir{}}
	for _, path := range paths {
		absolute, err := filepath.Abs(path)
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		if slices.ContainsFunc(s.dirs, func(d *Dir) bool { return d.path == absolute }) {
			continue
		}
		if slices.Contains(hung, path) {
			s.dirs = append(s.dirs, newDir(absolute))
			s.fail(s.dirs[len(s.dirs)-1], errHungAtStart)
			continue
		}
		d, m, err := openDir(absolute, nodeID)
		s.dirs = append(s.dirs, d)
		for _, damage := range d.ignored {
			logger.Warn("ignoring a damaged file; it will be written again", "error", damage)
		}
		if err == nil {
			err = s.agree(absolute, m)
		}
		if identity := (*identityError)(nil); errors.As(err, &identity) {
			return nil, errors.Join(err, s.Close())
		}
		if err == nil {
			err = s.find(d)
		}
		if err != nil {
			s.fail(d, err)
		}
	}
	if len(s.Online()) == 0 {
		return nil, errors.Join(errors.New("no log directory can be used"), s.failures(), s.Close())
	}
	for r, future := range s.futures {
		_, future.isCopy = s.found[r]
		s.futures[r] = future
	}
	return s, nil
}

// agree checks that all directories belong to the same cluster.
func (s *Set) agree(path string, m meta) error {
	switch {
	case m.clusterID == "" || m.clusterID == s.clusterID:
	case s.clusterID == "":
		s.clusterID = m.clusterID
	default:
		return &identityError{fmt.Errorf("log directory %s belongs to cluster %s, not to %s", path, m.clusterID, s.clusterID)}
	}
	return nil
}

// find records the replicas of a directory, and removes what a deletion left half done.
func (s *Set) find(d *Dir) error {
	list, err := d.list()
	if err != nil {
		return err
	}
	for _, f := range list.futures {
		if _, ok := s.futures[f.Replica]; ok {
			// A replica moves to only one directory at a time, and there is no way to tell which of the two copies is current.
			s.logger.Info("deleting a future replica", "dir", f.Path, "reason", "the replica has another one")
			list.deleted = append(list.deleted, f.Path)
			continue
		}
		s.futures[f.Replica] = f
	}
	for _, path := range list.strays {
		s.strays = append(s.strays, earlierStray(d, path))
	}
	if len(list.deleted) > 0 {
		s.logger.Info("finishing the deletion of replicas from before the start", "dir", d.path, "count", len(list.deleted))
	}
	for _, path := range list.deleted {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	for _, f := range list.replicas {
		if _, ok := s.found[f.Replica]; ok {
			s.twins[f.Replica] = append(s.twins[f.Replica], f)
			continue
		}
		s.found[f.Replica] = f
		d.replicas.Add(1)
	}
	return nil
}

func (s *Set) fail(d *Dir, err error) {
	if d.Fail(err) {
		s.logger.Error("log directory is offline", "dir", d.path, "error", err)
	}
}

func (s *Set) failures() error {
	var errs []error
	for _, d := range s.dirs {
		errs = append(errs, d.Err())
	}
	return errors.Join(errs...)
}

// ClusterID is the cluster that the directories belong to; empty while they are all new.
func (s *Set) ClusterID() string { return s.clusterID }

// Stamp writes the identity of the node and its cluster into directories that are new.
func (s *Set) Stamp(clusterID string) error {
	if s.clusterID != "" && s.clusterID != clusterID {
		return fmt.Errorf("the log directories belong to cluster %s, not to %s", s.clusterID, clusterID)
	}
	s.clusterID = clusterID
	for _, d := range s.Online() {
		d.clusterID = clusterID
		d.nodeID = s.nodeID
		if d.known {
			continue
		}
		if err := writeMeta(d.path, meta{clusterID: clusterID, nodeID: s.nodeID, directory: d.id}); err != nil {
			s.fail(d, err)
			continue
		}
		d.known = true
	}
	if len(s.Online()) == 0 {
		return fmt.Errorf("no log directory can be used: %w", s.failures())
	}
	return nil
}

// PreviousEpoch is the broker epoch of the last run if it shut down cleanly in every directory, otherwise -1. The controller
// keeps the replicas of such a node in the ELR (KIP-966).
func (s *Set) PreviousEpoch() int64 {
	epoch := noEpoch
	for i, d := range s.dirs {
		if d.Err() != nil || (i > 0 && d.epoch != epoch) {
			return noEpoch
		}
		epoch = d.epoch
	}
	return epoch
}

// MayHaveLost reports whether a replica that has no files may have had records: a directory is blank, or has a checkpoint for it.
func (s *Set) MayHaveLost(r kafka.TopicPartition) bool {
	return slices.ContainsFunc(s.dirs, func(d *Dir) bool { return d.blank || d.checkpoints[HighWatermarkFile][r] > 0 })
}

// All returns the directories in configuration order, including failed ones.
func (s *Set) All() []*Dir { return s.dirs }

// Online returns the directories that have not failed.
func (s *Set) Online() []*Dir {
	return slices.DeleteFunc(slices.Clone(s.dirs), func(d *Dir) bool { return !d.works() })
}

// Offline returns the ids of the failed directories, where known.
func (s *Set) Offline() []uuid.UUID {
	var out []uuid.UUID
	for _, d := range s.dirs {
		if d.Err() != nil && d.known {
			out = append(out, d.id)
		}
	}
	return out
}

// Placement is where a replica lives.
type Placement struct {
	Dir *Dir
	// New means that there is nothing on disk yet.
	New bool
	// Verified means that the replica's directory exists and has the topic's id.
	Verified bool
}

// ErrOffline means that a replica may be in a failed directory.
var ErrOffline = errors.New("the replica's log directory is offline")

// Place returns a replica's directory: where it is on disk, else where it is assigned, else the uncordoned one with the fewest
// replicas, avoiding full ones. If all are cordoned it picks the first, since the controller placed the replica before it knew and an offline
// replica would be worse.
//
// A replica assigned to an offline directory is not recreated elsewhere, because it would come back empty.
func (s *Set) Place(r kafka.TopicPartition, topic, assigned uuid.UUID, cordoned []uuid.UUID) (Placement, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.chooseTwin(r, assigned); err != nil {
		return Placement{}, err
	}
	if f, ok := s.found[r]; ok {
		delete(s.found, r)
		if err := f.dir.Err(); err != nil {
			if at, ok, err := s.promote(r, topic, assigned); ok {
				return at, err
			}
			return Placement{}, fmt.Errorf("%w: %w", ErrOffline, err)
		}
		if log.MayBeTopic(f.TopicID, topic) {
			return Placement{Dir: f.dir, Verified: f.TopicID == topic}, nil
		}
		// A topic of this name was deleted and recreated while this node was down.
		f.dir.replicas.Add(-1)
		if err := s.markStray(f); err != nil {
			return Placement{}, err
		}
	}
	if at, ok, err := s.promote(r, topic, assigned); ok {
		return at, err
	}
	preferred := s.preferred[r]
	delete(s.preferred, r)
	online := s.Online()
	for _, d := range online {
		if d.id == assigned {
			d.replicas.Add(1)
			return Placement{Dir: d, New: true}, nil
		}
	}
	if assigned != uuid.UnassignedDir && len(online) < len(s.dirs) {
		return Placement{}, ErrOffline
	}
	if preferred != nil && preferred.Err() == nil {
		preferred.replicas.Add(1)
		return Placement{Dir: preferred, New: true}, nil
	}
	var best *Dir
	for _, d := range online {
		if slices.Contains(cordoned, d.id) {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(d.volume.Level(), best.volume.Level()), cmp.Compare(d.replicas.Load(), best.replicas.Load())) < 0 {
			best = d
		}
	}
	switch {
	case best != nil:
	case len(online) > 0:
		best = online[0]
	default:
		return Placement{}, fmt.Errorf("%w: all log directories have failed", ErrOffline)
	}
	best.replicas.Add(1)
	return Placement{Dir: best, New: true}, nil
}

// chooseTwin decides about a replica that is in several directories. The copy in the directory that the controller has assigned goes
// into found, and the others stay in twins, to become strays. If no copy is in that directory, nothing tells which is current. It then
// returns an error, and all copies stay on disk as they are.
func (s *Set) chooseTwin(r kafka.TopicPartition, assigned uuid.UUID) error {
	twins := s.twins[r]
	first := s.found[r]
	if len(twins) == 0 || first.dir == nil || first.dir.id == assigned {
		return nil
	}
	i := slices.IndexFunc(twins, func(f foundIn) bool { return f.dir.id == assigned })
	if i < 0 {
		delete(s.found, r)
		delete(s.twins, r)
		return fmt.Errorf("replica %s-%d is in %s as well as in %s, and the controller has neither directory on record; remove the older copy",
			r.Topic, r.Partition, first.Path, twins[0].Path)
	}
	s.Moved(first.dir, twins[i].dir)
	s.found[r] = twins[i]
	twins[i] = first
	return nil
}

// promote promotes a future replica that is the only copy left: the controller had approved the move, and the old directory has
// failed or no longer has the replica.
func (s *Set) promote(r kafka.TopicPartition, topic, assigned uuid.UUID) (Placement, bool, error) {
	f, ok := s.futures[r]
	if !ok || f.dir.id != assigned || f.TopicID != topic || !f.dir.works() {
		return Placement{}, false, nil
	}
	delete(s.futures, r)
	s.logger.Info("promoting a future replica", "topic", r.Topic, "partition", r.Partition, "dir", f.dir.path)
	if err := os.Rename(f.Path, filepath.Join(f.dir.path, log.DirName(r.Topic, r.Partition))); err != nil {
		s.fail(f.dir, err)
		return Placement{}, true, fmt.Errorf("%w: %w", ErrOffline, err)
	}
	f.dir.replicas.Add(1)
	return Placement{Dir: f.dir}, true, nil
}

// Future claims the future replica found on disk for a partition, unless it has another topic id or its directory is offline.
func (s *Set) Future(r kafka.TopicPartition, topic uuid.UUID) (dir *Dir, name string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, ok := s.futures[r]
	if !ok || f.TopicID != topic || !f.dir.works() {
		return nil, "", false
	}
	delete(s.futures, r)
	return f.dir, filepath.Base(f.Path), true
}

// ByPath finds a directory by its absolute path.
func (s *Set) ByPath(path string) (*Dir, bool) {
	i := slices.IndexFunc(s.dirs, func(d *Dir) bool { return d.path == path })
	if i < 0 {
		return nil, false
	}
	return s.dirs[i], true
}

// maxPreferred limits the directory preferences kept for replicas that may never be created.
const maxPreferred = 10_000

// Prefer sets the directory for a replica that does not exist yet, unless the controller assigns one.
func (s *Set) Prefer(r kafka.TopicPartition, d *Dir) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.preferred[r]; ok || len(s.preferred) < maxPreferred {
		s.preferred[r] = d
	}
}

// Moved records a replica's move between directories.
func (s *Set) Moved(from, to *Dir) {
	from.replicas.Add(-1)
	to.replicas.Add(1)
}

// Removed records a replica's deletion.
func (s *Set) Removed(d *Dir) { d.replicas.Add(-1) }

// MarkClean writes the clean shutdown marker in every online directory. The logs must be flushed and closed.
func (s *Set) MarkClean(brokerEpoch int64) error {
	var errs []error
	for _, d := range s.Online() {
		errs = append(errs, writeCleanShutdown(d.path, cleanShutdown{BrokerEpoch: brokerEpoch, HasFirstSegments: d.wroteFirstSegments.Load()}))
	}
	return errors.Join(errs...)
}

// MarkAsFound restores the clean shutdown markers found at startup, for a shutdown before the logs were all opened: a pending
// recovery stays pending. The markers get this run's broker epoch, if it has one, because the controller compares against it.
func (s *Set) MarkAsFound(brokerEpoch int64) error {
	var errs []error
	for _, d := range s.Online() {
		if d.clean {
			marker := cleanShutdown{BrokerEpoch: max(d.epoch, brokerEpoch), HasFirstSegments: len(d.checkpoints[FirstSegmentFile]) > 0}
			errs = append(errs, writeCleanShutdown(d.path, marker))
		}
	}
	return errors.Join(errs...)
}

// Close unlocks the directories.
func (s *Set) Close() error {
	for _, d := range s.dirs {
		d.unlock()
	}
	return nil
}
