package handler

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/trace"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/hash"
)

// ListGroups (16): the groups of the nodes that the client means. Version 4 filters by state, 5 by type; the coordinators do that.
//
// Kafka's brokers list the groups that they coordinate, so clients ask all of them and put the lists together. Here a
// node's groups are those whose partition of the internal topic it leads, which is the node that FindCoordinator names.

func (h *Handlers) listGroups(ctx context.Context, r *Request, req *kmsg.ListGroupsRequest) (kmsg.Response, error) {
	resp := kmsg.NewPtrListGroupsResponse()
	topic := h.Image().TopicByName(metadata.GroupShard.Topic())
	if topic == nil {
		return resp, nil // nobody has made a group yet
	}
	parts, code := listShards[*kmsg.ListGroupsResponse](ctx, h, r, metadata.GroupShard, req)
	resp.ErrorCode = int16(code)
	addressed := h.addressedShards(r, topic)
	for _, part := range parts {
		if part.ErrorCode != 0 {
			resp.ErrorCode = part.ErrorCode
			resp.Groups = nil
			return resp, nil
		}
		for _, g := range part.Groups {
			if addressed(hash.GroupPartition(g.Group, len(topic.Partitions))) {
				resp.Groups = append(resp.Groups, g)
			}
		}
	}
	return resp, nil
}

// listShards sends a listing request to every owner of a kind of shard. It returns all their responses, or an error code.
func listShards[R kmsg.Response](ctx context.Context, h *Handlers, r *Request, kind metadata.ShardKind, q kmsg.Request) ([]R, errcode.Code) {
	ctx, cancel := context.WithTimeout(ctx, h.config.RequestTimeout)
	defer cancel()
	began := h.Now()
	e := h.envelope(r, r.Body)
	replies, err := callServices(ctx, r, e, func() ([]*commonv1.EnvelopeReply, error) { return h.Coordinator.HandleAll(ctx, kind, e) })
	r.Trace.Add(began, trace.Call{Service: trace.Coordinator, Err: err})
	r.Waited += h.Now().Sub(began)
	parts := make([]R, len(replies))
	for i, reply := range replies {
		parts[i], _ = q.ResponseKind().(R)
		err = errors.Join(err, parts[i].ReadFrom(reply.GetBody()))
	}
	if err != nil {
		h.Logger.Warn("request to the coordinators failed", "api", h.byKey[r.Key].Name, "error", err)
		return nil, coordinatorCode(err)
	}
	return parts, errcode.None
}
