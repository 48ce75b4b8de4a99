// Package keeper maintains the remote part of a partition: it copies closed segments, tells the leader what is remote, and
// deletes what has expired.
//
// It owns the order of these steps, which makes each safe to interrupt: a copy is recorded before it starts and counts once it is
// finished, the log start offset moves before segments expire, and readers lose sight of a segment before its object is deleted.
// It must never keep state outside the shard's log.
//
// The package uses these words:
//
//   - The shard is the partition of __remote_log_metadata that records which remote segments a partition has.
//   - A segment is living in the state CopyFinished, and marked in the state DeleteStarted.
//   - A log's history is its sequence of leader epochs. After an unclean election, some segments belong to another history.
//   - A span is the range of offsets that readers take from one segment, and the lineage is all spans of the leader's history.
//   - A stray is a living segment without a span, such as a duplicate. An orphan is an object that the shard does not list.
//   - An index stands in the shard for a range of older segments, whose metadata is in an index object.
//   - A placeholder stands for offsets whose segments were lost together with their index object.
//   - A generation is the objects from which recovery points read a table. Those that rounds have replaced since are held.
//   - A turn is the time that one step of a pass may take, and a round is one compaction of the remote segments.
package keeper

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// Metadata is the shard that keeps a partition's records.
type Metadata interface {
	// View returns the state of a partition, or nil if it has none.
	View(ctx context.Context, p kafka.TopicIDPartition) (*remotestate.View, error)
	// Write returns when the record is durable.
	Write(ctx context.Context, r remotelog.Record) error
}

// Owner knows whether the shard's objects are this cluster's; *ownership.Guard implements it.
type Owner interface {
	ClaimState(ctx context.Context) (remotestate.ClaimState, error)
	// MayDelete asks the store each time. It refuses with ownership.ErrRefused.
	MayDelete(ctx context.Context, morePrefixes ...string) error
}

// Env is what all passes share.
type Env struct {
	Store objectstore.Manager
	// Indexes loads index objects.
	Indexes *remoteindex.Cache
	// BrokerID is written into records.
	BrokerID int32
	// Copying bounds the bytes copied per second.
	Copying *ratelimit.Limiter
	// Pace lets copies yield to producers.
	Pace *Pace
	// MaxCustom is the largest custom metadata of a segment, remote.log.metadata.custom.metadata.max.bytes.
	MaxCustom int
	// ShortOfRoom, if set, reports whether a topic's tenant will soon need the space of segments that wait for deletion.
	ShortOfRoom func(topic string) bool
	// NearLimit, if set, reports whether a topic's tenant is so near its max.remote.bytes that its tables are compacted at any price.
	NearLimit func(topic string) bool
	// Needed, if set, reports whether a recovery point may need a segment that was marked for deletion at a time.
	Needed func(ctx context.Context, topic string, id uuid.UUID, marked time.Time) bool
	// Forget is notified of segments that nobody reads any more.
	Forget func(segments ...*objectstore.SegmentMetadata)
	// Metrics counts what passes and reads do, by topic.
	Metrics *telemetry.Vec[string, Counters]
	Now     func() time.Time
	NewID   func() uuid.UUID
	Logger  *slog.Logger
	// TimeInDoubt, if set, reports whether deletions by age must wait.
	TimeInDoubt func() bool
	// Nodes, Patience and Packed are needed only for compacted topics.
	Nodes    func(id int32) (storage.Tier, error)
	Patience func() Patience
	Packed   func(context.Context, kafka.TopicIDPartition) (Packed, error)
}

// Pass is one round of maintenance on one partition.
type Pass struct {
	Env       *Env
	Metadata  Metadata
	Owner     Owner
	Partition kafka.TopicIDPartition
	Topic     string
	Config    *configdef.Topic
	// Purged is set if the topic has been deleted and purged. An object then counts as deleted only once it was seen to be gone.
	Purged bool
	// Shard and ShardEpoch identify the owner to the leader.
	Shard, ShardEpoch int32
	// Node is the leader's node, and MetadataOffset the offset it must catch up to before rejecting a request.
	Node           Node
	MetadataOffset int64
	// Replicas are the nodes that are assigned to the partition.
	Replicas []int32
	// Partitions is how many the topic has.
	Partitions int
	// DropsGenerations says that recovery points are on, and that all processes can restore a table from a generation.
	DropsGenerations bool
	// RelayKeepsMs is how long the relay's objects may have the topic's records.
	RelayKeepsMs int64
	// AcceptsOlder is the operator's consent to adopt objects that may bring deleted keys back.
	AcceptsOlder bool
	// RestoreEpoch is metadata.RestoreEpoch.
	RestoreEpoch int32
	// RetentionWaits is metadata.RetentionWaits. What has expired is then only counted.
	RetentionWaits bool
	// Mirror is nil unless the topic is or was a mirror, or is fenced.
	Mirror *mirror.Topic
	// IndexSegments is how many segments collect in the shard's log before they are indexed; 0 for never.
	IndexSegments int
	// Deleted says that the topic is gone, so that it cannot be tiered again.
	Deleted bool
	// Uploader, if set, copies from the leader in place of this instance. After its first failure the pass goes on without it.
	Uploader Uploader
	// Report, if set, is notified of the lag while the pass copies.
	Report func(Lag)
	// Outdated reports whether the topic, its configs or the leader have changed since the pass began, which stops the pass before
	// the next copy; nil for never.
	Outdated func() bool

	leader replica
	// view is what the shard has of the partition, and line the part of that which belongs to the leader's history. Both are
	// snapshots, which show the pass's own records only after a reload.
	view *remotestate.View
	line remotestate.Lineage
	// unfinished is set by a step whose turn has ended.
	unfinished bool
	// removing is set in a pass that deletes everything.
	removing bool
}

// ErrLeader marks failures caused by a changed or missing leader: the next pass will find the right one.
var ErrLeader = errors.New("the partition's leader")

// errOutdated aborts a pass that must be rerun immediately.
var errOutdated = errors.New("the topic, its configs or its leader have changed")

// Run makes the pass. It updates lag even if it fails.
func (p *Pass) Run(ctx context.Context, lag *Lag) error {
	// 1. Load the remote segments and the leader's log.
	beganMs := p.Env.Now().UnixMilli()
	if err := p.load(ctx); err != nil {
		return err
	}
	if err := p.releaseShadowed(ctx); err != nil {
		return err
	}
	if err := p.reviewRestore(ctx); err != nil {
		return err
	}
	if err := p.recordLeftBehind(ctx, lag); err != nil {
		return err
	}
	if err := p.reviewCompaction(ctx); err != nil {
		return err
	}
	rebuildErr := p.rebuildLost(ctx)
	// 2. Adopt objects that the metadata has lost. Until that has succeeded nothing is given up, but copies go on.
	searchErr := p.adoptLost(ctx, lag)
	// 3. Mark copies that were never finished for deletion, and account for segments that are lost.
	if searchErr == nil {
		if err := p.abandon(ctx); err != nil {
			return err
		}
		if err := p.reconcileGaps(ctx, lag); err != nil {
			return err
		}
	}
	// 4. Copy the segments that are due. A failing store does not hold up retention.
	copyErr := p.copyAll(ctx, lag)
	if errors.Is(copyErr, errOutdated) {
		return nil
	}
	if ctx.Err() != nil || errors.Is(copyErr, ErrLeader) {
		return copyErr
	}
	// 5. Tell the leader what is remote, which lets local retention delete it.
	err := p.updateLeader(ctx, -1)
	// 6. Apply retention: advance the log start offset, then mark segments for deletion.
	if err == nil && searchErr == nil {
		err = p.expire(ctx, lag)
		if err == nil && copyErr != nil {
			err = p.expireUncopied(ctx)
		}
	}
	// 7. Move the metadata of old segments into index objects, unless the store takes no copies.
	var indexErr error
	if searchErr == nil && copyErr == nil {
		indexErr = p.index(ctx)
	}
	// 8. Delete the objects of marked segments and indexes.
	err = errors.Join(rebuildErr, unlessLostIndex(searchErr), copyErr, err, indexErr, p.deleteStarted(ctx, lag))
	if p.reload(ctx) == nil {
		err = errors.Join(err, p.reviewKeptVersions(ctx, lag), p.reviewGeneration(ctx), p.reviewErasure(ctx, lag, beganMs))
		lag.CountRemote(p.view)
		lag.countFailed(p.view)
		lag.UnreadableIndex = p.unreadableIndex()
		p.surveyCompaction(ctx, lag)
	}
	if searchErr != nil {
		lag.Failure = oneLine(searchErr)
	}
	return err
}

// load asks the leader and the shard what there is.
func (p *Pass) load(ctx context.Context) error {
	var err error
	p.view, err = p.Metadata.View(ctx, p.Partition)
	if err != nil {
		return err
	}
	if p.view == nil {
		p.view = &remotestate.View{Topic: p.Topic, Partition: p.Partition}
	}
	p.leader = replica{pass: p, node: p.Node}
	// Fetch the leader's history first: it determines the offset from which to list segments.
	if err := p.leader.describe(ctx, beyondAll); err != nil {
		return err
	}
	p.line = remotestate.LineageOf(p.view.Segments, &p.leader.log)
	err = p.leader.describe(ctx, p.line.End)
	p.line = remotestate.LineageOf(p.view.Segments, &p.leader.log) // the log may have changed in between
	return err
}

// loadForRepair is load for the repairs that need only the store, and succeeds even if the leader does not answer: a new leader may serve
// nothing until such a repair is done. The log then counts as starting at offset 0, so no segment is taken for expired.
func (p *Pass) loadForRepair(ctx context.Context) error {
	err := p.load(ctx)
	if !errors.Is(err, ErrLeader) {
		return err
	}
	p.leader.log = remotestate.Log{}
	return p.reload(ctx)
}

// reload refreshes the view after the shard has applied this pass's records.
func (p *Pass) reload(ctx context.Context) error {
	view, err := p.Metadata.View(ctx, p.Partition)
	if err != nil {
		return err
	}
	if view == nil {
		view = &remotestate.View{Topic: p.Topic, Partition: p.Partition}
	}
	p.view = view
	p.line = remotestate.LineageOf(view.Segments, &p.leader.log)
	return nil
}

// updateLeader tells the leader what is remote, and where the log is to begin; -1 leaves that as it is.
//
// The remote end offset is kept even when all remote segments have expired: ListOffsets returns it as the last tiered
// offset until the leader changes.
func (p *Pass) updateLeader(ctx context.Context, logStart int64) error {
	if logStart <= p.leader.log.Start && p.remoteEnd() == p.leader.remoteEnd {
		return nil
	}
	return p.sendUpdate(ctx, logStart)
}

// remoteEnd returns the offset below which the leader may consider its log remote. An unfinished first upload of a compacted log does not
// count; see first_upload.go.
func (p *Pass) remoteEnd() int64 {
	expired := min(p.leader.remoteEnd, p.leader.log.Start)
	if p.awaitsFirstUpload() {
		return expired
	}
	return max(p.line.RemoteEnd(), expired)
}

// sendUpdate is updateLeader even if nothing has changed.
func (p *Pass) sendUpdate(ctx context.Context, logStart int64) error {
	remoteEnd := p.remoteEnd()
	start, err := p.leader.update(ctx, remoteEnd, logStart)
	if err != nil {
		return err
	}
	p.leader.remoteEnd = remoteEnd
	p.leader.log.Start = max(p.leader.log.Start, start)
	return nil
}

// isOutdated reports whether the topic, its configs or its leader have changed since the pass began.
func (p *Pass) isOutdated() bool { return p.Outdated != nil && p.Outdated() }

// isTimeInDoubt reports whether deletions by age must wait.
func (p *Pass) isTimeInDoubt() bool { return p.Env.TimeInDoubt != nil && p.Env.TimeInDoubt() }

// name identifies the partition in logs and errors.
func (p *Pass) name() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition.Partition) }

func offsetsOf(s *remotelog.Segment) string { return fmt.Sprintf("%d-%d", s.StartOffset, s.EndOffset) }

// update writes the next state of a segment.
func (p *Pass) update(ctx context.Context, id uuid.UUID, state remotelog.SegmentState, custom []byte) error {
	return p.Metadata.Write(ctx, &remotelog.SegmentUpdate{
		Topic: p.Topic, Partition: p.Partition, ID: id, BrokerID: p.Env.BrokerID,
		EventTimestampMs: p.Env.Now().UnixMilli(), CustomMetadata: custom, State: state,
	})
}

// SegmentMetadata converts an entry to the form that stores take.
func SegmentMetadata(e *remotestate.Entry) *objectstore.SegmentMetadata {
	return &objectstore.SegmentMetadata{
		TopicID: e.Partition.TopicID, Topic: e.Topic, Partition: e.Partition.Partition, ID: e.ID, BaseOffset: e.StartOffset, EndOffset: e.EndOffset,
		MaxTimestampMs: e.MaxTimestampMs, SizeBytes: int64(e.SizeBytes), TxnIndexEmpty: e.TxnIndexEmpty, Custom: e.CustomMetadata,
		LeaderEpochs: e.LeaderEpochs,
	}
}
