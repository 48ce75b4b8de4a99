package handler

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/inbound"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// DeleteRecords (21): moves log start offsets up (KIP-107), at the leaders, which wait for their live replicas.
//
// A partition that is named twice counts with its last offset, as in Kafka.

// protectionPatience is how long a request waits to learn of a protection that has just been set.
const protectionPatience = 2 * time.Second

func (h *Handlers) deleteRecords(ctx context.Context, r *Request, req *kmsg.DeleteRecordsRequest) (kmsg.Response, error) {
	type result = *storagev1.DeleteRecordsPartitionResult
	type deletion = leaderCall[int64, result]
	var calls []deletion
	seen := make(map[kafka.TopicPartition]int)
	timeout := time.Duration(max(0, req.TimeoutMillis)) * time.Millisecond
	h.catchUp(ctx, r, min(protectionPatience, timeout/2))
	img := h.Image()
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			key := kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			if i, twice := seen[key]; twice {
				calls[i].asked = p.Offset
				continue
			}
			seen[key] = len(calls)
			call := deletion{topic: t.Topic, partition: p.Partition, pending: true, asked: p.Offset}
			if _, known := inbound.PartitionOf(img, uuid.Zero, t.Topic, p.Partition); known != nil && internaltopic.Is(t.Topic) {
				call.answer(errcode.InvalidTopicException)
			} else if known != nil && configdef.DeletionProtectionEnable.In(img.Config(metadata.ResourceTopic, t.Topic)) {
				call.answer(errcode.PolicyViolation)
			}
			calls = append(calls, call)
		}
	}
	deadline := r.Arrived.Add(timeout)
	callLeaders(ctx, h, r, calls, func(ctx context.Context, node storage.Node, offset int64, own []*deletion) ([]result, error) {
		// The leader waits as long as the client does, which may be longer than a lookup.
		ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline.Add(forwardSlack))
		defer cancel()
		q := &storagev1.DeleteRecordsRequest{MetadataOffset: offset, TimeoutMs: int32(max(0, deadline.Sub(h.Now()).Milliseconds()))}
		for _, c := range own {
			q.Partitions = append(q.Partitions, &storagev1.DeleteRecordsPartition{TopicId: c.topicID[:], Partition: c.partition, Offset: c.asked})
		}
		got, err := node.DeleteRecords(ctx, q)
		return got.GetPartitions(), err
	})
	resp := kmsg.NewPtrDeleteRecordsResponse()
	for _, ofTopic := range groupBy(calls, (*deletion).topicName) {
		t := kmsg.DeleteRecordsResponseTopic{Topic: ofTopic[0].topic}
		for _, call := range ofTopic {
			p := kmsg.DeleteRecordsResponseTopicPartition{Partition: call.partition, ErrorCode: int16(call.code), LowWatermark: -1}
			if call.code == errcode.None {
				p.LowWatermark = call.result.GetLowWatermark()
			}
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp, nil
}
