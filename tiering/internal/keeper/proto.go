package keeper

import (
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// ProtoSegment describes a segment to another instance.
func ProtoSegment(s *objectstore.SegmentMetadata) *tieringv1.RemoteSegment {
	return &tieringv1.RemoteSegment{
		Id: s.ID[:], Topic: s.Topic, BaseOffset: s.BaseOffset, EndOffset: s.EndOffset, MaxTimestampMs: s.MaxTimestampMs, SizeBytes: s.SizeBytes,
		LeaderEpochs: storage.ProtoEpochs(s.LeaderEpochs), TxnIndexEmpty: s.TxnIndexEmpty, CustomMetadata: s.Custom,
	}
}

// SegmentOfProto is the reverse of ProtoSegment.
func SegmentOfProto(p kafka.TopicIDPartition, s *tieringv1.RemoteSegment) (*objectstore.SegmentMetadata, error) {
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
