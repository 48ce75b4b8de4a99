package partition

import (
	"math"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Role is what a replica does for its partition.
type Role int8

// The roles.
const (
	// Idle holds a log but neither leads nor follows: no leader is known, or the log is offline.
	Idle Role = iota
	// Leading accepts appends and serves followers.
	Leading
	// Following replicates from the leader.
	Following
)

// UnknownOffset is the end or start of a follower's log before its first fetch.
const UnknownOffset int64 = -1

// BrokerState is what the metadata image says about a storage node.
type BrokerState struct {
	Epoch        int64
	Fenced       bool
	ShuttingDown bool
	// Path is the state of the path on which the node fetches from this one.
	Path metadata.PathState
	// Directories are its log directories that are online; none if it does not say.
	Directories []uuid.UUID
}

// Config is shared by the state machines of a node.
type Config struct {
	// Self is the id of the node that holds the replica.
	Self int32
	// ReplicaLagTimeMax is how long a follower may lag before it leaves the ISR (replica.lag.time.max.ms).
	ReplicaLagTimeMax time.Duration
	// Broker looks a storage node up in the newest metadata image; false when it is not registered.
	Broker func(id int32) (BrokerState, bool)
	// LastContact is when a node last fetched anything from this one; zero for never. A caught-up follower reports its position
	// once, and from then on counts as caught up at each of its node's fetches. If LastContact is nil, only fetches of this
	// partition count.
	LastContact func(id int32) time.Time
	// SelfEpoch is the broker epoch of this node, which the controller checks in ISR changes.
	SelfEpoch func() int64
}

// Partition is the state machine. It is not safe for concurrent use.
type Partition struct {
	config *Config

	role           Role
	leader         int32
	leaderEpoch    int32
	partitionEpoch int32
	// epochStart is the log end at the moment when this replica became leader in its epoch: a follower that has not reached
	// it may lack committed records of earlier epochs.
	epochStart int64
	minISR     int
	mirror     bool

	replicas []int32
	isr      []int32
	adding   []int32
	pending  *AlterPartition
	// requiredEnd is an offset that a follower must have reached to be in the ISR, even if the high watermark is lower.
	requiredEnd int64
	followers   []follower

	logStart      int64
	highWatermark int64
	logEnd        int64
	// commitLimit holds a leader's high watermark back until its own disk has the records.
	commitLimit int64
}

// New returns the state machine of a replica whose log is open. The checkpointed high watermark is clamped to the log's
// bounds. The config must not change.
func New(config *Config, logStart, highWatermark, logEnd int64) *Partition {
	return &Partition{
		config:         config,
		leader:         metadata.NoLeader,
		leaderEpoch:    -1,
		partitionEpoch: -1,
		logStart:       logStart,
		highWatermark:  min(max(highWatermark, logStart), logEnd),
		logEnd:         logEnd,
		minISR:         1,
		commitLimit:    math.MaxInt64,
	}
}

// Role returns the replica's current role.
func (p *Partition) Role() Role { return p.role }

// Leader is the id of the leader, or metadata.NoLeader.
func (p *Partition) Leader() int32 { return p.leader }

// LeaderEpoch is the epoch of the leader; -1 before the first.
func (p *Partition) LeaderEpoch() int32 { return p.leaderEpoch }

// PartitionEpoch is the epoch of the newest registration known; -1 before the first.
func (p *Partition) PartitionEpoch() int32 { return p.partitionEpoch }

// EpochStart is the end of the leader's log when its epoch began; only a leader has one.
func (p *Partition) EpochStart() int64 { return p.epochStart }

// HighWatermark is the offset below which records are committed, as far as this replica knows.
func (p *Partition) HighWatermark() int64 { return p.highWatermark }

// LogEnd is the offset of the next record.
func (p *Partition) LogEnd() int64 { return p.logEnd }

// LogStart is the offset of the first record that may be read.
func (p *Partition) LogStart() int64 { return p.logStart }

// ISR returns the committed in-sync replicas; only a leader knows them. The slice is never changed in place.
func (p *Partition) ISR() []int32 { return p.isr }

// Replicas are the assigned replicas. The slice is never changed in place.
func (p *Partition) Replicas() []int32 { return p.replicas }

// UnderReplicated reports whether a leader has replicas outside its ISR, other than those that a reassignment is adding.
func (p *Partition) UnderReplicated() bool {
	return p.role == Leading && len(p.isr) < len(p.replicas) && slices.ContainsFunc(p.replicas, func(id int32) bool {
		return !slices.Contains(p.isr, id) && !slices.Contains(p.adding, id)
	})
}

// UnderMinISR reports whether a leader has fewer replicas in sync than acks=all asks for.
func (p *Partition) UnderMinISR() bool {
	return p.role == Leading && len(p.isr) < p.effectiveMinISR()
}

// AtMinISR reports whether losing one more in-sync replica would stop writes with acks=all.
func (p *Partition) AtMinISR() bool {
	return p.role == Leading && len(p.isr) == p.effectiveMinISR()
}

// effectiveMinISR is capped at the number of replicas: min.insync.replicas above the replication factor would otherwise block a
// topic forever. Replicas that are being added do not count, or a move would block it until it ends.
func (p *Partition) effectiveMinISR() int {
	return min(p.minISR, max(1, len(p.followers)+1-len(p.adding)))
}

// BecomeLeader makes the replica the leader, or applies a newer registration to a leader.
func (p *Partition) BecomeLeader(now time.Time, reg *metadata.Partition, minISR int) Effects {
	if reg.PartitionEpoch < p.partitionEpoch {
		// The answer to an AlterPartition overtook the metadata log.
		return Effects{}
	}
	var out Effects
	wasLeading := p.role == Leading
	newEpoch := reg.LeaderEpoch > p.leaderEpoch
	if p.role == Following {
		out.StopFetching = true
	}
	if wasLeading {
		// The metadata log may be faster than the controller's answer to this leader's own proposal.
		out.ISRGrowth = len(reg.ISR) - len(p.isr)
	} else {
		p.requiredEnd = 0
	}
	p.role = Leading
	p.leader = p.config.Self
	p.minISR = minISR
	joined := !newEpoch && p.pending != nil && slices.Contains(reg.ISR, p.pending.Added)
	if !wasLeading || newEpoch || reg.PartitionEpoch > p.partitionEpoch {
		// A registration already seen in a controller response says nothing about later proposals, which may already have been
		// accepted.
		p.pending = nil
	}
	p.partitionEpoch = reg.PartitionEpoch
	p.replicas = reg.Replicas
	p.isr = reg.ISR
	p.adding = reg.AddingReplicas
	p.assignFollowers(reg)
	if newEpoch || !wasLeading {
		p.leaderEpoch = reg.LeaderEpoch
		p.epochStart = p.logEnd
		// Followers may have records of epochs that this log has never seen. They can find their truncation point only if the
		// new epoch and its start are known before the first fetch.
		if !p.mirror {
			out.AssignEpoch = &kafka.EpochStart{Epoch: p.leaderEpoch, StartOffset: p.epochStart}
		}
		for i := range p.followers {
			p.followers[i].reset(now, p.logEnd, !wasLeading, slices.Contains(p.isr, p.followers[i].id))
		}
		// Appends of an earlier epoch of this same leader continue waiting: the log was not truncated.
		out.Recheck = true
	}
	p.advance(now, &out)
	p.shrinkToRequiredEnd(&out)
	if joined {
		// The controller's answer will be ignored now, and a follower that waited behind this proposal sends no new position.
		p.expandISR(&out)
	}
	return out
}

// BecomeFollower makes the replica follow the registration's leader. It becomes idle if there is no leader other than this
// node.
func (p *Partition) BecomeFollower(reg *metadata.Partition) Effects {
	if reg.PartitionEpoch < p.partitionEpoch {
		return Effects{}
	}
	var out Effects
	newEpoch := reg.LeaderEpoch > p.leaderEpoch
	if p.role == Leading {
		out.FailAcks = errcode.NotLeaderOrFollower
	}
	before := p.role
	leaderBefore := p.leader
	p.role = Following
	p.leader = reg.Leader
	if reg.Leader == metadata.NoLeader {
		p.role = Idle
	}
	p.leaderEpoch = reg.LeaderEpoch
	p.partitionEpoch = reg.PartitionEpoch
	p.replicas = reg.Replicas
	p.adding = reg.AddingReplicas
	p.isr = nil
	p.pending = nil
	p.followers = nil
	out.Recheck = newEpoch || before != p.role || leaderBefore != p.leader
	switch {
	case p.role == Following && out.Recheck:
		// The fetcher starts again with each epoch, so that no answer from an earlier one is appended.
		out.Fetch = &FetchFrom{Leader: p.leader, LeaderEpoch: p.leaderEpoch}
	case p.role == Idle && before == Following:
		out.StopFetching = true
	}
	return out
}

// GoOffline drops the replica's role, because its log has failed or is being deleted. Pending acks fail with why.
func (p *Partition) GoOffline(why errcode.Code) Effects {
	var out Effects
	if p.role == Leading {
		out.FailAcks = why
	}
	if p.role == Following {
		out.StopFetching = true
	}
	p.role = Idle
	p.leader = metadata.NoLeader
	p.isr = nil
	p.pending = nil
	p.followers = nil
	out.Recheck = true
	return out
}

// LogStartMoved records a new log start offset.
func (p *Partition) LogStartMoved(logStart int64) {
	p.logStart = min(max(p.logStart, logStart), p.logEnd)
	p.highWatermark = max(p.highWatermark, p.logStart)
}
