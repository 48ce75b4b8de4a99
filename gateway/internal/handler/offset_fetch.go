package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/lib/metadata"
)

// OffsetFetch (9): the committed offsets of groups.
//
// Up to version 7 a request is about one group and travels unchanged. From version 8 on it is about several, each of which has
// its own coordinator: the request is taken apart and the responses are put together in its order. Version 10 names topics by
// id.

func (h *Handlers) offsetFetch(ctx context.Context, r *Request) (*wire.Message, error) {
	if r.Version < 8 {
		return toGroup(offsetFetchGroup)(h, ctx, r)
	}
	return on((*Handlers).offsetFetchSeveral)(h, ctx, r)
}

func offsetFetchGroup(q *kmsg.OffsetFetchRequest) string { return q.Group }

func (h *Handlers) offsetFetchSeveral(ctx context.Context, r *Request, req *kmsg.OffsetFetchRequest) (kmsg.Response, error) {
	return perItem(ctx, h, r, metadata.GroupShard, req,
		func(q *kmsg.OffsetFetchRequest) *[]kmsg.OffsetFetchRequestGroup { return &q.Groups },
		func(g *kmsg.OffsetFetchRequestGroup) string { return g.Group },
		func(s *kmsg.OffsetFetchResponse) *[]kmsg.OffsetFetchResponseGroup { return &s.Groups },
		func(g *kmsg.OffsetFetchRequestGroup, code errcode.Code) kmsg.OffsetFetchResponseGroup {
			return kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: int16(code)}
		})
}
