package passes

import (
	"context"
	"fmt"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/keeper"
)

// A shard's owner decides about its segments, but an instance in the right zone moves their bytes: the leader's zone for a copy, and
// the reader's for a read. That instance keeps no metadata, and whenever it fails the owner does the work.

// uploaderNear returns a pass's way to an instance in the zone of a partition's leader; nil if this one is there, or none is.
func (s *Scheduler) uploaderNear(image *metadata.Image, p kafka.TopicIDPartition) keeper.Uploader {
	leader := image.Partition(p.TopicID, p.Partition).Leader
	zone := image.Broker(leader).Zone()
	self := metadata.Member{Kind: metadata.Tiering, ID: s.deps.Settings.NodeID}
	id, ok := tieringclient.InZone(image, self, zone, tieringclient.PartitionKey(p.TopicID, p.Partition))
	if !ok || zone == s.deps.Settings.Rack {
		return nil
	}
	return func(ctx context.Context, u keeper.Upload) ([]byte, error) {
		resp, err := s.deps.Peers.Upload(ctx, id, &tieringv1.UploadRequest{
			TopicId: p.TopicID[:], Partition: p.Partition, Leader: leader, LeaderEpoch: u.LeaderEpoch,
			Segment: keeper.ProtoSegment(u.Segment), Description: u.Description, Epochs: storage.ProtoEpochs(u.Epochs),
		})
		if err != nil {
			return nil, fmt.Errorf("tiering instance %d: %w", id, err)
		}
		return resp.GetCustomMetadata(), nil
	}
}

// Upload is part of the Peers service.
func (s *Scheduler) Upload(ctx context.Context, req *tieringv1.UploadRequest) (*tieringv1.UploadResponse, error) {
	p, err := s.deps.Ownership.Admit(ctx, req.GetTopicId(), req.GetPartition(), req.GetMetadataOffset())
	if err == nil {
		err = s.deps.Ownership.RecognizeStore(ctx)
	}
	if err != nil {
		return nil, errcode.UnsupportedVersion.Wrap(err) // It tells the owner that nothing was begun.
	}
	segment, err := keeper.SegmentOfProto(p, req.GetSegment())
	if err != nil {
		return nil, err
	}
	node, err := s.deps.Replicas.Node(req.GetLeader())
	if err != nil {
		return nil, err
	}
	if err := s.deps.Limits.Uploads.Acquire(ctx); err != nil {
		return nil, err
	}
	defer s.deps.Limits.Uploads.Release()
	custom, err := s.env().Upload(ctx, keeper.Node{ID: req.GetLeader(), Tier: node}, keeper.Upload{
		Segment: segment, LeaderEpoch: req.GetLeaderEpoch(), Description: req.GetDescription(), Epochs: storage.Epochs(req.GetEpochs()),
	})
	return &tieringv1.UploadResponse{CustomMetadata: custom}, err
}
