package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fetch"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// ListOffsets (2): offsets by timestamp or special position, from the leaders.
//
// Version 2 adds the isolation level, 4 leader epochs, 7 to 9 and 11 more special positions, 10 a timeout for lookups in tiered
// storage. As in Kafka a partition that is named twice is an invalid request, for that partition, and topics without partitions
// are left out of the response.

func (h *Handlers) listOffsets(ctx context.Context, r *Request, req *kmsg.ListOffsetsRequest) (kmsg.Response, error) {
	if !fetch.ValidIsolation(req.IsolationLevel) {
		return api.ErrorResponse(req, errcode.UnknownServerError.Err()), nil
	}
	calls := collectListOffsets(req)
	for i := range calls {
		calls[i].atReplica = r.Conn.InspectsReplica(req.ReplicaID)
	}
	timeoutMs := int32(leaderWait.Milliseconds())
	if req.Version >= 10 && req.TimeoutMillis > 0 {
		timeoutMs = min(timeoutMs, req.TimeoutMillis)
	}
	type result = *storagev1.ListOffsetsPartitionResult
	callLeaders(ctx, h, r, calls, func(ctx context.Context, node storage.Node, offset int64, own []*offsetCall) ([]result, error) {
		q := &storagev1.ListOffsetsRequest{ReplicaId: req.ReplicaID, Isolation: int32(req.IsolationLevel), MetadataOffset: offset, TimeoutMs: timeoutMs}
		for _, c := range own {
			q.Partitions = append(q.Partitions, &storagev1.ListOffsetsPartition{
				TopicId: c.topicID[:], Partition: c.partition, CurrentLeaderEpoch: c.asked.CurrentLeaderEpoch, Timestamp: c.asked.Timestamp,
			})
		}
		got, err := node.ListOffsets(ctx, q)
		return got.GetPartitions(), err
	})
	h.searchTier(ctx, r, req, calls)
	return listOffsetsResponse(calls, req.Version), nil
}

type offsetCall = leaderCall[kmsg.ListOffsetsRequestTopicPartition, *storagev1.ListOffsetsPartitionResult]

// collectListOffsets returns the partitions of a request, each once, in its order.
func collectListOffsets(req *kmsg.ListOffsetsRequest) (calls []offsetCall) {
	seen := make(map[kafka.TopicPartition]int)
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			key := kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			if i, twice := seen[key]; twice {
				calls[i].answer(errcode.InvalidRequest)
				continue
			}
			seen[key] = len(calls)
			call := offsetCall{topic: t.Topic, partition: p.Partition, asked: p, pending: true, invalidEpoch: p.CurrentLeaderEpoch < -1}
			if timestampUnsupported(p.Timestamp, req.Version) {
				call.answer(errcode.UnsupportedVersion)
			}
			calls = append(calls, call)
		}
	}
	return calls
}

// timestampUnsupported reports whether a special position is unknown to a version.
func timestampUnsupported(timestamp int64, version int16) bool {
	switch timestamp {
	case -1, -2: // latest and earliest
		return false
	case -3: // of the maximum timestamp
		return version < 7
	case -4: // earliest local
		return version < 8
	case -5: // last tiered
		return version < 9
	case -6: // earliest that is not tiered yet
		return version < 11
	}
	return timestamp < 0
}

func listOffsetsResponse(calls []offsetCall, version int16) *kmsg.ListOffsetsResponse {
	resp := kmsg.NewPtrListOffsetsResponse()
	for _, ofTopic := range groupBy(calls, (*offsetCall).topicName) {
		t := kmsg.ListOffsetsResponseTopic{Topic: ofTopic[0].topic}
		for _, call := range ofTopic {
			if call.code == errcode.OffsetNotAvailable && version < 5 {
				call.code = errcode.LeaderNotAvailable // older clients do not know that they may retry the other
			}
			p := kmsg.NewListOffsetsResponseTopicPartition()
			p.Partition = call.partition
			p.ErrorCode = int16(call.code)
			p.Timestamp = -1
			p.Offset = -1
			p.LeaderEpoch = -1
			if res := call.result; res != nil && call.code == errcode.None {
				p.Timestamp = res.GetTimestamp()
				p.Offset = res.GetOffset()
				if version >= 4 {
					p.LeaderEpoch = res.GetLeaderEpoch()
				}
			}
			t.Partitions = append(t.Partitions, p)
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}
