package handler

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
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
	names := make([]string, len(req.Groups))
	for i := range req.Groups {
		names[i] = req.Groups[i].Group
	}
	parts := h.splitByShard(ctx, r, metadata.GroupShard, names)
	answers := make([]*kmsg.OffsetFetchResponseGroup, len(names))
	h.askShards(ctx, r, parts, func(groups []int) []byte {
		if len(parts) == 1 {
			return r.Body
		}
		part := *req
		part.Groups = make([]kmsg.OffsetFetchRequestGroup, len(groups))
		for k, i := range groups {
			part.Groups[k] = req.Groups[i]
		}
		return part.AppendTo(nil)
	}, func(p *shardPart, reply []byte) error {
		resp := kmsg.NewPtrOffsetFetchResponse()
		resp.SetVersion(r.Version)
		if err := resp.ReadFrom(reply); err != nil || len(resp.Groups) != len(p.items) {
			return fmt.Errorf("answer to OffsetFetch with %d groups, not %d: %w", len(resp.Groups), len(p.items), err)
		}
		for k, i := range p.items {
			answers[i] = &resp.Groups[k]
		}
		return nil
	})
	resp := kmsg.NewPtrOffsetFetchResponse()
	codes := itemCodes(len(names), parts)
	for i, name := range names {
		if answers[i] != nil {
			resp.Groups = append(resp.Groups, *answers[i])
			continue
		}
		out := kmsg.NewOffsetFetchResponseGroup()
		out.Group, out.ErrorCode = name, int16(codes[i])
		resp.Groups = append(resp.Groups, out)
	}
	return resp, nil
}
