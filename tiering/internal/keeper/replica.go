package keeper

import (
	"context"
	"fmt"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Node is a storage node.
type Node struct {
	ID int32
	storage.Tier
}

// replica is what a pass knows of one replica's log: the leader's, except in a repair.
type replica struct {
	pass *Pass
	node Node
	// anyRole lets the node answer as a follower.
	anyRole bool
	// epoch is the leader's epoch; a different leader rejects the subsequent requests.
	epoch     int32
	log       remotestate.Log
	remoteEnd int64
	// lastStable is the offset below which segments may be copied.
	lastStable    int64
	segments      []Local
	highWatermark int64
	// cleanedOffset is the offset below which the replica, or the one that it has copied, may have compacted the log.
	cleanedOffset int64
}

// Local is a segment of the leader's local log.
type Local struct {
	BaseOffset     int64
	EndOffset      int64
	SizeBytes      int64
	MaxTimestampMs int64
}

// anyReplicaError is ErrLeader for a node that may be a follower, and differs only in its text.
type anyReplicaError struct{}

func (anyReplicaError) Error() string { return "the replica" }
func (anyReplicaError) Unwrap() error { return ErrLeader }

// role begins the error of a request to the node.
func (l *replica) role() error {
	if l.anyRole {
		return anyReplicaError{}
	}
	return ErrLeader
}

// refusal turns the node's error code into an error.
func (l *replica) refusal(code errcode.Code, what string) error {
	if code == errcode.None {
		return nil
	}
	return fmt.Errorf("%w: %s: %w", l.role(), what, code.Err())
}

// describe asks for the log and its segments that end after an offset.
func (l *replica) describe(ctx context.Context, from int64) error { return l.ask(ctx, from, false) }

// roll is describe after the replica has closed its active segment.
func (l *replica) roll(ctx context.Context, from int64) error { return l.ask(ctx, from, true) }

func (l *replica) ask(ctx context.Context, from int64, roll bool) error {
	p := l.pass
	id := p.Partition.TopicID
	resp, err := l.node.DescribeTier(ctx, &storagev1.DescribeTierRequest{
		MetadataOffset: p.MetadataOffset,
		Partitions: []*storagev1.DescribeTierPartition{{
			TopicId: id[:], Partition: p.Partition.Partition, CurrentLeaderEpoch: -1, FromOffset: from, AnyReplica: l.anyRole, Roll: roll,
		}},
	})
	if err != nil {
		return fmt.Errorf("%w of %s has not answered: %w", l.role(), p.name(), err)
	}
	if len(resp.GetPartitions()) != 1 {
		return fmt.Errorf("%w of %s described %d partitions", l.role(), p.name(), len(resp.GetPartitions()))
	}
	d := resp.GetPartitions()[0]
	if err := l.refusal(errcode.Code(d.GetErrorCode()), "describe "+p.name()); err != nil {
		return err
	}
	l.epoch = d.GetLeaderEpoch()
	l.remoteEnd = d.GetRemoteEndOffset()
	l.lastStable = d.GetLastStableOffset()
	l.highWatermark = d.GetHighWatermark()
	l.cleanedOffset = max(d.GetCompaction().GetCleanedOffset(), d.GetCompaction().GetPurgedOffset())
	l.log = remotestate.Log{Start: d.GetLogStartOffset(), LocalStart: d.GetLocalLogStartOffset(), End: d.GetLogEndOffset(), Epochs: storage.Epochs(d.GetEpochs())}
	l.log.RestoreEpoch = p.RestoreEpoch
	l.segments = l.segments[:0]
	for _, s := range d.GetSegments() {
		l.segments = append(l.segments, Local{s.GetBaseOffset(), s.GetEndOffset(), s.GetSizeBytes(), s.GetMaxTimestampMs()})
	}
	return nil
}

// Leader returns the leader's log and epoch as the pass saw them; false if it has not fetched them.
func (p *Pass) Leader() (remotestate.Log, int32, bool) {
	return p.leader.log, p.leader.epoch, p.leader.pass != nil && len(p.leader.log.Epochs) > 0
}

// Describe asks a partition's leader to describe only its log.
func Describe(ctx context.Context, node Node, metadataOffset int64, of kafka.TopicIDPartition) (remotestate.Log, int32, error) {
	p := &Pass{Partition: of, Topic: of.TopicID.String(), MetadataOffset: metadataOffset}
	l := replica{pass: p, node: node}
	err := l.describe(ctx, beyondAll)
	return l.log, l.epoch, err
}

// beyondAll is an offset past the end of any log; given it, a leader lists only its active segment.
const beyondAll = int64(1) << 62

// update tells the leader what is remote and where its log is to begin, and returns where it does.
func (l *replica) update(ctx context.Context, remoteEnd, logStart int64) (int64, error) {
	p := l.pass
	id := p.Partition.TopicID
	resp, err := l.node.UpdateTier(ctx, &storagev1.UpdateTierRequest{
		MetadataOffset: p.MetadataOffset,
		Partitions: []*storagev1.UpdateTierPartition{{
			TopicId: id[:], Partition: p.Partition.Partition, LeaderEpoch: l.epoch, Shard: p.Shard, ShardEpoch: p.ShardEpoch,
			RemoteEndOffset: remoteEnd, LogStartOffset: logStart,
		}},
	})
	if err != nil {
		return 0, fmt.Errorf("%w of %s has not answered: %w", ErrLeader, p.name(), err)
	}
	if len(resp.GetPartitions()) != 1 {
		return 0, fmt.Errorf("%w of %s answered for %d partitions", ErrLeader, p.name(), len(resp.GetPartitions()))
	}
	r := resp.GetPartitions()[0]
	return r.GetLogStartOffset(), l.refusal(errcode.Code(r.GetErrorCode()), "update "+p.name())
}
