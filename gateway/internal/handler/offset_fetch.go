package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// OffsetFetch (9): the committed offsets of groups.
//
// Up to version 7 a request is about one group and travels unchanged. From version 8 on it is about several, each of which has
// its own coordinator: the request is taken apart and the responses are put together in its order. Version 10 names topics by
// id.

func (h *Handlers) offsetFetch(ctx context.Context, r *Request, q *kmsg.OffsetFetchRequest) (*wire.Message, error) {
	if r.Version < 8 {
		return h.toShard(ctx, r, metadata.GroupShard, q.Group, q), nil
	}
	type result = kmsg.OffsetFetchResponseGroup
	type item = kmsg.OffsetFetchRequestGroup
	f := newFanOut(metadata.GroupShard,
		func(i item) string { return i.Group },
		func(q *kmsg.OffsetFetchRequest) *[]item { return &q.Groups },
		func(p *kmsg.OffsetFetchResponse) *[]result { return &p.Groups })
	return h.encode(r, f.perItem(ctx, h, r, q)), nil
}
