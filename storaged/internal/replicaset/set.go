// Package replicaset hosts the replicas of a storage node. It executes the plans of package reconcile and runs the
// background work around replicas: replication, flushes, checkpoints, retention, compaction and moves between disks.
//
// It owns which replicas exist and where. It must never answer a request (package node) or make a replica's decisions.
//
// # Two images
//
// An image is the newest as soon as the metadata follower delivers it, and the applied one once every replica has taken
// its role. Fencing uses the newest image. Rejections such as "not the leader" use the applied one.
package replicaset

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/flows"
	"chancery.example/chancery.git/services/rpc/transactionclient"
	"chancery.example/chancery.git/storaged/internal/batcher"
	"chancery.example/chancery.git/storaged/internal/catchup"
	"chancery.example/chancery.git/storaged/internal/cleaner"
	"chancery.example/chancery.git/storaged/internal/fetcher"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/mover"
	"chancery.example/chancery.git/storaged/internal/outbox"
	"chancery.example/chancery.git/storaged/internal/partition"
	"chancery.example/chancery.git/storaged/internal/reconcile"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/resolver"
	"chancery.example/chancery.git/storaged/internal/writeback"
)

// Options configures a Set.
type Options struct {
	ID     int32
	Static *configdef.Node
	// Epoch returns the node's broker epoch, or -1 while it is not registered.
	Epoch      func() int64
	Nodes      func(id int32) (storage.Node, error)
	Controller controllerclient.Requester
	// FS holds the logs; nil means the operating system's file system.
	FS vfs.FS
	// Tiering, if set, confirms what the store has, and is where damaged segments of tiered topics may be restored from.
	Tiering Tiering
	// Resolver gets the bytes of references to the relay; nil on a node without a zone.
	Resolver *resolver.Resolver
	// Coordinators verify transactions.
	Coordinators transactionclient.Coordinators
	// Usage has the tenants' limits and what they use; nil has none.
	Usage *tenantusage.Meter
	// Charge says whether a replica's directory counts towards what its tenant stores, as it does at first. It may be nil.
	Charge func(path string, charged bool)
	// OpenLog opens a replica's log; nil means log.Open.
	OpenLog func(log.Options) (*log.Log, error)
	// Heartbeat is called when there is news for the controller, and Fatal when the node cannot continue.
	Heartbeat func()
	Fatal     func(error)
	Logger    *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

// Set is the replicas of one node. It is safe for concurrent use.
type Set struct {
	o      Options
	env    *replica.Env
	config atomic.Pointer[configdef.Node]
	images images
	// dirs is set by Start, before started.
	dirs    *logdir.Set
	started atomic.Bool
	// ctx ends when Stop begins.
	ctx    context.Context
	cancel context.CancelFunc

	mu       sync.RWMutex
	replicas map[kafka.TopicIDPartition]*replica.Replica

	recent recent
	// reportedBy is the image that LogReports has last compared every replica with.
	reportedBy atomic.Pointer[metadata.Image]
	producers  producerCounts

	holds    holds
	contacts contacts
	pools    log.Pools
	background
}

// background is the work that runs alongside the replicas.
type background struct {
	outbox      *outbox.Outbox
	verifier    *transactionclient.Client
	fetchers    *fetcher.Set
	copies      *catchup.Set
	moves       *mover.Set
	cleaner     *cleaner.Cleaner
	flushes     *batcher.Batcher[*replica.Replica, struct{}]
	writeBacks  map[*logdir.Dir]*writeback.Queue
	quotas      quotas
	checkpoints checkpoints
	tasks       []task
	running     sync.WaitGroup
	scrubbers   scrubbers
	// probing has a slot for each probe of the remote tier that is in flight.
	probing       *semaphore.Weighted
	confirmations confirmations
	recoveries    recoveries
	watchdog      watchdog
	strays        strays
	// stalled holds the followers, and postponed the compactions, that wait for disk space. The keys are replicas.
	stalled, postponed sync.Map
	// waiting maps the key of each replica that there is no room to open to its placedReplica.
	waiting sync.Map
	// openLogs counts the replicas that have a log.
	openLogs atomic.Int64
}

// idleWorkers is how many goroutines are kept for the next replica that has work.
const idleWorkers = 32

// New returns an empty set. It touches no file before Start.
func New(o Options) *Set {
	if o.OpenLog == nil {
		o.OpenLog = log.Open
	}
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.Charge == nil {
		o.Charge = func(string, bool) {}
	}
	s := &Set{o: o, replicas: map[kafka.TopicIDPartition]*replica.Replica{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.probing = semaphore.NewWeighted(tierProbes)
	s.images.planner = reconcile.New(o.ID, o.Static)
	s.images.newest.Store(metadata.Empty(""))
	s.images.applied.Store(s.Newest())
	s.checkpoints.init()
	s.confirmations.init()
	s.recoveries.init()
	s.producers.ofReplica = map[*replica.Replica]int64{}
	s.producers.ofTenant = map[tenant.Prefix]int64{}
	s.contacts.at = map[int32]time.Time{}
	s.config.Store(o.Static)
	s.quotas = newQuotas(o.Static)
	s.copies = catchup.New(o.ID, configdef.BalancerMoveMinBytesPerSecond.Of(o.Static))
	s.verifier = transactionclient.New(transactionclient.Config{
		Image:           func() metadata.Reader { return s.Newest() },
		Coordinators:    o.Coordinators,
		Timeout:         configdef.RequestTimeoutMs.Duration(o.Static),
		RetryBackoff:    configdef.AddPartitionsToTxnRetryBackoffMs.Duration(o.Static),
		RetryBackoffMax: configdef.AddPartitionsToTxnRetryBackoffMaxMs.Duration(o.Static),
		Logger:          o.Logger,
	})
	s.env = &replica.Env{
		Transactions: replica.Transactions{
			Ask:    s.verifier.Ask,
			Verify: func() bool { return configdef.TransactionPartitionVerificationEnable.Of(s.config.Load()) },
		},
		Host: s, Usage: o.Usage, Now: o.Clock.Now, Clock: o.Clock,
		Damaged: func(r *replica.Replica) bool { return slices.Contains(s.damagedReplicas(), r) },
		Machine: partition.Config{
			Self:              o.ID,
			ReplicaLagTimeMax: configdef.ReplicaLagTimeMaxMs.Duration(o.Static),
			Broker:            func(id int32) (partition.BrokerState, bool) { return reconcile.BrokerState(s.Newest(), o.ID, id) },
			LastContact:       s.contacts.last,
			SelfEpoch:         o.Epoch,
		},
		Codecs:      recordbatch.NewCodecs(),
		LeaderQuota: s.quotas.leader,
		HeaderOnly:  configdef.RecordValidation.Of(o.Static) == "header",
		Image:       func() metadata.Reader { return s.Newest() },
		Metrics:     &replica.Metrics{},
		Logger:      o.Logger,
		Workers:     workers.New(idleWorkers),
	}
	if o.Tiering != nil {
		s.env.Recover = s.startRecovery
	}
	s.fetchers = fetcher.New(fetcher.Config{
		Self:   o.ID,
		Epoch:  o.Epoch,
		Nodes:  o.Nodes,
		InSync: s.inSync,
		// A follower's role comes out of the newest image, so that is what its leader has to know.
		MetadataOffset:    func() int64 { return s.Newest().Offset() },
		Fetchers:          configdef.NumReplicaFetchers.Of(o.Static),
		Flows:             flows.RuleOf(o.Static),
		MaxWait:           configdef.ReplicaFetchWaitMaxMs.Duration(o.Static),
		MinBytes:          configdef.ReplicaFetchMinBytes.Of(o.Static),
		ResponseMaxBytes:  configdef.ReplicaFetchResponseMaxBytes.Of(o.Static),
		PartitionMaxBytes: configdef.ReplicaFetchMaxBytes.Of(o.Static),
		Backoff:           configdef.ReplicaFetchBackoffMs.Duration(o.Static),
		Timeout:           configdef.ReplicaSocketTimeoutMs.Duration(o.Static),
		Quota:             s.quotas.follower,
		Resolver:          o.Resolver,
		Copies:            s.copies,
		ConfirmSkip:       s.confirmSkip,
		Metrics:           s.env.Metrics,
		Logger:            o.Logger,
	})
	s.outbox = outbox.New(outbox.Config{
		NodeID: o.ID, Epoch: o.Epoch, Controller: o.Controller, Logger: o.Logger,
		Hosts: func(k kafka.TopicIDPartition) bool { return s.Lookup(k) != nil },
	})
	s.flushes = batcher.New(s.flushRolled)
	s.cleaner = newCleaner(s)
	s.scheduleMaintenance()
	return s
}

// Start takes over the log directories and starts the background work. It must precede Publish.
func (s *Set) Start(dirs *logdir.Set) {
	s.dirs = dirs
	s.writeBacks = s.newWriteBacks()
	s.startWatchdog()
	s.checkSpace()
	s.moves = newMoves(s)
	s.startScrubbers()
	for _, t := range s.tasks {
		s.running.Go(func() { t.repeat(s.ctx) })
	}
	if configdef.LogCleanerEnable.Of(s.o.Static) {
		s.cleaner.Start(cleanerConfig(s.Config()))
	}
	s.started.Store(true)
}

// Stop stops the background work, fails waiting requests, closes the logs and writes the checkpoints.
func (s *Set) Stop() {
	s.cancel()
	// Outside the lock: a request in flight may be waiting for this node to take an image.
	s.outbox.Close()
	s.images.applying.Lock()
	defer s.images.applying.Unlock()
	s.running.Wait()
	s.confirmations.close()
	s.recoveries.close()
	s.stopScrubbers()
	s.cleaner.Stop()
	s.fetchers.Close()
	awaitUnless(inBackground(s.moves.Close), s.anyHangs)
	s.verifier.Close()
	s.flushes.Close()
	// High watermarks go first: they are what a crash during shutdown would miss most.
	s.write(&s.checkpoints.highWatermarks)
	s.closeLogs()
	s.write(&s.checkpoints.recoveryPoints)
	s.write(&s.checkpoints.logStarts)
	s.write(&s.checkpoints.cleanerOffsets)
	s.write(&s.checkpoints.firstSegments)
	s.env.Workers.Close()
	for _, d := range s.dirs.All() {
		onDisk(d, func() {
			d.Volume().Close() // This makes room for the clean shutdown marker.
			s.probe(d)         // Writing that marker must not be the first thing to hang.
		})
	}
	s.stopWatchdog()
}

// closeLogs closes the logs of all directories at the same time.
func (s *Set) closeLogs() {
	threads := configdef.NumRecoveryThreadsPerDataDir.Of(s.Config())
	var closing sync.WaitGroup
	for d, replicas := range byDir(s.All()) {
		closeAll := func() {
			inParallel(threads, replicas, func(r *replica.Replica) {
				if err := r.Close(false); err != nil {
					s.LogFailed(d, err)
				}
			})
		}
		closing.Go(func() {
			if !onDisk(d, closeAll) {
				s.leaveUnclosed(d)
			}
		})
	}
	closing.Wait()
}

// Running reports whether Start has been called and Stop has not.
func (s *Set) Running() bool { return s.started.Load() && s.ctx.Err() == nil }

// Stopping is closed when Stop begins.
func (s *Set) Stopping() <-chan struct{} { return s.ctx.Done() }

// Context ends when Stop begins.
func (s *Set) Context() context.Context { return s.ctx }

// Config returns the node's current configuration, including dynamic broker configs.
func (s *Set) Config() *configdef.Node { return s.config.Load() }

// Env returns what the replicas share: metrics, codecs and the leader quota.
func (s *Set) Env() *replica.Env { return s.env }

// All returns the replicas in no particular order.
func (s *Set) All() []*replica.Replica {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.AppendSeq(make([]*replica.Replica, 0, len(s.replicas)), maps.Values(s.replicas))
}

// Lookup returns the replica of a partition, or nil.
func (s *Set) Lookup(k kafka.TopicIDPartition) *replica.Replica {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.replicas[k]
}
