package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/lib/metadata"
)

// Requests about several groups: each coordinator gets its own groups, and the results are merged in request order.

// perID fans out a request with a list of items I whose response has a list of results R. The functions items and results
// locate those lists, itemID and resultID the group ids or transactional ids. An id that is named twice is asked about once.
func perID[Q any, PQ request[Q], S kmsg.Response, I, R any](
	ctx context.Context, h *Handlers, r *Request, kind metadata.ShardKind, req PQ,
	items func(PQ) *[]I, itemID func(*I) string, results func(S) *[]R, resultID func(*R) string,
) (kmsg.Response, error) {
	var ids []string
	var distinct []I
	seen := map[string]bool{}
	for _, item := range *items(req) {
		if id := itemID(&item); !seen[id] {
			seen[id], ids, distinct = true, append(ids, id), append(distinct, item)
		}
	}
	answers := make(map[string]R, len(ids))
	collect := func(_ []int, resp S) error {
		for _, result := range *results(resp) {
			answers[resultID(&result)] = result
		}
		return nil
	}
	body := func(indexes []int) []byte { return subset(req, items, distinct, indexes...).AppendTo(nil) }
	for i, code := range askShards(ctx, h, r, kind, ids, body, collect) {
		if _, ok := answers[ids[i]]; !ok {
			_ = collect(nil, api.ErrorResponse(subset(req, items, distinct, i), code.Err()).(S)) // It never fails.
		}
	}
	resp := req.ResponseKind().(S)
	for _, item := range *items(req) {
		*results(resp) = append(*results(resp), answers[itemID(&item)])
	}
	return resp, nil
}

func plainID(id *string) string { return *id }

func (h *Handlers) describeGroups(ctx context.Context, r *Request, req *kmsg.DescribeGroupsRequest) (kmsg.Response, error) {
	return perID(ctx, h, r, metadata.GroupShard, req,
		func(q *kmsg.DescribeGroupsRequest) *[]string { return &q.Groups }, plainID,
		func(s *kmsg.DescribeGroupsResponse) *[]kmsg.DescribeGroupsResponseGroup { return &s.Groups },
		func(g *kmsg.DescribeGroupsResponseGroup) string { return g.Group })
}

func (h *Handlers) consumerGroupDescribe(ctx context.Context, r *Request, req *kmsg.ConsumerGroupDescribeRequest) (kmsg.Response, error) {
	return perID(ctx, h, r, metadata.GroupShard, req,
		func(q *kmsg.ConsumerGroupDescribeRequest) *[]string { return &q.Groups }, plainID,
		func(s *kmsg.ConsumerGroupDescribeResponse) *[]kmsg.ConsumerGroupDescribeResponseGroup {
			return &s.Groups
		},
		func(g *kmsg.ConsumerGroupDescribeResponseGroup) string { return g.Group })
}

func (h *Handlers) shareGroupDescribe(ctx context.Context, r *Request, req *kmsg.ShareGroupDescribeRequest) (kmsg.Response, error) {
	return perID(ctx, h, r, metadata.GroupShard, req,
		func(q *kmsg.ShareGroupDescribeRequest) *[]string { return &q.GroupIDs }, plainID,
		func(s *kmsg.ShareGroupDescribeResponse) *[]kmsg.ShareGroupDescribeResponseGroup { return &s.Groups },
		func(g *kmsg.ShareGroupDescribeResponseGroup) string { return g.GroupID })
}

func (h *Handlers) streamsGroupDescribe(ctx context.Context, r *Request, req *kmsg.StreamsGroupDescribeRequest) (kmsg.Response, error) {
	return perID(ctx, h, r, metadata.GroupShard, req,
		func(q *kmsg.StreamsGroupDescribeRequest) *[]string { return &q.Groups }, plainID,
		func(s *kmsg.StreamsGroupDescribeResponse) *[]kmsg.StreamsGroupDescribeResponseGroup { return &s.Groups },
		func(g *kmsg.StreamsGroupDescribeResponseGroup) string { return g.Group })
}

func (h *Handlers) describeShareGroupOffsets(ctx context.Context, r *Request, req *kmsg.DescribeShareGroupOffsetsRequest) (kmsg.Response, error) {
	return perID(ctx, h, r, metadata.GroupShard, req,
		func(q *kmsg.DescribeShareGroupOffsetsRequest) *[]kmsg.DescribeShareGroupOffsetsRequestGroup {
			return &q.Groups
		},
		func(g *kmsg.DescribeShareGroupOffsetsRequestGroup) string { return g.GroupID },
		func(s *kmsg.DescribeShareGroupOffsetsResponse) *[]kmsg.DescribeShareGroupOffsetsResponseGroup {
			return &s.Groups
		},
		func(g *kmsg.DescribeShareGroupOffsetsResponseGroup) string { return g.GroupID })
}

func (h *Handlers) deleteGroups(ctx context.Context, r *Request, req *kmsg.DeleteGroupsRequest) (kmsg.Response, error) {
	req.Groups = unique(req.Groups)
	return perID(ctx, h, r, metadata.GroupShard, req,
		func(q *kmsg.DeleteGroupsRequest) *[]string { return &q.Groups }, plainID,
		func(s *kmsg.DeleteGroupsResponse) *[]kmsg.DeleteGroupsResponseGroup { return &s.Groups },
		func(g *kmsg.DeleteGroupsResponseGroup) string { return g.Group })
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
