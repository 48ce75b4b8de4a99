package handler

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

const (
	// maxShareMemberID is the length of a UUID in text form.
	maxShareMemberID = 36
	// heartbeatStateTimeout bounds how long a heartbeat waits for share state to be initialized; the next one tries again.
	// adminStateTimeout is the bound for an administrator's request.
	heartbeatStateTimeout, adminStateTimeout = 2 * time.Second, 15 * time.Second
	// stateRetryBackoff is the pause before a shard that is loading or moving is asked again.
	stateRetryBackoff = 50 * time.Millisecond
)

func (h *Handler) shareGroupHeartbeat(ctx context.Context, c call, image metadata.Reader, req *kmsg.ShareGroupHeartbeatRequest) (kmsg.Response, error) {
	if err := checkShareHeartbeat(req); err != nil {
		return nil, err
	}
	reply, err := decide[*group.ShareHeartbeatReply](ctx, h, c, &group.ShareHeartbeat{
		Request: req, ClientID: c.envelope.GetClientId(), ClientHost: c.envelope.GetClientHost(), Image: image,
	})
	if err != nil {
		return nil, err
	}
	h.runShareOperation(ctx, c, reply.Operation, heartbeatStateTimeout)
	return reply.Response, nil
}

func checkShareHeartbeat(req *kmsg.ShareGroupHeartbeatRequest) error {
	invalid := errcode.InvalidRequest.Errorf
	switch err := cmp.Or(checkName("MemberId", &req.MemberID), checkName("GroupId", &req.GroupID), checkName("RackId", req.RackID)); {
	case req.MemberID == "" || len(req.MemberID) > maxShareMemberID:
		return errcode.InvalidRequest.Err()
	case err != nil:
		return err
	case req.MemberEpoch == membership.JoinEpoch && len(req.SubscribedTopicNames) == 0:
		return invalid("SubscribedTopicNames must be set in first request.")
	case req.MemberEpoch < membership.LeaveEpoch:
		return invalid("MemberEpoch is invalid.")
	}
	return nil
}

func (h *Handler) shareGroupDescribe(ctx context.Context, c call, _ metadata.Reader, req *kmsg.ShareGroupDescribeRequest) (kmsg.Response, error) {
	list, err := decide[[]kmsg.ShareGroupDescribeResponseGroup](ctx, h, c, &group.DescribeShareGroups{IDs: req.GroupIDs})
	for i := range list {
		list[i].AuthorizedOperations = groupOperations(req.IncludeAuthorizedOperations, list[i].ErrorCode)
	}
	return &kmsg.ShareGroupDescribeResponse{Groups: list}, err
}

// runShareOperation runs an operation, if any, and reports it to the group's shard. It returns one result for each entry.
// It goes on when the client disconnects, because the group starts no other operation until this one is reported.
func (h *Handler) runShareOperation(ctx context.Context, c call, op *group.ShareOperation, timeout time.Duration) []sharestate.Entry {
	if op == nil {
		return nil
	}
	ctx = context.WithoutCancel(ctx)
	results := h.shareState(ctx, op.API, op.Group, op.Entries, timeout)
	code, err := decide[errcode.Code](ctx, h, c, &group.FinishShareOperation{Operation: op, Results: results})
	if err != nil || code != errcode.None {
		return sharestate.Failed(op.Entries, errcode.CoordinatorNotAvailable.Err())
	}
	return results
}

// shareState sends a request to the share coordinators, and repeats it for entries whose shard is loading or moving.
func (h *Handler) shareState(ctx context.Context, key kmsg.Key, groupID string, entries []sharestate.Entry, timeout time.Duration) []sharestate.Entry {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var done []sharestate.Entry
	for len(entries) > 0 {
		var again, failed []sharestate.Entry
		for i, result := range h.config.ShareState(ctx, key, groupID, entries) {
			switch errcode.Of(result.Err) {
			case errcode.CoordinatorLoadInProgress, errcode.CoordinatorNotAvailable, errcode.NotCoordinator:
				again = append(again, entries[i])
				failed = append(failed, result)
			default:
				done = append(done, result)
			}
		}
		entries = again
		if len(again) > 0 {
			select {
			case <-time.After(stateRetryBackoff):
			case <-ctx.Done():
				return append(done, failed...)
			}
		}
	}
	return done
}

// deleteShareGroup deletes a share group's state and then the group. Each step can be repeated.
func (h *Handler) deleteShareGroup(ctx context.Context, c call, id string) errcode.Code {
	op, err := decide[*group.ShareOperation](ctx, h, c, &group.DeleteShareOffsets{Group: id, All: true, Image: h.images.Image()})
	if err != nil {
		return errcode.Of(err)
	}
	h.runShareOperation(ctx, c, op, adminStateTimeout)
	codes, err := decide[[]errcode.Code](ctx, h, c, &group.DeleteGroups{IDs: []string{id}})
	if err != nil {
		return errcode.Of(err)
	}
	return codes[0]
}
