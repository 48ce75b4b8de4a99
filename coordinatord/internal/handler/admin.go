package handler

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// describeNotFound is the first version of DescribeGroups that tells an unknown group from a dead one.
const describeNotFound = 6

// DescribeGroups. The groups of one request are all of this shard.
//
//	v3 authorized operations   v4 static members   v5 flexible   v6 error message, GROUP_ID_NOT_FOUND
func (h *Handler) describeGroups(ctx context.Context, c call, req *kmsg.DescribeGroupsRequest) (kmsg.Response, error) {
	list, err := decide[[]kmsg.DescribeGroupsResponseGroup](ctx, h, c, &group.DescribeGroups{IDs: req.Groups})
	if err != nil {
		return refused(ctx, req, err)
	}
	for i := range list {
		if req.Version < describeNotFound {
			list[i].ErrorCode = 0
		}
		list[i].AuthorizedOperations = groupOperations(req.IncludeAuthorizedOperations, list[i].ErrorCode)
	}
	return &kmsg.DescribeGroupsResponse{Groups: list}, nil
}

// ListGroups, for all shards of this instance.
//
//	v3 flexible   v4 states   v5 types
func (h *Handler) listGroups(ctx context.Context, c call, req *kmsg.ListGroupsRequest) (kmsg.Response, error) {
	command := &group.ListGroups{
		Tenant: tenant.PrefixOfPrincipal(c.envelope.GetPrincipal()),
		States: group.StateFilter(req.StatesFilter...), Types: group.TypeFilter(req.TypesFilter...),
	}
	r := kmsg.NewPtrListGroupsResponse()
	var replies []group.Reply
	var err error
	if c.shard == AllShards {
		replies, err = h.shards.DoAll(ctx, c.envelope.GetMetadataOffset(), command)
	} else {
		replies = make([]group.Reply, 1)
		replies[0], err = h.shards.Do(ctx, c.shard, c.envelope.GetMetadataOffset(), command)
	}
	if err != nil {
		return refused(ctx, req, err)
	}
	for _, reply := range replies {
		list, _ := reply.([]kmsg.ListGroupsResponseGroup)
		r.Groups = append(r.Groups, list...)
	}
	slices.SortFunc(r.Groups, func(a, b kmsg.ListGroupsResponseGroup) int { return cmp.Compare(a.Group, b.Group) })
	return r, nil
}

// DeleteGroups. The groups of one request are all of this shard.
//
//	v2 flexible   v3 error message
func (h *Handler) deleteGroups(ctx context.Context, c call, req *kmsg.DeleteGroupsRequest) (kmsg.Response, error) {
	var ids []string
	named := map[string]bool{}
	for _, id := range req.Groups {
		if !named[id] {
			named[id] = true
			ids = append(ids, id)
		}
	}
	req.Groups = ids
	if err := h.checkLinksDeletion(c, ids...); err != nil {
		return api.ErrorResponse(req, err), nil
	}
	codes, err := decide[[]errcode.Code](ctx, h, c, &group.DeleteGroups{IDs: ids})
	if err != nil {
		return refused(ctx, req, err)
	}
	r := kmsg.NewPtrDeleteGroupsResponse()
	for i, id := range ids {
		if codes[i] == group.ShareStateRemains {
			codes[i] = h.deleteShareGroup(ctx, c, id)
		}
		r.Groups = append(r.Groups, kmsg.DeleteGroupsResponseGroup{Group: id, ErrorCode: int16(codes[i])})
	}
	return r, nil
}
