package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/api"
)

// decoding builds a Handle of a method that takes a decoded request. Q is kmsg.Request for one that serves several APIs.
func decoding[Q kmsg.Request](f func(*Handlers, context.Context, *Request, Q) (*wire.Message, error)) handleFunc {
	return func(h *Handlers, ctx context.Context, r *Request) (*wire.Message, error) {
		q, err := api.Decode(r.Key, r.Version, r.Body)
		if err != nil {
			return nil, wire.ErrMalformed
		}
		return f(h, ctx, r, q.(Q))
	}
}

// on is decoding for a method whose response is to be encoded in the request's version. A nil response sends nothing.
func on[Q kmsg.Request](f func(*Handlers, context.Context, *Request, Q) (kmsg.Response, error)) handleFunc {
	return decoding(func(h *Handlers, ctx context.Context, r *Request, q Q) (*wire.Message, error) {
		resp, err := f(h, ctx, r, q)
		if err != nil || resp == nil {
			return nil, err
		}
		return h.encode(r, resp), nil
	})
}

// passOn builds the response frame around another service's body.
func (h *Handlers) passOn(r *Request, body []byte) *wire.Message {
	m := h.NewMessage(r)
	m.B = append(m.B, body...)
	return m
}

// encode builds the response frame, which stays without a body if there is no memory for it.
func (h *Handlers) encode(r *Request, resp kmsg.Response) *wire.Message {
	resp.SetVersion(r.Version)
	m := h.NewMessage(r)
	size := api.SizeOf(resp, r.Memory.LimitBytes()).EncodedBytes
	if r.Memory.Reach(r.Ctx, r.BuiltBytes+size) == nil {
		m.B = api.AppendResponse(slices.Grow(m.B, int(size)), resp)
	}
	return m
}
