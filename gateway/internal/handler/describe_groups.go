package handler

import (
	"context"
	"fmt"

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
	var ids, distinct []string
	byID := map[string]I{}
	for _, item := range *items(req) {
		id := itemID(&item)
		if _, seen := byID[id]; !seen {
			byID[id], distinct = item, append(distinct, id)
		}
		ids = append(ids, id)
	}
	subset := func(indexes []int) PQ {
		part := PQ(new(*req))
		*items(part) = nil
		for _, i := range indexes {
			*items(part) = append(*items(part), byID[distinct[i]])
		}
		return part
	}
	answers := make(map[string]R, len(distinct))
	collect := func(resp kmsg.Response) {
		for _, result := range *results(resp.(S)) {
			answers[resultID(&result)] = result
		}
	}
	parts := h.splitByShard(ctx, r, kind, distinct)
	h.askShards(ctx, r, parts, func(indexes []int) []byte { return subset(indexes).AppendTo(nil) }, func(_ *shardPart, reply []byte) error {
		resp := req.ResponseKind()
		if err := resp.ReadFrom(reply); err != nil {
			return fmt.Errorf("decode the %s response: %w", kmsg.NameForKey(r.Key), err)
		}
		collect(resp)
		return nil
	})
	for i, code := range itemCodes(len(distinct), parts) {
		if _, ok := answers[distinct[i]]; !ok {
			collect(api.ErrorResponse(subset([]int{i}), code.Err()))
		}
	}
	resp := req.ResponseKind().(S)
	for _, id := range ids {
		*results(resp) = append(*results(resp), answers[id])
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
