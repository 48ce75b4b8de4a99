package handler

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/consumer"
	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/principal"
)

// heartbeatOwnID is the first version of ConsumerGroupHeartbeat whose clients generate their member ids.
const heartbeatOwnID = 1

func (h *Handler) consumerGroupHeartbeat(ctx context.Context, c call, image metadata.Reader, req *kmsg.ConsumerGroupHeartbeatRequest) (kmsg.Response, error) {
	if err := h.checkConsumerHeartbeat(req); err != nil {
		return nil, err
	}
	var subject *acl.Subject
	if e := c.envelope; e.AllowIfNoAcl != nil {
		subject = new(acl.NewSubject(e.GetPrincipal(), e.GetClientHost(), e.GetAllowIfNoAcl()).In(principal.NewGroups(e.GetGroups()...)))
	}
	var invalidRegex error
	if req.SubscribedTopicRegex != nil {
		invalidRegex = consumer.CheckRegex(*req.SubscribedTopicRegex)
	}
	return decide[kmsg.Response](ctx, h, c, &group.ConsumerHeartbeat{
		InvalidRegex: invalidRegex,
		Subject:      subject, Request: req, ClientID: c.envelope.GetClientId(), ClientHost: c.envelope.GetClientHost(), Image: image,
	})
}

func (h *Handler) checkConsumerHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest) error {
	invalid := errcode.InvalidRequest.Errorf
	err := checkMember(req.Group, req.InstanceID, req.RackID, req.MemberEpoch, req.RebalanceTimeoutMillis)
	if req.Version >= heartbeatOwnID || req.MemberEpoch > membership.JoinEpoch || req.MemberEpoch == membership.LeaveEpoch {
		err = cmp.Or(checkName("MemberId", &req.MemberID), err)
	}
	switch joining := req.MemberEpoch == membership.JoinEpoch; {
	case err != nil:
		return err
	case joining && (req.Topics == nil || len(req.Topics) > 0):
		return invalid("TopicPartitions must be empty when (re-)joining.")
	case joining && req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
		return invalid("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	case req.ServerAssignor != nil && !slices.Contains(h.config.Bounds().Assignors, *req.ServerAssignor):
		return errcode.UnsupportedAssignor.Errorf("ServerAssignor %s is not supported. Supported assignors: %s.",
			*req.ServerAssignor, strings.Join(h.config.Bounds().Assignors, ", "))
	}
	return nil
}

func (h *Handler) consumerGroupDescribe(ctx context.Context, c call, image metadata.Reader, req *kmsg.ConsumerGroupDescribeRequest) (kmsg.Response, error) {
	list, err := decide[[]kmsg.ConsumerGroupDescribeResponseGroup](ctx, h, c, &group.DescribeConsumerGroups{IDs: req.Groups, Image: image})
	for i := range list {
		list[i].AuthorizedOperations = groupOperations(req.IncludeAuthorizedOperations, list[i].ErrorCode)
	}
	return &kmsg.ConsumerGroupDescribeResponse{Groups: list}, err
}
