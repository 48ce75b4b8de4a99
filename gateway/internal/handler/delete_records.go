package handler

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/inbound"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/storage"
)

// DeleteRecords (21): moves log start offsets up (KIP-107), at the leaders, which wait for their live replicas.
//
// A partition that is named twice counts with its last offset, as in Kafka.

func (h *Handlers) deleteRecords(ctx context.Context, r *Request, req *kmsg.DeleteRecordsRequest) (kmsg.Response, error) {
	var calls []leaderCall
	var offsets []int64
	seen := make(map[kafka.TopicPartition]int)
	img := h.Image()
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			key := kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			if i, twice := seen[key]; twice {
				offsets[i] = p.Offset
				continue
			}
			seen[key] = len(calls)
			call := leaderCall{topic: t.Topic, partition: p.Partition, pending: true}
			if _, known := inbound.PartitionOf(img, uuid.Zero, t.Topic, p.Partition); known != nil && internaltopic.Is(t.Topic) {
				call.answer(errcode.InvalidTopicException)
			} else if known != nil && configdef.IsProtected(img.Config(metadata.ResourceTopic, t.Topic)) {
				call.answer(errcode.PolicyViolation)
			}
			calls = append(calls, call)
			offsets = append(offsets, p.Offset)
		}
	}
	lows := make([]int64, len(calls))
	deadline := r.Arrived.Add(time.Duration(max(0, req.TimeoutMillis)) * time.Millisecond)
	h.callLeaders(ctx, r, calls, func(ctx context.Context, node storage.Node, offset int64, indexes []int) error {
		// The leader waits as long as the client does, which may be longer than a lookup.
		ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline.Add(forwardSlack))
		defer cancel()
		q := &storagev1.DeleteRecordsRequest{MetadataOffset: offset, TimeoutMs: int32(max(0, deadline.Sub(h.Now()).Milliseconds()))}
		for _, i := range indexes {
			q.Partitions = append(q.Partitions, &storagev1.DeleteRecordsPartition{TopicId: calls[i].topicID[:], Partition: calls[i].partition, Offset: offsets[i]})
		}
		got, err := node.DeleteRecords(ctx, q)
		if err == nil && len(got.GetPartitions()) != len(indexes) {
			err = errcode.UnknownServerError.Errorf("an answer to DeleteRecords has %d partitions, not %d", len(got.GetPartitions()), len(indexes))
		}
		if err != nil {
			return err
		}
		for k, i := range indexes {
			lows[i] = got.GetPartitions()[k].GetLowWatermark()
			calls[i].answer(errcode.Code(got.GetPartitions()[k].GetErrorCode()))
		}
		return nil
	})
	return deleteRecordsResponse(calls, lows), nil
}

func deleteRecordsResponse(calls []leaderCall, lows []int64) *kmsg.DeleteRecordsResponse {
	resp := kmsg.NewPtrDeleteRecordsResponse()
	topics := make(map[string]int)
	for i := range calls {
		at, known := topics[calls[i].topic]
		if !known {
			at = len(resp.Topics)
			topics[calls[i].topic] = at
			t := kmsg.NewDeleteRecordsResponseTopic()
			t.Topic = calls[i].topic
			resp.Topics = append(resp.Topics, t)
		}
		p := kmsg.NewDeleteRecordsResponseTopicPartition()
		p.Partition, p.ErrorCode, p.LowWatermark = calls[i].partition, int16(calls[i].code), -1
		if calls[i].code == errcode.None {
			p.LowWatermark = lows[i]
		}
		resp.Topics[at].Partitions = append(resp.Topics[at].Partitions, p)
	}
	return resp
}
