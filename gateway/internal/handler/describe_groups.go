package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/lib/metadata"
)

// Requests about several groups: each coordinator gets its own groups, and the results are merged in request order.

// perID builds a Handle of perItem that asks only once about an id that is named twice.
func perID[I, R any](kind metadata.ShardKind) handleFunc {
	return on(func(h *Handlers, ctx context.Context, r *Request, req kmsg.Request) (kmsg.Response, error) {
		items, places := api.ListOf[I](req), map[string]int{}
		named := *items
		*items = nil
		for i := range named {
			if _, seen := places[idOf(kind, &named[i])]; !seen {
				places[idOf(kind, &named[i])] = len(*items)
				*items = append(*items, named[i])
			}
		}
		resp := perItem[I, R](ctx, h, r, kind, req)
		results := api.ListOf[R](resp)
		distinct := *results
		*results = make([]R, len(named))
		for i := range named {
			(*results)[i] = distinct[places[idOf(kind, &named[i])]]
		}
		return resp, nil
	})
}

func (h *Handlers) deleteGroups(ctx context.Context, r *Request, req *kmsg.DeleteGroupsRequest) (kmsg.Response, error) {
	req.Groups = unique(req.Groups)
	return perItem[string, kmsg.DeleteGroupsResponseGroup](ctx, h, r, metadata.GroupShard, req), nil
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
