package handler

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/coordinatord/internal/streams"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// streamsGroupHeartbeat leaves the creation of internal topics to the gateway, which has the client's identity and quotas.
func (h *Handler) streamsGroupHeartbeat(ctx context.Context, c call, image metadata.Reader, req *kmsg.StreamsGroupHeartbeatRequest) (kmsg.Response, error) {
	if err := checkStreamsHeartbeat(req); err != nil {
		return nil, err
	}
	reply, err := decide[*group.StreamsHeartbeatReply](ctx, h, c, &group.StreamsHeartbeat{
		Request: req, ClientID: c.envelope.GetClientId(), ClientHost: c.envelope.GetClientHost(), Image: image,
	})
	if err != nil {
		return nil, err
	}
	if len(reply.MissingTopics) > 0 {
		create := kmsg.CreateTopicsRequest{Version: createTopicsVersion, Topics: reply.MissingTopics}
		c.reply.CreateTopics = &commonv1.Envelope{ApiKey: int32(create.Key()), ApiVersion: int32(create.Version), Body: create.AppendTo(nil)}
	}
	if reply.Response.ActiveTasks != nil {
		// The client looks up its tasks' topics next, and they may have only just been created.
		c.reply.MetadataOffset = image.Offset()
	}
	return reply.Response, nil
}

// createTopicsVersion is fixed, because the gateway that decodes the request may be older than this coordinator.
const createTopicsVersion = 7

func checkStreamsHeartbeat(req *kmsg.StreamsGroupHeartbeatRequest) error {
	invalid := errcode.InvalidRequest.Errorf
	err := cmp.Or(checkName("MemberId", &req.MemberID), checkMember(req.Group, req.InstanceID, req.RackID, req.MemberEpoch, req.RebalanceTimeoutMillis))
	if err != nil {
		return err
	}
	joining := req.MemberEpoch == membership.JoinEpoch
	for role, tasks := range (streams.Reported{req.ActiveTasks, req.StandbyTasks, req.WarmupTasks}) {
		if joining && (tasks == nil || len(tasks) > 0) {
			return invalid("%sTasks must be empty when (re-)joining.", [...]string{"Active", "Standby", "Warmup"}[role])
		}
		if (tasks == nil) != (req.ActiveTasks == nil) {
			return invalid("If one task-type is non-null, all must be non-null.")
		}
	}
	switch {
	case joining && req.Topology == nil:
		return invalid("Topology must be non-null when (re-)joining.")
	case joining:
		return streams.CheckTopology(streams.StoredTopology(req.Topology))
	case req.Topology != nil:
		return invalid("Topology can only be provided when (re-)joining.")
	}
	return nil
}

func (h *Handler) streamsGroupDescribe(ctx context.Context, c call, _ metadata.Reader, req *kmsg.StreamsGroupDescribeRequest) (kmsg.Response, error) {
	command := &group.DescribeStreamsGroups{IDs: req.Groups, TopologyDescription: req.IncludeTopologyDescription}
	list, err := decide[[]kmsg.StreamsGroupDescribeResponseGroup](ctx, h, c, command)
	for i := range list {
		list[i].AuthorizedOperations = groupOperations(req.IncludeAuthorizedOperations, list[i].ErrorCode)
	}
	return &kmsg.StreamsGroupDescribeResponse{Groups: list}, err
}

func (h *Handler) updateTopologyDescription(ctx context.Context, c call, _ metadata.Reader, req *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) (kmsg.Response, error) {
	if err := cmp.Or(checkName("MemberId", &req.MemberID), checkName("GroupId", &req.Group)); err != nil {
		return nil, err
	}
	return decide[kmsg.Response](ctx, h, c, &group.UpdateTopologyDescription{Request: req})
}
