package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/lib/metadata"
)

// Requests about several groups: each coordinator gets its own groups, and the results are merged in request order.

// perID builds the Handle of a request with a list of items I whose response has a list of results R, each about a group or a
// transactional id. An id that is named twice is asked about once.
func perID[I, R any](kind metadata.ShardKind) handleFunc {
	return on(func(h *Handlers, ctx context.Context, r *Request, req kmsg.Request) (kmsg.Response, error) {
		return askOnce[I, R](ctx, h, r, kind, req), nil
	})
}

func askOnce[I, R any](ctx context.Context, h *Handlers, r *Request, kind metadata.ShardKind, req kmsg.Request) kmsg.Response {
	var ids []string
	var distinct []I
	items, seen := *api.ListOf[I](req), map[string]bool{}
	for i := range items {
		if id := idOf(kind, &items[i]); !seen[id] {
			seen[id], ids, distinct = true, append(ids, id), append(distinct, items[i])
		}
	}
	answers := make(map[string]R, len(ids))
	collect := func(_ []int, resp kmsg.Response) error {
		for _, result := range *api.ListOf[R](resp) {
			answers[idOf(kind, &result)] = result
		}
		return nil
	}
	body := func(indexes []int) []byte { return subset(req, distinct, indexes...).AppendTo(nil) }
	for i, code := range askShards(ctx, h, r, kind, ids, body, collect) {
		if _, ok := answers[ids[i]]; !ok {
			answers[ids[i]] = api.ErrorResult[R](distinct[i], code.Err())
		}
	}
	resp := req.ResponseKind()
	results := api.ListOf[R](resp)
	for i := range items {
		*results = append(*results, answers[idOf(kind, &items[i])])
	}
	return resp
}

func (h *Handlers) deleteGroups(ctx context.Context, r *Request, req *kmsg.DeleteGroupsRequest) (kmsg.Response, error) {
	req.Groups = unique(req.Groups)
	return askOnce[string, kmsg.DeleteGroupsResponseGroup](ctx, h, r, metadata.GroupShard, req), nil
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
