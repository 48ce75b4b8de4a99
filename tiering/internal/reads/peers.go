package reads

import (
	"context"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/stopwatch"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
)

// A read may come to an instance that does not own the partition's shard, so that the records stay in the reader's zone. That instance
// asks the owner which segments to read (Locate), reads them from the store itself, and asks the owner for aborts in later segments
// (FindAborted). This file has both sides.

// Locate is part of the Peers service.
func (s *Service) Locate(ctx context.Context, req *tieringv1.ReadRequest) (*tieringv1.LocateResponse, error) {
	h, err := s.ownedHistory(ctx, req)
	if err != nil || !h.serves(req) {
		return &tieringv1.LocateResponse{}, err
	}
	segments, err := s.segmentsFrom(ctx, h, req.GetFetchOffset(), req.GetMaxBytes())
	if err != nil {
		return nil, errcode.KafkaStorageError.Wrap(err)
	}
	resp := &tieringv1.LocateResponse{LaterAborts: h.line.HasAborts(segments[len(segments)-1].LastOffset + 1)}
	for _, s := range segments {
		resp.Segments = append(resp.Segments, &tieringv1.LocatedSegment{Segment: keeper.ProtoSegment(s.SegmentMetadata), FirstOffset: s.FirstOffset, LastOffset: s.LastOffset})
	}
	return resp, nil
}

// FindAborted is part of the Peers service.
func (s *Service) FindAborted(ctx context.Context, req *tieringv1.FindAbortedRequest) (*tieringv1.FindAbortedResponse, error) {
	h, err := s.ownedHistory(ctx, req.GetRead())
	if err != nil {
		return nil, err
	}
	offset := req.GetRead().GetFetchOffset()
	if !h.serves(req.GetRead()) {
		return nil, errcode.OffsetOutOfRange.Errorf("The remote tier no longer has the record at offset %d.", offset)
	}
	got := &coldread.ReadResult{NextOffset: req.GetEndOffset()}
	if err := s.addLaterAborts(ctx, got, h, offset, req.GetSearchedOffset()); err != nil {
		return nil, err
	}
	resp := &tieringv1.FindAbortedResponse{}
	for _, a := range got.AbortedTransactions {
		resp.AbortedTransactions = append(resp.AbortedTransactions, &tieringv1.AbortedTransaction{ProducerId: a.ProducerID, FirstOffset: a.FirstOffset})
	}
	return resp, nil
}

// ownedHistory returns the history for a read that another instance makes. It takes no slot: that instance holds one of its own.
func (s *Service) ownedHistory(ctx context.Context, req *tieringv1.ReadRequest) (*history, error) {
	p, err := s.deps.Ownership.Admit(ctx, req.GetTopicId(), req.GetPartition(), req.GetMetadataOffset())
	if err != nil {
		return nil, err
	}
	o, err := s.deps.Shards.Of(p)
	if err != nil {
		return nil, err
	}
	return s.historyOfRead(ctx, o, p, req)
}

// readForOwner reads a partition of another instance's shard.
func (s *Service) readForOwner(ctx context.Context, p kafka.TopicIDPartition, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	located, err := s.deps.Peers.Locate(ctx, req)
	if err != nil {
		return nil, err
	}
	var segments []coldread.Segment
	for _, l := range located.GetSegments() {
		segment, err := keeper.SegmentOfProto(p, l.GetSegment())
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
