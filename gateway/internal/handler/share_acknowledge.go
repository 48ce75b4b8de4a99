package handler

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/gateway/internal/wire"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// shareAcknowledgeTimeout exceeds a leader's own wait for the share coordinator.
	shareAcknowledgeTimeout = 10 * time.Second
	// shareReleaseTimeout is short because locks that are not released expire.
	shareReleaseTimeout = 2 * time.Second
)

// shareAck holds one partition's acknowledgements and their outcome.
type shareAck struct {
	key     kafka.TopicIDPartition
	batches []*storagev1.AcknowledgementBatch
	code    errcode.Code
	message string
}

// shareAcknowledge serves ShareAcknowledge (79). The partitions' leaders judge acknowledgements by who holds the locks.
func (h *Handlers) shareAcknowledge(ctx context.Context, r *Request, q *kmsg.ShareAcknowledgeRequest) (kmsg.Response, error) {
	s, err := h.newShareRequest(r, q.GroupID, q.MemberID, q.ShareSessionEpoch, q.IsRenewAck)
	if err != nil {
		return api.ErrorResponse(q, err), nil
	}
	for _, t := range q.Topics {
		for _, p := range t.Partitions {
			ack := s.ackOf(kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p.Partition})
			for _, b := range p.AcknowledgementBatches {
				s.addBatch(ack, b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
			}
		}
	}
	s.ref, err = h.shareSessions.Acknowledge(&s.session)
	if err != nil {
		return api.ErrorResponse(q, err), nil
	}
	s.acknowledge(ctx)

	resp := &kmsg.ShareAcknowledgeResponse{AcquisitionLockTimeoutMillis: s.lockTimeoutMs()}
	for _, acks := range groupBy(s.acks, func(a *shareAck) uuid.UUID { return a.key.TopicID }) {
		t := kmsg.ShareAcknowledgeResponseTopic{TopicID: acks[0].key.TopicID}
		for _, a := range acks {
			leader := s.leaderHint(a.key, a.code)
			t.Partitions = append(t.Partitions, kmsg.ShareAcknowledgeResponseTopicPartition{
				Partition: a.key.Partition, ErrorCode: int16(a.code), ErrorMessage: wire.NullIfEmpty(a.message),
				CurrentLeader: kmsg.ShareAcknowledgeResponseTopicPartitionCurrentLeader{LeaderID: leader.ID, LeaderEpoch: leader.Epoch},
			})
		}
		resp.Topics = append(resp.Topics, t)
	}
	for _, n := range s.endpoints {
		resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint{NodeID: n.ID, Host: n.Host, Port: n.Port, Rack: n.Rack})
	}
	return resp, nil
}

// ackOf returns a partition's entry, which is valid until the next call.
func (s *shareRequest) ackOf(key kafka.TopicIDPartition) *shareAck {
	i, ok := s.ackIndex[key]
	if !ok {
		if s.ackIndex == nil {
			s.ackIndex = map[kafka.TopicIDPartition]int{}
		}
		i = len(s.acks)
		s.ackIndex[key] = i
		s.acks = append(s.acks, shareAck{key: key})
	}
	return &s.acks[i]
}

func (s *shareRequest) addBatch(ack *shareAck, first, last int64, types []int8) {
	b := &storagev1.AcknowledgementBatch{FirstOffset: first, LastOffset: last, Types: make([]byte, len(types))}
	for i, t := range types {
		b.Types[i] = byte(t)
	}
	ack.batches = append(ack.batches, b)
	if !s.renewing {
		s.session.Acknowledged += last - first + 1
	}
}

// acknowledge sends the request's acknowledgements and, if it closes the session, releases what is left. Neither stops when the client
// disconnects or the gateway drains.
func (s *shareRequest) acknowledge(ctx context.Context) {
	byLeader := map[int32][]*shareAck{}
	for i := range s.acks {
		var leader int32
		a := &s.acks[i]
		leader, a.code = s.route(a.key)
		if a.code == errcode.None && len(a.batches) > 0 {
			byLeader[leader] = append(byLeader[leader], a)
		}
	}
	began := s.h.Now()
	leaders := slices.Collect(maps.Keys(byLeader))
	workers.Each(len(leaders), maxFanOut, func(i int) { s.acknowledgeAt(ctx, leaders[i], byLeader[leaders[i]]) })
	s.h.releaseShareSession(ctx, s.ref, false)
	s.r.Waited += s.h.Now().Sub(began)
}

func (s *shareRequest) acknowledgeAt(ctx context.Context, leader int32, acks []*shareAck) {
	req := &storagev1.ShareAcknowledgeRequest{MetadataOffset: s.image.Offset(), Session: s.h.lockOwner(s.ref), Renewing: s.renewing}
	for _, a := range acks {
		req.Partitions = append(req.Partitions, &storagev1.ShareAcknowledgePartition{
			Key: &storagev1.PartitionKey{TopicId: a.key.TopicID[:], Partition: a.key.Partition}, Batches: a.batches,
		})
	}
	results := s.h.sendShareAcknowledge(ctx, s.r.Trace, leader, req, shareAcknowledgeTimeout).GetPartitions()
	for i, a := range acks {
		a.code = errcode.NotLeaderOrFollower
		if i < len(results) {
			a.code = errcode.Code(results[i].GetErrorCode())
			a.message = results[i].GetErrorMessage()
		}
	}
}

// sendShareAcknowledge returns nil if the node did not respond.
func (h *Handlers) sendShareAcknowledge(ctx context.Context, t *trace.Trace, id int32, req *storagev1.ShareAcknowledgeRequest, timeout time.Duration) *storagev1.ShareAcknowledgeResponse {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	var resp *storagev1.ShareAcknowledgeResponse
	node, err := h.Storage(id)
	if err == nil {
		called := t.Now()
		resp, err = node.ShareAcknowledge(ctx, req)
		t.Add(called, trace.Call{Service: trace.Storage, Node: id, Err: err})
	}
	if err != nil {
		h.Logger.Debug("ShareAcknowledge to a storage node failed", "node", id, "error", err)
	}
	return resp
}
