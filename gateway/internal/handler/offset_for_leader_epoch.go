package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// OffsetForLeaderEpoch (23): the offset at which a leader epoch ends. Consumers use it to detect truncation (KIP-320).
//
// Version 3 adds the replica id, 4 is flexible.

func (h *Handlers) offsetForLeaderEpoch(ctx context.Context, r *Request, req *kmsg.OffsetForLeaderEpochRequest) (kmsg.Response, error) {
	type result = *storagev1.OffsetForLeaderEpochPartitionResult
	type lookup = leaderCall[kmsg.OffsetForLeaderEpochRequestTopicPartition, result]
	var calls []lookup
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			calls = append(calls, lookup{topic: t.Topic, partition: p.Partition, asked: p, pending: true, invalidEpoch: p.CurrentLeaderEpoch < -1})
		}
	}
	callLeaders(ctx, h, r, calls, func(ctx context.Context, node storage.Node, offset int64, own []*lookup) ([]result, error) {
		q := &storagev1.OffsetForLeaderEpochRequest{ReplicaId: req.ReplicaID, MetadataOffset: offset}
		for _, c := range own {
			q.Partitions = append(q.Partitions, &storagev1.OffsetForLeaderEpochPartition{
				TopicId: c.topicID[:], Partition: c.partition, CurrentLeaderEpoch: c.asked.CurrentLeaderEpoch, LeaderEpoch: c.asked.LeaderEpoch,
			})
		}
		got, err := node.OffsetForLeaderEpoch(ctx, q)
		return got.GetPartitions(), err
	})
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	i := 0
	for _, t := range req.Topics {
		out := kmsg.OffsetForLeaderEpochResponseTopic{Topic: t.Topic}
		for range t.Partitions {
			p := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			p.Partition = calls[i].partition
			p.ErrorCode = int16(calls[i].code)
			p.LeaderEpoch = -1
			p.EndOffset = -1
			if res := calls[i].result; calls[i].code == errcode.None && res != nil {
				p.LeaderEpoch = res.GetLeaderEpoch()
				p.EndOffset = res.GetEndOffset()
			}
			out.Partitions = append(out.Partitions, p)
			i++
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp, nil
}
