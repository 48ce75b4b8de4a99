package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
)

// Requests about several groups: each coordinator gets its own groups, and the results are merged in request order.

func (h *Handlers) describeGroups(ctx context.Context, r *Request, req *kmsg.DescribeGroupsRequest) (kmsg.Response, error) {
	type result = kmsg.DescribeGroupsResponseGroup
	f := newFanOut(metadata.GroupShard, itself,
		func(q *kmsg.DescribeGroupsRequest) *[]string { return &q.Groups },
		func(p *kmsg.DescribeGroupsResponse) *[]result { return &p.Groups })
	resp := f.perID(ctx, h, r, req)
	renameForOperator(h, r, resp.Groups, renameClassic)
	return resp, nil
}

func (h *Handlers) consumerGroupDescribe(ctx context.Context, r *Request, req *kmsg.ConsumerGroupDescribeRequest) (kmsg.Response, error) {
	type result = kmsg.ConsumerGroupDescribeResponseGroup
	f := newFanOut(metadata.GroupShard, itself,
		func(q *kmsg.ConsumerGroupDescribeRequest) *[]string { return &q.Groups },
		func(p *kmsg.ConsumerGroupDescribeResponse) *[]result { return &p.Groups })
	resp := f.perID(ctx, h, r, req)
	renameForOperator(h, r, resp.Groups, renameConsumer)
	return resp, nil
}

func (h *Handlers) shareGroupDescribe(ctx context.Context, r *Request, req *kmsg.ShareGroupDescribeRequest) (kmsg.Response, error) {
	type result = kmsg.ShareGroupDescribeResponseGroup
	f := newFanOut(metadata.GroupShard, itself,
		func(q *kmsg.ShareGroupDescribeRequest) *[]string { return &q.GroupIDs },
		func(p *kmsg.ShareGroupDescribeResponse) *[]result { return &p.Groups })
	resp := f.perID(ctx, h, r, req)
	renameForOperator(h, r, resp.Groups, renameShare)
	return resp, nil
}

func (h *Handlers) streamsGroupDescribe(ctx context.Context, r *Request, req *kmsg.StreamsGroupDescribeRequest) (kmsg.Response, error) {
	type result = kmsg.StreamsGroupDescribeResponseGroup
	f := newFanOut(metadata.GroupShard, itself,
		func(q *kmsg.StreamsGroupDescribeRequest) *[]string { return &q.Groups },
		func(p *kmsg.StreamsGroupDescribeResponse) *[]result { return &p.Groups })
	resp := f.perID(ctx, h, r, req)
	renameForOperator(h, r, resp.Groups, renameStreams)
	return resp, nil
}

func (h *Handlers) describeShareGroupOffsets(ctx context.Context, r *Request, req *kmsg.DescribeShareGroupOffsetsRequest) (kmsg.Response, error) {
	type result = kmsg.DescribeShareGroupOffsetsResponseGroup
	type item = kmsg.DescribeShareGroupOffsetsRequestGroup
	f := newFanOut(metadata.GroupShard,
		func(i item) string { return i.GroupID },
		func(q *kmsg.DescribeShareGroupOffsetsRequest) *[]item { return &q.Groups },
		func(p *kmsg.DescribeShareGroupOffsetsResponse) *[]result { return &p.Groups })
	return f.perID(ctx, h, r, req), nil
}

func (h *Handlers) deleteGroups(ctx context.Context, r *Request, req *kmsg.DeleteGroupsRequest) (kmsg.Response, error) {
	req.Groups = unique(req.Groups)
	type result = kmsg.DeleteGroupsResponseGroup
	f := newFanOut(metadata.GroupShard, itself,
		func(q *kmsg.DeleteGroupsRequest) *[]string { return &q.Groups },
		func(p *kmsg.DeleteGroupsResponse) *[]result { return &p.Groups })
	return f.perItem(ctx, h, r, req), nil
}

// unique drops duplicates and keeps the order.
func unique[T comparable](names []T) []T {
	seen := make(map[T]bool, len(names))
	var out []T
	for _, n := range names {
		if !seen[n] {
			seen[n] = true
			out = append(out, n)
		}
	}
	return out
}
