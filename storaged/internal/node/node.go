package node

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/replica"
	"chancery.example/chancery.git/storaged/internal/replicaset"
	"chancery.example/chancery.git/storaged/internal/resolver"
	"chancery.example/chancery.git/storaged/internal/share"
	"chancery.example/chancery.git/storaged/internal/stall"
)

// Options configures a Node.
type Options struct {
	ID     int32
	Static *configdef.Node
	Share  share.Services
	// Resolver gets the bytes of references to the relay; nil on a node without a zone.
	Resolver *resolver.Resolver
	// LogLevel backs the broker-logger config resource; nil if the level cannot be changed.
	LogLevel *slog.LevelVar
	Logger   *slog.Logger
}

// Node serves requests while its replica set is running, and answers NOT_LEADER_OR_FOLLOWER before and after.
type Node struct {
	o                  Options
	replicas           *replicaset.Set
	shares             *share.Manager
	metrics            *replica.Metrics
	followerFetchTimes *telemetry.Histogram
	// rackAware redirects consumers to replicas in their own rack.
	rackAware bool

	// imageApplied is closed and replaced after each applied image.
	imageApplied atomic.Pointer[chan struct{}]
	held         heldAppends
	timeouts     replica.Timeouts
	sessions     sessions
	consumers    consumerSessions
	waiting      struct{ fetches, metadata atomic.Int64 }
	produced     meter
	// describing limits concurrent DescribeSegment calls.
	describing chan struct{}
}

var _ storage.Node = (*Node)(nil)

var errNotRunning = errcode.NotLeaderOrFollower.Errorf("the storage node is not running")

// New returns the node for a replica set that has not been started yet.
func New(replicas *replicaset.Set, o Options) *Node {
	n := &Node{
		o: o, replicas: replicas, metrics: replicas.Env().Metrics,
		followerFetchTimes: telemetry.NewHistogram(),
		describing:         make(chan struct{}, maxDescribing),
		rackAware:          configdef.ReplicaSelectorClass.Of(o.Static) == configdef.RackAwareSelector,
	}
	n.imageApplied.Store(new(make(chan struct{})))
	n.serveShares()
	replicas.OnApplied(func() {
		close(*n.imageApplied.Swap(new(make(chan struct{}))))
		n.releaseHeld()
	})
	replicas.Schedule(time.Second, n.releaseHeld)
	replicas.Schedule(stall.Tick, n.redirectStuck)
	replicas.Schedule(sessionIdle/2, n.sessions.expire)
	replicas.Schedule(consumerSessionIdle/2, n.consumers.expire)
	return n
}

// Replicas returns the set that the node serves.
func (n *Node) Replicas() *replicaset.Set { return n.replicas }

// AppliedOffset returns the metadata offset that every replica has applied, or -1.
func (n *Node) AppliedOffset() int64 { return n.replicas.Applied().Offset() }

// Waiting returns how many fetches are waiting for records, and how many requests for a metadata image.
func (n *Node) Waiting() (fetches, metadata int64) {
	return n.waiting.fetches.Load(), n.waiting.metadata.Load() + n.held.count.Load()
}

// find returns a partition's replica, or the error to answer with and the leader according to the applied image.
func (n *Node) find(k kafka.TopicIDPartition) (*replica.Replica, errcode.Code, storage.CurrentLeader) {
	if r := n.replicas.Lookup(k); r != nil {
		return r, errcode.None, storage.NoLeader
	}
	image := n.replicas.Applied()
	if image.Offset() < 0 || !n.replicas.Running() {
		return nil, errcode.NotLeaderOrFollower, storage.NoLeader
	}
	if image.Topic(k.TopicID) == nil {
		return nil, errcode.UnknownTopicId, storage.NoLeader
	}
	p := image.Partition(k.TopicID, k.Partition)
	if p == nil {
		return nil, errcode.UnknownTopicOrPartition, storage.NoLeader
	}
	return nil, errcode.NotLeaderOrFollower, storage.CurrentLeader{ID: p.Leader, Epoch: p.LeaderEpoch}
}

// await waits until the applied image has reached an offset, and reports whether it did.
func (n *Node) await(ctx context.Context, offset int64, timeout time.Duration) bool {
	if n.AppliedOffset() >= offset {
		return true
	}
	n.waiting.metadata.Add(1)
	defer n.waiting.metadata.Add(-1)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for n.replicas.Running() {
		next := *n.imageApplied.Load()
		if n.AppliedOffset() >= offset {
			return true
		}
		select {
		case <-next:
		case <-n.replicas.Stopping():
		case <-ctx.Done():
			return false
		}
	}
	return false
}

// keyOf turns a malformed topic id into the zero id, which no topic has.
func keyOf(topicID []byte, partition int32) kafka.TopicIDPartition {
	id, _ := uuid.FromBytes(topicID)
	return kafka.TopicIDPartition{TopicID: id, Partition: partition}
}
