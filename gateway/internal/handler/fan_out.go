package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
)

// requestPointer is a pointer to a request's struct T, so that the request can be copied. P is its response.
type requestPointer[T any, P kmsg.Response] interface {
	*T
	api.AnsweredBy[P]
}

// fanOut divides a request Q among coordinators. The request has a list of items I, each about a group or a transactional id, and
// its response P has a result R for each.
type fanOut[T any, Q requestPointer[T, P], P kmsg.Response, I, R any] struct {
	kind    metadata.ShardKind
	id      func(I) string
	items   func(Q) *[]I
	results func(P) *[]R
}

func newFanOut[T any, Q requestPointer[T, P], P kmsg.Response, I, R any](
	kind metadata.ShardKind, id func(I) string, items func(Q) *[]I, results func(P) *[]R,
) fanOut[T, Q, P, I, R] {
	return fanOut[T, Q, P, I, R]{kind: kind, id: id, items: items, results: results}
}

// itself is the id of an item that is nothing but an id.
func itself(id string) string { return id }

// perItem sends each shard its part concurrently, and answers each item in its position.
func (f fanOut[T, Q, P, I, R]) perItem(ctx context.Context, h *Handlers, r *Request, req Q) P {
	items := *f.items(req)
	ids := make([]string, len(items))
	for i, item := range items {
		ids[i] = f.id(item)
	}
	results := make([]R, len(items))
	answered := make([]bool, len(items))
	parts := h.splitByShard(ctx, r, f.kind, ids)
	began := h.Now()
	// Each item is in one part, so the workers write to different elements.
	workers.Each(len(parts), maxFanOut, func(i int) {
		p := &parts[i]
		var got []R
		got, p.err = f.ask(ctx, h, r, req, p)
		if p.err != nil || len(got) != len(p.items) {
			return
		}
		for k, item := range p.items {
			results[item] = got[k]
			answered[item] = true
		}
	})
	r.Waited += h.Now().Sub(began)
	for i, code := range itemCodes(len(items), parts) {
		if !answered[i] {
			results[i] = api.ErrorResult[R](items[i], code.Err())
		}
	}
	resp := req.ResponseKind().(P)
	*f.results(resp) = results
	return resp
}

// ask sends a shard a copy of the request that has only the shard's items.
func (f fanOut[T, Q, P, I, R]) ask(ctx context.Context, h *Handlers, r *Request, req Q, p *shardPart) ([]R, error) {
	all := *f.items(req)
	own := make([]I, len(p.items))
	for k, item := range p.items {
		own[k] = all[item]
	}
	part := Q(new(*req))
	*f.items(part) = own
	reply, err := h.askShardOf(ctx, r, f.kind, p.shard, part.AppendTo(nil))
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind().(P)
	if err := resp.ReadFrom(reply); err != nil {
		return nil, err
	}
	return *f.results(resp), nil
}

// perID is perItem, but asks only once about an id that is named twice.
func (f fanOut[T, Q, P, I, R]) perID(ctx context.Context, h *Handlers, r *Request, req Q) P {
	named := *f.items(req)
	var distinct []I
	places := map[string]int{}
	for _, item := range named {
		id := f.id(item)
		if _, seen := places[id]; !seen {
			places[id] = len(distinct)
			distinct = append(distinct, item)
		}
	}
	*f.items(req) = distinct
	resp := f.perItem(ctx, h, r, req)
	answers := *f.results(resp)
	results := make([]R, len(named))
	for i, item := range named {
		results[i] = answers[places[f.id(item)]]
	}
	*f.results(resp) = results
	return resp
}
