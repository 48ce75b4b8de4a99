package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/api"
)

// request is a pointer to a request of kmsg.
type request[Q any] interface {
	*Q
	kmsg.Request
}

// on builds a Handle of a method that takes a decoded request: it decodes, and encodes the response in the request's version. A
// nil response sends nothing.
func on[Q any, PQ request[Q]](f func(*Handlers, context.Context, *Request, PQ) (kmsg.Response, error)) func(*Handlers, context.Context, *Request) (*wire.Message, error) {
	return func(h *Handlers, ctx context.Context, r *Request) (*wire.Message, error) {
		q := PQ(new(Q))
		q.SetVersion(r.Version)
		if err := api.Parse(q, r.Body); err != nil {
			return nil, wire.ErrMalformed
		}
		resp, err := f(h, ctx, r, q)
		if err != nil || resp == nil {
			return nil, err
		}
		return h.encode(r, resp), nil
	}
}

// encode builds the response frame, which stays without a body if there is no memory for it.
func (h *Handlers) encode(r *Request, resp kmsg.Response) *wire.Message {
	resp.SetVersion(r.Version)
	m, size := h.NewMessage(r), api.SizeOf(resp, r.Memory.LimitBytes()).EncodedBytes
	if r.Memory.Reach(r.Ctx, r.BuiltBytes+size) == nil {
		m.B = resp.AppendTo(slices.Grow(m.B, int(size)))
	}
	return m
}
