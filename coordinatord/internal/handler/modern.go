package handler

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// checkEnabled refuses requests for a type of group that its feature level or the configuration has turned off.
func (h *Handler) checkEnabled(groupType string) error {
	configured := true
	name := feature.ShareVersion
	switch groupType {
	case grouprecord.ConsumerGroup:
		configured = h.config.Bounds().ConsumerProtocol
		name = feature.GroupVersion
	case grouprecord.StreamsGroup:
		configured = h.config.Bounds().StreamsProtocol
		name = feature.StreamsVersion
	}
	if !configured || h.images.Image().FeatureLevel(name) < 1 {
		return errcode.UnsupportedVersion.Err()
	}
	return nil
}

// modern makes the table row of an API for one type of modern group. The function f gets an image at least as new as the
// sender's. Its error becomes the response, unless the sender should ask another instance.
func modern[Q kmsg.Request](h *Handler, groupType string, f func(context.Context, call, metadata.Reader, Q) (kmsg.Response, error)) handleFunc {
	return typed(func(ctx context.Context, c call, req Q) (kmsg.Response, error) {
		image, err := h.imageKnowing(ctx, c, func(metadata.Reader) bool { return false })
		if err != nil {
			return nil, err
		}
		if err := h.checkEnabled(groupType); err != nil {
			return api.ErrorResponse(req, err), nil
		}
		resp, err := f(ctx, c, image, req)
		if err != nil && !elsewhere(ctx, err) {
			return api.ErrorResponse(req, err), nil
		}
		return resp, err
	})
}

// decide runs a command whose reply is either an A or the error that refuses it.
func decide[A any](ctx context.Context, h *Handler, c call, command group.Command) (A, error) {
	reply, err := h.shards.Do(ctx, c.shard, c.envelope.GetMetadataOffset(), command)
	own, ok := reply.(A)
	if refusal, refused := reply.(error); refused && !ok {
		return own, refusal
	}
	if err == nil && !ok {
		err = fmt.Errorf("%T was answered with %T, expected %T", command, reply, own)
	}
	return own, err
}

// checkName refuses an id that is present but blank.
func checkName(field string, name *string) error {
	if name != nil && strings.TrimSpace(*name) == "" {
		return errcode.InvalidRequest.Errorf("%s can't be empty.", field)
	}
	return nil
}

// checkMember checks the fields that the heartbeats of consumer and streams groups share.
func checkMember(groupID string, instanceID, rackID *string, epoch, rebalanceTimeoutMs int32) error {
	invalid := errcode.InvalidRequest.Errorf
	switch err := cmp.Or(checkName("GroupId", &groupID), checkName("InstanceId", instanceID), checkName("RackId", rackID)); {
	case err != nil:
		return err
	case epoch == membership.JoinEpoch && rebalanceTimeoutMs == -1:
		return invalid("RebalanceTimeoutMs must be provided in first request.")
	case epoch == membership.StaticLeaveEpoch && instanceID == nil:
		return invalid("InstanceId can't be null.")
	case epoch < membership.StaticLeaveEpoch:
		return invalid("MemberEpoch is invalid.")
	}
	return nil
}

// groupOperations is a described group's AuthorizedOperations before access rules narrow it.
func groupOperations(requested bool, errorCode int16) int32 {
	if requested && errorCode == 0 {
		return acl.GroupOperations
	}
	return api.OperationsOmitted
}
