package passes

import (
	"context"
	"fmt"
	"math"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// A pass is one visit of one partition, which copies its closed segments to the store and deletes the remote ones that have expired.
// Package keeper does that work. This file sets a pass up, and chooses by the topic's state whether it runs as usual or removes the
// partition's segments.

// env returns what a pass or an upload works with.
func (s *Scheduler) env() *keeper.Env {
	return &keeper.Env{
		Store: s.deps.Ownership.OwnStore(), Indexes: s.deps.Store.Indexes(), Forget: s.deps.Store.Reader().Forget,
		BrokerID: s.deps.Settings.NodeID, MaxCustom: s.deps.Settings.MaxCustom, Copying: s.deps.Limits.Copying,
		Pace: &s.pace, Metrics: &s.counters, ShortOfRoom: s.isShortOfRoom, NearLimit: s.isNearLimit,
		Needed: s.deps.Needed, Packed: s.deps.Packed,
		Now: s.deps.Clock.Now, TimeInDoubt: s.deps.Clock.InDoubt, NewID: uuid.Random, Logger: s.deps.Logger,
		Nodes: func(id int32) (storage.Tier, error) { return s.deps.Replicas.Node(id) }, Patience: s.patience,
	}
}

// graceIntervals covers the passes, the checks of local retention, and a new holder's wait before it deletes.
const graceIntervals = 40

func (s *Scheduler) patience() keeper.Patience {
	patience := keeper.Patience{Grace: graceIntervals * s.deps.Settings.Interval}
	if s.deps.Needed != nil {
		patience.Points = s.deps.KeptByPoints()
	}
	return patience
}

func (s *Scheduler) isShortOfRoom(topic string) bool {
	return s.deps.Usage.Of(tenant.PrefixOf(topic)).IsHalfFull(tenant.RemoteBytes)
}

func (s *Scheduler) isNearLimit(topic string) bool {
	return s.deps.Usage.Of(tenant.PrefixOf(topic)).IsCrowded(tenant.RemoteBytes)
}

// upgrade says whether all processes of an image can restore a table from a generation.
type upgrade struct {
	metadataOffset int64
	isDone         bool
}

// dropsGenerations returns keeper.Pass.DropsGenerations. It remembers the last answer, which takes each process's declaration.
func (s *Scheduler) dropsGenerations(image *metadata.Image) bool {
	if s.deps.Needed == nil {
		return false
	}
	last := s.upgrade.Load()
	if last == nil || last.metadataOffset != image.Offset() {
		last = &upgrade{image.Offset(), len(clustersettings.Read(image).Lacking(clustersettings.DroppedGenerations)) == 0}
		s.upgrade.Store(last)
	}
	return last.isDone
}

// describeTable gives a pass what only a compacted topic needs.
func (s *Scheduler) describeTable(p *keeper.Pass, image *metadata.Image) {
	topic := image.Topic(p.Partition.TopicID)
	if topic == nil || !p.Config.CompactsRemotely() {
		return
	}
	p.Partitions = len(topic.Partitions)
	p.DropsGenerations = s.dropsGenerations(image)
	node := metadata.Configs(image, s.deps.Settings.Node)
	if configdef.RelayEnable.Of(node.Layers(image.Config(metadata.ResourceTopic, p.Topic))) {
		p.RelayKeepsMs = 2 * configdef.RelayRetentionMs.Duration(node).Milliseconds() // Its sweeps take less than that time again.
	}
}

// NewPass returns a pass that has no node yet. Only the scheduler and InPlaceOfPass may let it copy or expire.
func (s *Scheduler) NewPass(j Job, image *metadata.Image) *keeper.Pass {
	var replicas []int32
	if at := image.Partition(j.Partition.TopicID, j.Partition.Partition); at != nil {
		replicas = at.Replicas
	}
	p := &keeper.Pass{
		Replicas: replicas,
		Env:      s.env(), Metadata: j.Shard, Owner: s.deps.Ownership.GuardOf(j.Shard), Partition: j.Partition, Topic: j.Topic,
		Config: s.deps.View.TopicConfig(image, j.Topic), Shard: j.Shard.Number, ShardEpoch: j.Shard.Epoch, MetadataOffset: image.Offset(),
		IndexSegments: s.indexSegments(image), Mirror: image.Mirrors().Topic(j.Partition.TopicID),
		Purged: metadata.IsPurged(image, j.Topic, j.Partition.TopicID), RetentionWaits: metadata.RetentionWaits(image),
		RestoreEpoch: metadata.RestoreEpoch(image), Outdated: func() bool { return s.outdated(j.task) },
		Report: func(lag keeper.Lag) {
			s.mu.Lock()
			defer s.mu.Unlock()
			j.task.Lag = lag
		},
	}
	s.describeTable(p, image)
	return p
}

// Pass makes one pass over a partition.
func (s *Scheduler) Pass(ctx context.Context, p *keeper.Pass, image *metadata.Image, lag *keeper.Lag) error {
	// While the store does not answer, records must still expire. Copies and claims ask again.
	if err := s.deps.Ownership.WrongStore(); err != nil {
		return err
	}
	view, err := p.Metadata.View(ctx, p.Partition)
	if err != nil {
		return err
	}
	switch {
	case s.deletions.Has(image, p.Partition.TopicID):
		p.Deleted = true
		return p.Remove(ctx, lag, "the topic was deleted")
	case view != nil && view.Deleting:
		return p.Remove(ctx, lag, "an earlier pass has begun to delete them")
	case image.Partition(p.Partition.TopicID, p.Partition.Partition) == nil:
		return p.Disown(ctx, lag)
	case IsUnwanted(image, p):
		return s.removeUntiered(ctx, p, image, view, lag)
	case !p.Config.RemoteStorageEnable:
		*lag = keeper.Lag{}
		if view != nil {
			lag.CountRemote(view)
			lag.Reason = report.UntieredReason
		}
		return nil
	}
	p.Node, err = s.deps.Replicas.LeaderOf(image, p.Partition)
	if err != nil {
		return err
	}
	p.Uploader = s.uploaderNear(image, p.Partition)
	err = p.Run(ctx, lag)
	if log, epoch, ok := p.Leader(); ok {
		s.deps.OnLeader(p.Partition, log, epoch)
	}
	return err
}

// IsUnwanted reports whether the metadata lacks a partition, or its topic has had tiering switched off with the wish to delete.
func IsUnwanted(image *metadata.Image, p *keeper.Pass) bool {
	unknown := image.Partition(p.Partition.TopicID, p.Partition.Partition) == nil
	return unknown || !p.Config.RemoteStorageEnable && p.Config.RemoteLogDeleteOnDisable
}

// indexSegments returns keeper.Pass.IndexSegments. A restore that may be a drill changes no object.
func (s *Scheduler) indexSegments(image *metadata.Image) int {
	if !clustersettings.IsConverted(image) || metadata.RestoreStage(image).IsPending() {
		return 0
	}
	return configdef.RemoteLogMetadataIndexSegments.Of(s.deps.Settings.Node)
}

// removeUntiered deletes the remote part of a partition that is no longer tiered, once every replica has said that it has the whole log.
// A replica that was moved has skipped records that are within local retention, and must fetch them first. A replica that does not answer
// may be in that state too.
func (s *Scheduler) removeUntiered(
	ctx context.Context, p *keeper.Pass, image *metadata.Image, view *remotestate.View, lag *keeper.Lag,
) error {
	const reason = "tiering was switched off with remote.log.delete.on.disable, and no replica needs them"
	at := image.Partition(p.Partition.TopicID, p.Partition.Partition)
	if view == nil {
		return p.Remove(ctx, lag, reason)
	}
	*lag = keeper.Lag{}
	lag.CountRemote(view)
	if _, err := s.deps.Replicas.LeaderOf(image, p.Partition); err != nil {
		return err
	}
	for _, id := range at.Replicas {
		if complete, err := s.hasWholeLog(ctx, id, p.Partition, image.Offset()); !complete {
			return err
		}
	}
	return p.Remove(ctx, lag, reason)
}

// hasWholeLog reports whether a node has its replica's records locally, from the log start offset on.
func (s *Scheduler) hasWholeLog(ctx context.Context, id int32, p kafka.TopicIDPartition, metadataOffset int64) (bool, error) {
	node, err := s.deps.Replicas.Node(id)
	if err != nil {
		return false, err
	}
	q := &storagev1.DescribeTierPartition{
		TopicId: p.TopicID[:], Partition: p.Partition, CurrentLeaderEpoch: -1, FromOffset: math.MaxInt64, AnyReplica: true,
	}
	resp, err := node.DescribeTier(ctx, &storagev1.DescribeTierRequest{
		MetadataOffset: metadataOffset, Partitions: []*storagev1.DescribeTierPartition{q},
	})
	if err != nil || len(resp.GetPartitions()) != 1 {
		return false, err
	}
	d := resp.GetPartitions()[0]
	if code := errcode.Code(d.GetErrorCode()); code != errcode.None {
		return false, fmt.Errorf("ask node %d whether it still needs the remote segments: %w", id, code.Err())
	}
	return d.GetLocalLogStartOffset() <= d.GetLogStartOffset(), nil
}
