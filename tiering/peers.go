package tiering

import (
	"context"
	"fmt"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/clients/tieringclient"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/stopwatch"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/services/lib/storagerpc"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
)

// A shard's owner decides about its segments, but an instance in the right zone moves their bytes: the leader's zone for a copy, and
// the reader's for a read. That instance keeps no metadata, and whenever it fails the owner does the work.

// peers is the gRPC service for other instances.
type peers struct {
	tieringv1.UnimplementedPeersServer
	s *Server
}

// Locate is part of the Peers service.
func (g peers) Locate(ctx context.Context, req *tieringv1.ReadRequest) (*tieringv1.LocateResponse, error) {
	h, err := g.s.ownedHistory(ctx, req)
	if err != nil || !h.serves(req) {
		return &tieringv1.LocateResponse{}, err
	}
	segments, err := g.s.segmentsFrom(ctx, h, req.GetFetchOffset(), req.GetMaxBytes())
	if err != nil {
		return nil, errcode.KafkaStorageError.Wrap(err)
	}
	resp := &tieringv1.LocateResponse{LaterAborts: h.line.HasAborts(segments[len(segments)-1].LastOffset + 1)}
	for _, s := range segments {
		resp.Segments = append(resp.Segments, &tieringv1.LocatedSegment{Segment: protoSegment(s.SegmentMetadata), FirstOffset: s.FirstOffset, LastOffset: s.LastOffset})
	}
	return resp, nil
}

// FindAborted is part of the Peers service.
func (g peers) FindAborted(ctx context.Context, req *tieringv1.FindAbortedRequest) (*tieringv1.FindAbortedResponse, error) {
	h, err := g.s.ownedHistory(ctx, req.GetRead())
	if err != nil {
		return nil, err
	}
	offset := req.GetRead().GetFetchOffset()
	if !h.serves(req.GetRead()) {
		return nil, errcode.OffsetOutOfRange.Errorf("The remote tier no longer has the record at offset %d.", offset)
	}
	got := &coldread.ReadResult{NextOffset: req.GetEndOffset()}
	if err := g.s.addLaterAborts(ctx, got, h, offset, req.GetSearchedOffset()); err != nil {
		return nil, err
	}
	resp := &tieringv1.FindAbortedResponse{}
	for _, a := range got.AbortedTransactions {
		resp.AbortedTransactions = append(resp.AbortedTransactions, &tieringv1.AbortedTransaction{ProducerId: a.ProducerID, FirstOffset: a.FirstOffset})
	}
	return resp, nil
}

// ownedHistory returns the history for a read that another instance makes. It takes no slot: that instance holds one of its own.
func (s *Server) ownedHistory(ctx context.Context, req *tieringv1.ReadRequest) (*history, error) {
	p, err := s.admit(ctx, req.GetTopicId(), req.GetPartition(), req.GetMetadataOffset())
	if err != nil {
		return nil, err
	}
	o, err := s.find(p)
	if err != nil {
		return nil, err
	}
	return s.historyOfRead(ctx, o, p, req)
}

// readForOwner reads a partition of another instance's shard.
func (s *Server) readForOwner(ctx context.Context, p kafka.TopicIDPartition, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	located, err := s.deps.Peers.Locate(ctx, req)
	if err != nil {
		return nil, err
	}
	var segments []coldread.Segment
	for _, l := range located.GetSegments() {
		segment, err := segmentOf(p, l.GetSegment())
		if err != nil {
			return nil, err
		}
		segments = append(segments, coldread.Segment{SegmentMetadata: segment, FirstOffset: l.GetFirstOffset(), LastOffset: l.GetLastOffset()})
	}
	if len(segments) == 0 {
		return nil, errcode.NotCoordinator.Errorf("offset %d is in no remote segment, so only the shard's owner can answer", req.GetFetchOffset())
	}
	s.borrowed.touch(segments)
	stopwatch.From(ctx).Lap("locate")
	got, err := s.readSegments(ctx, segments, req.GetFetchOffset(), req)
	if err != nil {
		return nil, err
	}
	if foundOnlyHole(got, req.GetFetchOffset()) {
		return nil, errcode.NotCoordinator.Errorf("no remote batch follows offset %d, so only the shard's owner can answer", req.GetFetchOffset())
	}
	if !got.AbortedComplete && located.GetLaterAborts() {
		later, err := s.deps.Peers.FindAborted(ctx, &tieringv1.FindAbortedRequest{
			Read: req, EndOffset: got.NextOffset, SearchedOffset: segments[len(segments)-1].LastOffset + 1,
		})
		if err != nil {
			got.Records.Release()
			return nil, err
		}
		for _, a := range later.GetAbortedTransactions() {
			got.AbortedTransactions = append(got.AbortedTransactions, storage.AbortedTransaction{ProducerID: a.GetProducerId(), FirstOffset: a.GetFirstOffset()})
		}
	}
	return tierRead(got), nil
}

// uploaderNear returns a pass's way to an instance in the zone of a partition's leader; nil if this one is there, or none is.
func (s *Server) uploaderNear(image *metadata.Image, p kafka.TopicIDPartition) keeper.Uploader {
	leader := image.Partition(p.TopicID, p.Partition).Leader
	zone, self := image.Broker(leader).Zone(), metadata.Member{Kind: metadata.Tiering, ID: s.config.NodeID}
	id, ok := tieringclient.InZone(image, self, zone, tieringclient.PartitionKey(p.TopicID, p.Partition))
	if !ok || zone == s.config.Rack {
		return nil
	}
	return func(ctx context.Context, u keeper.Upload) ([]byte, error) {
		resp, err := s.deps.Peers.Upload(ctx, id, &tieringv1.UploadRequest{
			TopicId: p.TopicID[:], Partition: p.Partition, Leader: leader, LeaderEpoch: u.LeaderEpoch,
			Segment: protoSegment(u.Segment), Description: u.Description, Epochs: storage.ProtoEpochs(u.Epochs),
		})
		if err != nil {
			return nil, fmt.Errorf("tiering instance %d: %w", id, err)
		}
		return resp.GetCustomMetadata(), nil
	}
}

// Upload is part of the Peers service.
func (g peers) Upload(ctx context.Context, req *tieringv1.UploadRequest) (*tieringv1.UploadResponse, error) {
	s := g.s
	p, err := s.admit(ctx, req.GetTopicId(), req.GetPartition(), req.GetMetadataOffset())
	if err == nil {
		err = s.recognizeStore(ctx)
	}
	if err != nil {
		return nil, errcode.UnsupportedVersion.Wrap(err) // It tells the owner that nothing was begun.
	}
	segment, err := segmentOf(p, req.GetSegment())
	if err != nil {
		return nil, err
	}
	node, err := s.deps.Nodes(req.GetLeader())
	if err != nil {
		return nil, err
	}
	if err := s.settings.limits.uploads.Acquire(ctx); err != nil {
		return nil, err
	}
	defer s.settings.limits.uploads.Release()
	custom, err := s.env.Upload(ctx, keeper.Node{ID: req.GetLeader(), Tier: node}, keeper.Upload{
		Segment: segment, LeaderEpoch: req.GetLeaderEpoch(), Description: req.GetDescription(), Epochs: storage.Epochs(req.GetEpochs()),
	})
	return &tieringv1.UploadResponse{CustomMetadata: custom}, err
}

func protoSegment(s *objectstore.SegmentMetadata) *tieringv1.RemoteSegment {
	return &tieringv1.RemoteSegment{
		Id: s.ID[:], Topic: s.Topic, BaseOffset: s.BaseOffset, EndOffset: s.EndOffset, MaxTimestampMs: s.MaxTimestampMs, SizeBytes: s.SizeBytes,
		LeaderEpochs: storage.ProtoEpochs(s.LeaderEpochs), TxnIndexEmpty: s.TxnIndexEmpty, CustomMetadata: s.Custom,
	}
}

func segmentOf(p kafka.TopicIDPartition, s *tieringv1.RemoteSegment) (*objectstore.SegmentMetadata, error) {
	id, ok := uuid.FromBytes(s.GetId())
	if !ok || s.GetSizeBytes() < 0 {
		return nil, errcode.InvalidRequest.Errorf("a segment has an id of 16 bytes and a size, not %d bytes and %d", len(s.GetId()), s.GetSizeBytes())
	}
	return &objectstore.SegmentMetadata{
		TopicID: p.TopicID, Topic: s.GetTopic(), Partition: p.Partition, ID: id, BaseOffset: s.GetBaseOffset(), EndOffset: s.GetEndOffset(),
		MaxTimestampMs: s.GetMaxTimestampMs(), SizeBytes: s.GetSizeBytes(), LeaderEpochs: storage.Epochs(s.GetLeaderEpochs()),
		TxnIndexEmpty: s.GetTxnIndexEmpty(), Custom: s.GetCustomMetadata(),
	}, nil
}
