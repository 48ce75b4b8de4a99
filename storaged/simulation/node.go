package simulation

import (
	"cmp"
	"log/slog"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/partition"
	"chancery.example/chancery.git/storaged/internal/reconcile"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/stall"
)

// Checkpoint is what a node remembers of a replica beside the log.
type Checkpoint struct {
	// dir is the index of the log directory that has the checkpoint. A log of the same partition in another directory ignores it.
	dir int

	HighWatermark, RecoveryPoint, LogStart int64
}

// Directory is a log directory.
type Directory struct {
	Path string
	ID   uuid.UUID
	FS   vfs.FS
	// Failed says that it cannot be used. The node sets it when the directory fails.
	Failed bool
}

// Options is what a node starts with.
type Options struct {
	ID          int32
	ClusterID   string
	Directories []Directory
	Static      *configdef.Node
	// Checkpoints are those of the last run, Clean says that it ended in order.
	Checkpoints map[kafka.TopicIDPartition]Checkpoint
	Clean       bool
	// Checkpoint takes new ones when they must be written at once.
	Checkpoint func(map[kafka.TopicIDPartition]Checkpoint)
	// SegmentBytes is the size of segments, smaller than a topic's config may ask for.
	SegmentBytes int
	Now          func() time.Time
	Logger       *slog.Logger
}

// Node is the replicas of a storage node.
type Node struct {
	o        Options
	env      *replica.Env
	pools    *log.Pools
	epoch    int64
	planner  *reconcile.Machine
	newest   *metadata.Image
	base     *metadata.Image
	replicas map[kafka.TopicIDPartition]*hosted
	disks    []diskState

	// The replicas' loops fill these fields, and the node's goroutine empties them. broken means that some log has failed, completed
	// has the callbacks of answered appends, and removals the delayed deletions of files.
	asked     Asked
	broken    bool
	completed []func()
	removals  []func()
}

// hosted is a replica and where it is.
type hosted struct {
	*replica.Replica
	key kafka.TopicIDPartition
	// dir is the index of its log directory; -1 when it is offline.
	dir int
	// from is the leader that it fetches from; nil when it does not fetch.
	from *partition.FetchFrom
	// queued are the events that wait behind a write to a hung disk.
	queued []func()
	// suspects are the segments in which reads have met damage, and verdict is the damage that awaits repair.
	suspects []int64
	verdict  *log.Findings
}

// Asked is what a node's replicas have asked for.
type Asked struct {
	// Moved are the partitions whose copying has begun, ended or changed, and Rolled those to be flushed because a segment has ended.
	Moved, Rolled []kafka.TopicIDPartition
	Proposals     []Proposal
	// Syncs are those that leaders have started, each to be run once.
	Syncs []func()
}

// Proposal is an ISR that a leader asks the controller for.
type Proposal struct {
	Key kafka.TopicIDPartition
	*partition.AlterPartition
}

// New starts a node, which has no replicas before it has been registered and told the metadata.
func New(o Options) *Node {
	empty := metadata.Empty(o.ClusterID)
	n := &Node{o: o, epoch: -1, newest: empty, base: empty, pools: &log.Pools{}, replicas: map[kafka.TopicIDPartition]*hosted{}}
	for range o.Directories {
		n.disks = append(n.disks, diskState{watch: stall.New()})
	}
	n.planner = reconcile.New(o.ID, o.Static)
	n.env = &replica.Env{
		Host: (*host)(n),
		Machine: partition.Config{
			Self: o.ID, ReplicaLagTimeMax: configdef.ReplicaLagTimeMaxMs.Duration(o.Static),
			Broker:    func(id int32) (partition.BrokerState, bool) { return reconcile.BrokerState(n.newest, o.ID, id) },
			SelfEpoch: func() int64 { return n.epoch },
		},
		Codecs:  recordbatch.NewCodecs(),
		Image:   func() metadata.Reader { return n.newest },
		Metrics: &replica.Metrics{},
		Logger:  o.Logger,
		Now:     o.Now,
		StartSync: func(r *replica.Replica) {
			n.asked.Syncs = append(n.asked.Syncs, func() {
				r.Sync()
				n.settle(&hosted{Replica: r})
			})
		},
	}
	return n
}

// Registered sets the node's broker epoch; -1 means unregistered.
func (n *Node) Registered(epoch int64) {
	n.epoch = epoch
	n.applyNewest()
}

// AppliedOffset is the metadata offset that the replicas have applied.
func (n *Node) AppliedOffset() int64 { return n.base.Offset() }

// Publish delivers a metadata image.
func (n *Node) Publish(image *metadata.Image) {
	n.newest = image
	n.applyNewest()
}

// applyNewest executes the same plan as a real node, one replica at a time.
func (n *Node) applyNewest() {
	plan := n.planner.Next(n.newest, nil, n.epoch)
	if plan == nil {
		return
	}
	for _, k := range plan.Remove {
		n.remove(n.replicas[k])
	}
	for _, r := range n.sorted() {
		if config := plan.Configure[r.key.TopicID]; config != nil {
			r.Configure(n.withSmallSegments(*config))
			n.settle(r)
		}
	}
	for _, r := range plan.Open {
		n.replicas[r.Key] = n.open(r)
	}
	for _, role := range plan.Roles {
		r := n.replicas[role.Key]
		n.post(r, false, func() { r.Apply(n.o.ID, role.Partition, role.Mirror, func() {}) })
	}
	for _, notice := range plan.Notices {
		r := n.replicas[notice.Key]
		n.post(r, false, func() { r.PrepareHandover(notice.Stamp, func() {}) })
	}
	for _, r := range n.sorted() {
		if v := r.View(); v.Leads() && plan.Affects(v.Replicas) {
			r.BrokersChanged()
			n.settle(r)
		}
	}
	n.base = n.newest
}

func (n *Node) withSmallSegments(config configdef.Topic) *configdef.Topic {
	config.SegmentBytes = n.o.SegmentBytes
	return &config
}

func (n *Node) remove(r *hosted) {
	r.queued = nil // Their senders time out.
	delete(n.replicas, r.key)
	n.close(r, true)
	n.asked.Moved = append(n.asked.Moved, r.key)
}

func (n *Node) close(r *hosted, remove bool) {
	if err := r.Close(remove); err != nil {
		n.broken = true
	}
	n.finishFailures()
	n.complete()
}

// open opens a replica's log where it is, or where it is to be made.
func (n *Node) open(r reconcile.NewReplica) *hosted {
	k := r.Key
	config := n.withSmallSegments(*r.Config)
	options := replica.Options{Key: k, Topic: r.Name.Topic, Config: config}
	dir, isNew := n.place(r.Name, r.Dir)
	if dir < 0 {
		return &hosted{Replica: replica.New(n.env, options), key: k, dir: -1}
	}
	checkpoint := n.o.Checkpoints[k]
	if isNew || checkpoint.dir != dir {
		checkpoint = Checkpoint{}
	}
	d := &n.o.Directories[dir]
	opened, err := log.Open(log.Options{
		Dir: d.Path, Topic: r.Name.Topic, Partition: k.Partition, TopicID: k.TopicID, Config: config,
		LogStartOffset: checkpoint.LogStart, HighWatermark: checkpoint.HighWatermark, RecoveryPoint: checkpoint.RecoveryPoint,
		CleanShutdown: n.o.Clean, Lost: isNew && r.IsLost(n.o.ID, d.ID, false), MayHaveLost: checkpoint.HighWatermark > 0,
		Codecs: n.env.Codecs, Pools: n.pools, Logger: n.o.Logger, FS: d.FS, Now: n.o.Now,
		After:  func(_ time.Duration, f func()) { n.removals = append(n.removals, f) },
		Jitter: func(int64) int64 { return 0 },
		// The records of a simulation have timestamps by which nothing must expire.
		ProducerIDExpiration: math.MaxInt64,
		Rolled:               func() { n.asked.Rolled = append(n.asked.Rolled, k) },
		CheckReads:           true,
		Suspected:            func(baseOffset int64) { n.suspect(k, baseOffset) },
		CheckpointsLowered:   n.checkpointsFell,
	})
	if err != nil {
		n.o.Logger.Warn("a log cannot be opened", "dir", d.Path, "error", err)
		n.failDirectory(dir)
		return &hosted{Replica: replica.New(n.env, options), key: k, dir: -1}
	}
	options.Log = opened
	options.HighWatermark = checkpoint.HighWatermark
	return &hosted{Replica: replica.New(n.env, options), key: k, dir: dir}
}

// place finds the directory of a replica as a storage node does; -1 when it must not be recreated.
func (n *Node) place(name kafka.TopicPartition, assigned uuid.UUID) (dir int, isNew bool) {
	counts := make([]int, len(n.disks))
	for _, r := range n.replicas {
		if r.dir >= 0 {
			counts[r.dir]++
		}
	}
	fewest := -1
	own := -1
	for i, d := range n.o.Directories {
		if d.Failed {
			continue
		}
		if _, err := d.FS.Stat(filepath.Join(d.Path, log.DirName(name.Topic, name.Partition))); err == nil {
			return i, false
		}
		if d.ID == assigned {
			own = i
		}
		if fewest < 0 || counts[i] < counts[fewest] {
			fewest = i
		}
	}
	mayBeOnFailedDisk := assigned != uuid.UnassignedDir && n.FailedDirectories() != nil
	if own >= 0 || mayBeOnFailedDisk {
		return own, true
	}
	return fewest, true
}

// checkpointsFell writes the checkpoints of the open logs down, and leaves the others as they are.
func (n *Node) checkpointsFell() {
	if n.o.Checkpoint == nil {
		return
	}
	out := maps.Clone(n.o.Checkpoints)
	maps.Copy(out, n.currentCheckpoints())
	n.o.Checkpoints = out
	n.o.Checkpoint(out)
}

// sorted are the replicas in the order of their partitions.
func (n *Node) sorted() []*hosted {
	return slices.SortedFunc(maps.Values(n.replicas), func(a, b *hosted) int {
		return cmp.Or(slices.Compare(a.key.TopicID[:], b.key.TopicID[:]), cmp.Compare(a.key.Partition, b.key.Partition))
	})
}

// settle waits until a replica's mailbox is empty. It then takes the directories of failed logs offline, and runs the callbacks of answered appends.
func (n *Node) settle(r *hosted) {
	r.Do(func() {})
	n.finishFailures()
	n.complete()
}

func (n *Node) finishFailures() {
	if !n.broken {
		return
	}
	n.broken = false
	for _, r := range n.sorted() {
		if n.isOnline(r) && r.View().Failed {
			n.failDirectory(r.dir)
		}
	}
}

func (n *Node) isOnline(r *hosted) bool { return r.dir >= 0 && !n.o.Directories[r.dir].Failed }

// failDirectory takes a directory out of service with all that is in it.
func (n *Node) failDirectory(dir int) {
	n.o.Directories[dir].Failed = true
	for _, r := range n.sorted() {
		if r.dir == dir {
			r.GoOffline(nil)
			r.Do(func() {})
		}
	}
}

func (n *Node) complete() {
	for len(n.completed) > 0 {
		f := n.completed[0]
		n.completed = n.completed[1:]
		f()
	}
}

// host is the node as its replicas see it. It is called from their loops, for which the node's goroutine waits.
type host Node

// AlterPartition implements replica.Host.
func (h *host) AlterPartition(r *replica.Replica, p *partition.AlterPartition) {
	h.asked.Proposals = append(h.asked.Proposals, Proposal{r.Key(), p})
}

// StartFetching implements replica.Host.
func (h *host) StartFetching(r *replica.Replica, from partition.FetchFrom) {
	h.replicas[r.Key()].from = &from
	h.asked.Moved = append(h.asked.Moved, r.Key())
}

// StopFetching implements replica.Host.
func (h *host) StopFetching(r *replica.Replica) {
	if hosted := h.replicas[r.Key()]; hosted != nil {
		hosted.from = nil
	}
	h.asked.Moved = append(h.asked.Moved, r.Key())
}

// PositionMoved implements replica.Host. Each fetch of the simulation tells the follower's position, so there is nothing to do.
func (h *host) PositionMoved(*replica.Replica) {}

// ReplicationStalled implements replica.Host. Simulated disks never fill.
func (h *host) ReplicationStalled(*replica.Replica) {}

func (h *host) ConsumerArrived(*replica.Replica) {}

func (h *host) Changed(*replica.Replica) {}

// LogFailed implements replica.Host.
func (h *host) LogFailed(_ *logdir.Dir, err error) {
	h.o.Logger.Error("a log has failed", "error", err)
	h.broken = true
}
