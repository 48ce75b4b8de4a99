package replica

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/transport"
	"chancery.example/chancery.git/storaged/internal/logdir"
	"chancery.example/chancery.git/storaged/internal/partition"
)

// Host is the node that runs the replicas. Its methods are called from replica loops and must not wait for one.
//
//nolint:interfacebloat // one for each event, with one implementation
type Host interface {
	// AlterPartition sends a proposal to the controller; the outcome goes to Altered or AlterFailed.
	AlterPartition(r *Replica, p *partition.AlterPartition)
	// StartFetching starts replicating from a leader; StopFetching stops it.
	StartFetching(r *Replica, from partition.FetchFrom)
	StopFetching(r *Replica)
	// PositionMoved reports that a replica's log start offset changed, which a follower must pass on to its leader.
	PositionMoved(r *Replica)
	// ConsumerArrived reports a follower that needs the high watermark now. Unlike the others, it is called by readers.
	ConsumerArrived(r *Replica)
	// ReplicationStalled reports a follower that asks for no records. It must fetch again once MayReplicate is true.
	ReplicationStalled(r *Replica)
	// Changed reports the first change of a replica since it was created, or told to ExpectChange.
	Changed(r *Replica)
	// LogFailed reports that a replica's log directory has failed.
	LogFailed(d *logdir.Dir, err error)
}

// Env is what all replicas of a node share.
type Env struct {
	Host    Host
	Machine partition.Config
	Codecs  *recordbatch.Codecs
	// HeaderOnly is record.validation=header.
	HeaderOnly bool
	// LeaderQuota limits the rate at which followers fetch throttled partitions (leader.replication.throttled.rate).
	LeaderQuota *ratelimit.Quota
	// Transactions connects to the transaction coordinators.
	Transactions Transactions
	// Image is the newest metadata image that the node has applied.
	Image   func() metadata.Reader
	Metrics *Metrics
	Logger  *slog.Logger
	// Usage has the tenants' limits and what they use; nil has none.
	Usage *tenantusage.Meter
	// Workers run the loops of replicas; nil starts a goroutine for each.
	Workers *workers.Runner
	// StartSync, if set, arranges a call of the replica's Sync in place of Workers.
	StartSync func(*Replica)
	// Damaged, if set, reports whether a replica's log is waiting for a repair.
	Damaged func(*Replica) bool
	// Recover, if set, is notified of each new Recovery, and arranges a call of EndRecovery. Without it, leaders do not wait.
	Recover func(*Replica)
	// Now is the node's clock; nil means the system clock.
	Now func() time.Time
	// Clock has the cluster's time, which Now returns outside simulations.
	Clock *clustertime.Clock

	scratches          sync.Pool
	decompressions     *ratelimit.Slots
	decompressionsOnce sync.Once
	// relayed counts the references that all leaders remember.
	relayed atomic.Int64
	// queuedAppends counts the appends in all mailboxes.
	queuedAppends atomic.Int64
	// leaving is set once the node shuts down.
	leaving atomic.Bool
	// copies lends the buffers in which followers copy from files.
	copies transport.Buffers
}

func (e *Env) now() time.Time {
	if e.Now == nil {
		return time.Now()
	}
	return e.Now()
}

// HasQueuedAppends reports whether any replica is about to write.
func (e *Env) HasQueuedAppends() bool { return e.queuedAppends.Load() > 0 }

// QueuedAppends counts the batches in the replicas' mailboxes.
func (e *Env) QueuedAppends() int64 { return e.queuedAppends.Load() }
