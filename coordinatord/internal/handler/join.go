package handler

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// JoinGroup.
//
//	v1 rebalance time-out (before: the session's)   v4 MEMBER_ID_REQUIRED   v5 static members   v6 flexible
//	v7 protocol type, null protocol                  v8 reason               v9 skipAssignment
func (h *Handler) joinGroup(ctx context.Context, c call, req *kmsg.JoinGroupRequest) (kmsg.Response, error) {
	session := int64(req.SessionTimeoutMillis)
	switch {
	case req.Group == "":
		return group.JoinError(req.MemberID, errcode.InvalidGroupId), nil
	case session < h.config.Bounds().MinSessionTimeout.Milliseconds() || session > h.config.Bounds().MaxSessionTimeout.Milliseconds():
		return group.JoinError(req.MemberID, errcode.InvalidSessionTimeout), nil
	}
	resp, code, err := do[*kmsg.JoinGroupResponse](ctx, h, c, &group.Join{
		Request: req, ClientID: c.envelope.GetClientId(), ClientHost: c.envelope.GetClientHost(), Image: h.images.Image(),
	})
	if err != nil {
		return nil, err
	}
	if code != errcode.None {
		return group.JoinError("", code), nil
	}
	return resp, nil
}

// syncMandatoryProtocol is the first version of SyncGroup that must name the protocol.
const syncMandatoryProtocol = 5

// SyncGroup.
//
//	v3 static members   v4 flexible   v5 protocol type and protocol
func (h *Handler) syncGroup(ctx context.Context, c call, req *kmsg.SyncGroupRequest) (kmsg.Response, error) {
	switch {
	case req.Version >= syncMandatoryProtocol && (req.ProtocolType == nil || req.Protocol == nil):
		return group.SyncError(errcode.InconsistentGroupProtocol), nil
	case req.Group == "":
		return group.SyncError(errcode.InvalidGroupId), nil
	}
	resp, err := decide[*kmsg.SyncGroupResponse](ctx, h, c, &group.Sync{Request: req})
	if errcode.Of(err) == errcode.CoordinatorLoadInProgress {
		// That code is fatal for Java's clients here, and the rebalance has been lost with the former coordinator anyway.
		return group.SyncError(errcode.RebalanceInProgress), nil
	}
	if err != nil {
		return refused(ctx, req, err)
	}
	return resp, nil
}

// Heartbeat.
//
//	v3 static members   v4 flexible
//
// While the shard loads, heartbeats succeed: session timeouts have not started yet.
func (h *Handler) heartbeat(ctx context.Context, c call, req *kmsg.HeartbeatRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrHeartbeatResponse()
	if req.Group == "" {
		r.ErrorCode = int16(errcode.InvalidGroupId)
		return r, nil
	}
	answer, code, err := do[errcode.Code](ctx, h, c, &group.Heartbeat{
		Group: req.Group, MemberID: req.MemberID, InstanceID: req.InstanceID, Generation: req.Generation,
	})
	if code != errcode.CoordinatorLoadInProgress {
		r.ErrorCode = int16(cmp.Or(code, answer))
	}
	return r, err
}

// leaveSeveral is the first version of LeaveGroup that names several members.
const leaveSeveral = 3

// LeaveGroup.
//
//	v3 several members, also by instance   v4 flexible   v5 reason
func (h *Handler) leaveGroup(ctx context.Context, c call, req *kmsg.LeaveGroupRequest) (kmsg.Response, error) {
	if req.Group == "" {
		return api.ErrorResponse(req, errcode.InvalidGroupId.Err()), nil
	}
	members := req.Members
	if req.Version < leaveSeveral {
		members = []kmsg.LeaveGroupRequestMember{{MemberID: req.MemberID}}
	}
	reply, err := decide[group.LeaveReply](ctx, h, c, &group.Leave{Group: req.Group, Members: members})
	if err != nil {
		return refused(ctx, req, err)
	}
	r := kmsg.NewPtrLeaveGroupResponse()
	for i, m := range members {
		code := errcode.UnknownMemberId
		if reply.Found {
			code = reply.Codes[i]
		}
		if req.Version < leaveSeveral {
			return &kmsg.LeaveGroupResponse{ErrorCode: int16(code)}, nil
		}
		r.Members = append(r.Members, kmsg.LeaveGroupResponseMember{MemberID: m.MemberID, InstanceID: m.InstanceID, ErrorCode: int16(code)})
	}
	return r, nil
}
