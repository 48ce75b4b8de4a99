package handler

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	// describeNotFound is the first version of DescribeGroups that tells an unknown group from a dead one.
	describeNotFound = 6
	// describeOperations is the first version with authorized operations.
	describeOperations = 3
)

// DescribeGroups. The groups of one request are all of this shard.
//
//	v3 authorized operations   v4 static members   v5 flexible   v6 error message, GROUP_ID_NOT_FOUND
func (h *Handler) describeGroups(ctx context.Context, c call, req *kmsg.DescribeGroupsRequest) (kmsg.Response, error) {
	list, code, err := do[[]group.DescribedGroup](ctx, h, c, &group.DescribeGroups{IDs: req.Groups})
	if err != nil {
		return nil, err
	}
	r := kmsg.NewPtrDescribeGroupsResponse()
	for i, id := range req.Groups {
		g := kmsg.NewDescribeGroupsResponseGroup()
		g.Group = id
		if code != errcode.None {
			g.ErrorCode = int16(code)
			r.Groups = append(r.Groups, g)
			continue
		}
		d := &list[i]
		g.State, g.ProtocolType, g.Protocol, g.Members = d.State, d.ProtocolType, d.Protocol, d.Members
		if !d.Exists && req.Version >= describeNotFound {
			g.ErrorCode, g.ErrorMessage = int16(errcode.GroupIdNotFound), &d.Missing
		}
		if req.Version >= describeOperations && req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = acl.GroupOperations
		}
		r.Groups = append(r.Groups, g)
	}
	return r, nil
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
		if elsewhere(ctx, err) {
			return nil, err
		}
		r.ErrorCode = int16(errcode.Of(err))
		return r, nil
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
	codes, code, err := do[[]errcode.Code](ctx, h, c, &group.DeleteGroups{IDs: ids})
	if err != nil {
		return nil, err
	}
	r := kmsg.NewPtrDeleteGroupsResponse()
	for i, id := range ids {
		g := kmsg.NewDeleteGroupsResponseGroup()
		g.Group, g.ErrorCode = id, int16(code)
		if code == errcode.None {
			if codes[i] == group.ShareStateRemains {
				codes[i] = h.deleteShareGroup(ctx, c, id)
			}
			g.ErrorCode = int16(codes[i])
		}
		r.Groups = append(r.Groups, g)
	}
	return r, nil
}
