package replicaset

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/reconcile"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/space"
)

// execute carries out a plan. It returns false if Stop interrupted it.
func (s *Set) execute(plan *reconcile.Plan) bool {
	if plan.InvalidConfigs != nil {
		s.o.Logger.Warn("ignoring invalid topic configs", "error", plan.InvalidConfigs)
	}
	if plan.NodeConfig != nil {
		s.reconfigure(plan.NodeConfig)
	}
	s.remove(plan.Remove)
	if len(plan.Configure) > 0 {
		for _, r := range s.All() {
			if config := plan.Configure[r.Key().TopicID]; config != nil {
				r.Configure(config)
			}
		}
	}
	s.updateWaiting(plan)
	s.open(plan.Open)
	if !s.Running() {
		return false
	}
	if !s.checkpoints.enabled.Swap(true) {
		s.forgetRemoved()
	}
	s.trackAdditions()
	s.assignRoles(plan.Roles)
	for _, notice := range plan.Notices {
		s.Lookup(notice.Key).PrepareHandover(notice.Stamp, s.o.Heartbeat)
	}
	if len(plan.Brokers) > 0 {
		for _, r := range s.All() {
			if v := r.View(); v.Leads() && plan.Affects(v.Replicas) {
				r.BrokersChanged()
			}
		}
	}
	if plan.First {
		s.strays.add(s.dirs.Strays(), metadata.Removals(s.Newest(), s.o.ID))
	}
	s.strays.judge(s.Newest())
	return true
}

// reconfigure takes new settings of the node itself.
func (s *Set) reconfigure(config *configdef.Node) {
	before := s.config.Load()
	s.config.Store(config)
	s.quotas.configure(config)
	s.fetchers.Reconfigure(configdef.NumReplicaFetchers.Of(config))
	s.reconfigureCleaner(before, config)
	accepted := config.AcceptedLosses()
	for _, r := range s.All() {
		r.AcceptLosses(accepted)
	}
	cordoned := configdef.CordonedLogDirs.Of(config)
	if !slices.Equal(cordoned, configdef.CordonedLogDirs.Of(before)) {
		s.o.Heartbeat() // The controller places new replicas by the cordoned directories in the last heartbeat.
	}
	for _, path := range cordoned {
		known := func(d *logdir.Dir) bool { return sameDir(path, d.Path()) }
		if path != "*" && !slices.ContainsFunc(s.dirs.All(), known) {
			s.o.Logger.Warn("cordoned.log.dirs lists a directory that is not in log.dirs", "dir", path)
		}
	}
}

func (s *Set) remove(keys []kafka.TopicIDPartition) {
	if len(keys) == 0 {
		return
	}
	gone := make([]*replica.Replica, len(keys))
	s.mu.Lock()
	for i, k := range keys {
		gone[i] = s.replicas[k]
		delete(s.replicas, k)
	}
	s.mu.Unlock()
	s.logRemoval(gone)
	inParallel(ioParallelism(), gone, func(r *replica.Replica) {
		s.fetchers.Stop(r.Key())
		if l := r.Log(); l != nil && s.Newest().Topic(r.Key().TopicID) != nil {
			s.o.Charge(l.Dir(), false) // The replica has moved away, and its tenant is charged for the new one already.
		}
		_, waited := s.waiting.LoadAndDelete(r.Key())
		moving := s.moves.To(r.Key()) != nil
		// The deletion of a replica that moves between directories also touches the other directory.
		mayHang := func() bool { return hangs(r.Dir()) || (moving && s.anyHangs()) }
		deleted := s.onFiles(r.Name(), mayHang, func() {
			s.moves.Cancel(r.Key())
			if err := s.closeAndDelete(r, waited); err != nil {
				s.LogFailed(r.Dir(), err)
			}
		})
		if !deleted {
			// The files are still there. A new replica of the same name must use this directory, or two directories would have it.
			s.dirs.Prefer(r.Name(), r.Dir())
		}
		if d := r.Dir(); d != nil {
			s.dirs.Removed(d)
		}
	})
	s.forgetRemoved()
	s.o.Logger.Info("replicas removed", "count", len(gone))
}

// logRemoval says why replicas go, in one line for each topic. They are sorted by topic.
func (s *Set) logRemoval(gone []*replica.Replica) {
	var partitions []int32
	for i, r := range gone {
		partitions = append(partitions, r.Key().Partition)
		if i+1 < len(gone) && gone[i+1].Key().TopicID == r.Key().TopicID {
			continue
		}
		reason := "they were moved to other nodes"
		if s.Newest().Topic(r.Key().TopicID) == nil {
			reason = "their topic was deleted"
		}
		s.o.Logger.Info("deleting replicas", "topic", r.Topic(), "partitions", partitions, "reason", reason)
		partitions = nil
	}
}

// placedReplica is a replica to open and its location, which has no directory if the replica is offline.
type placedReplica struct {
	reconcile.NewReplica
	at logdir.Placement
	// hung means that the replica waits for its directory to answer, and not for room.
	hung bool
}

// options describe the replica without its log.
func (p *placedReplica) options() replica.Options {
	return replica.Options{Key: p.Key, Topic: p.Name.Topic, Config: p.Config, Shards: internaltopic.ShardKindOf(p.Name.Topic), Dir: p.at.Dir}
}

func (s *Set) open(replicas []reconcile.NewReplica) {
	if len(replicas) == 0 {
		return
	}
	unavailable := s.unavailableDirs()
	avoidedByNew := s.withTightDirs(unavailable, newReplicaShare)
	avoidedByAdded := s.withTightDirs(unavailable, addedReplicaShare)
	var fresh []placedReplica
	found := map[*logdir.Dir][]placedReplica{}
	for _, r := range replicas {
		avoided := avoidedByNew
		if slices.Contains(r.Partition.AddingReplicas, s.o.ID) {
			avoided = avoidedByAdded
		}
		at, err := s.dirs.Place(r.Name, r.Key.TopicID, r.Dir, avoided)
		if err != nil {
			s.o.Logger.Error("replica is offline", "topic", r.Name.Topic, "partition", r.Name.Partition, "error", err)
		}
		if err != nil || at.New {
			fresh = append(fresh, placedReplica{NewReplica: r, at: at})
		} else {
			found[at.Dir] = append(found[at.Dir], placedReplica{NewReplica: r, at: at})
		}
	}
	var postponed atomic.Int64
	open := func(p placedReplica) {
		if !s.Running() {
			return // A shutdown does not wait for the recovery of every log.
		}
		r, err := s.openUnlessHung(p)
		if err != nil {
			p.hung = errors.Is(err, errHung)
			s.waiting.Store(p.Key, p)
			postponed.Add(1)
		}
		s.install(r)
	}
	inParallel(ioParallelism(), fresh, open)
	perDir(s, found, open)
	if s.Running() {
		s.o.Logger.Info("replicas opened", "count", int64(len(replicas))-postponed.Load())
	}
	if postponed.Load() > 0 {
		s.o.Logger.Warn("replicas stay offline until their log directory answers, and has space and inodes for them", "count", postponed.Load())
		s.o.Heartbeat()
	}
}

// install puts a replica into the set.
func (s *Set) install(r *replica.Replica) {
	s.mu.Lock()
	s.replicas[r.Key()] = r
	s.mu.Unlock()
	s.Changed(r)
	if r.Log() != nil {
		s.openLogs.Add(1)
		s.resumeMove(r, r.Key().TopicID)
	}
}

// openReplica loads or creates a replica's log. If the log directory has failed, the replica exists but is offline.
// An error means that there is no room for the log yet, and also comes with an offline replica.
func (s *Set) openReplica(p placedReplica) (*replica.Replica, error) {
	dir := p.at.Dir
	options := p.options()
	if dir == nil {
		return replica.New(s.env, options), nil
	}
	if p.at.New {
		if !dir.Volume().BeginLog(s.openLogs.Load()) {
			return replica.New(s.env, options), space.ErrNotWaiting
		}
		defer dir.Volume().EndLog()
	}
	o := s.logOptions(p.Key, p.Name.Topic, dir, p.Config)
	o.CleanShutdown = dir.Clean()
	o.Verified = p.at.Verified
	if p.at.New { // The checkpoints may describe an earlier replica of the same name.
		mayHaveLost := s.dirs.MayHaveLost(p.Name)
		o.Lost = p.IsLost(s.o.ID, dir.ID(), mayHaveLost)
		o.NeverWritten = p.Unconfirmed && !mayHaveLost
	} else {
		o.HighWatermark, o.RecoveryPoint, o.LogStartOffset = dir.Checkpointed(p.Name)
		o.FirstSegment = dir.FirstSegment(p.Name)
		o.CleanedTo = dir.CleanedTo(p.Name)
		o.MayHaveLost = s.dirs.MayHaveLost(p.Name)
	}
	// A log rolls only when its replica writes to it, so r is set by then.
	var r *replica.Replica
	o.Rolled = func() { s.flushes.Add(r, struct{}{}) }
	opened, err := s.o.OpenLog(o)
	if errors.Is(err, space.ErrNotWaiting) {
		if p.at.New {
			_ = s.removeFiles(dir, p.Name) // What is left is opened with the next attempt.
		}
		return replica.New(s.env, options), err
	}
	if err != nil {
		s.LogFailed(dir, err)
		return replica.New(s.env, options), nil
	}
	options.Log = opened
	options.HighWatermark = o.HighWatermark
	r = replica.New(s.env, options)
	return r, nil
}

// logOptions are what all logs of a node are opened with.
func (s *Set) logOptions(k kafka.TopicIDPartition, topic string, dir *logdir.Dir, config *configdef.Topic) log.Options {
	disk := s.logDiskOf(k, dir)
	return log.Options{
		Dir: dir.Path(), Topic: topic, Partition: k.Partition, TopicID: k.TopicID, Config: config,
		ProducerIDExpiration: configdef.ProducerIDExpirationMs.Duration(s.config.Load()),
		Codecs:               s.env.Codecs, Pools: &s.pools, FS: disk, Now: s.o.Clock.Now, Clock: s.o.Clock, Logger: s.o.Logger,
		After:              func(delay time.Duration, remove func()) { dir.Volume().RemoveAfter(topic, delay, remove) },
		MaxSegmentBytes:    s.segmentLimitOf(topic),
		MinSegmentAge:      minSegmentAgeOf(topic),
		CheckReads:         configdef.LogReadCheckEnable.Of(s.o.Static),
		Suspected:          func(baseOffset int64) { s.suspect(k, dir, baseOffset) },
		Unconfirmed:        s.unconfirmedOf(k),
		LocallyCleaned:     func() int64 { return s.locallyCleaned(k) },
		ShortOfSpace:       func() bool { return dir.Volume().Level() > space.Normal },
		CheckpointsLowered: func() { s.writeBeforeCut(dir, disk) },
	}
}

// assignRoles returns when every replica has taken its role, except those that are waiting for disk space or for a disk that lags.
func (s *Set) assignRoles(roles []reconcile.Role) {
	if len(roles) == 0 {
		return
	}
	// The replicas are counted for each directory, so that await can give up on a slow disk and still wait for the others.
	type progress struct {
		left atomic.Int64
		done chan struct{}
	}
	dirs := map[*logdir.Dir]*progress{}
	own := make([]*progress, len(roles))
	for i, role := range roles {
		d := s.Lookup(role.Key).Dir()
		if dirs[d] == nil {
			dirs[d] = &progress{done: make(chan struct{})}
		}
		own[i] = dirs[d]
		own[i].left.Add(1)
	}
	for i, role := range roles {
		r := s.Lookup(role.Key)
		s.charge(r, role.Partition)
		r.Apply(s.o.ID, role.Partition, role.Mirror, func() {
			if own[i].left.Add(-1) == 0 {
				close(own[i].done)
			}
		})
		// A running move reports the directory itself, and the two reports would overwrite each other.
		if d := r.Dir(); d != nil && d.Err() == nil && d.ID() != role.Dir && s.moves.To(role.Key) == nil {
			s.outbox.AssignDir(role.Key, d.ID(), nil)
		}
	}
	for d, p := range dirs {
		s.await(d, p.done)
	}
	s.o.Logger.Info("replica roles applied", "changed", len(roles), "metadata_offset", s.Newest().Offset())
}
