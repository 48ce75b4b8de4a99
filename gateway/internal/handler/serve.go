package handler

import (
	"context"

	"chancery.example/chancery.git/gateway/internal/wire"
)

// Done takes requests that have their Response or Err. It may be called from any goroutine, and does not keep the slice.
type Done func(answered []*Request)

// Serve runs a batch: requests of one connection, API, version and client id. Only an API with HandleBatch gets more than one.
// Each request is passed to done exactly once; for Produce that may be after Serve has returned. Serve overwrites the slice.
func (h *Handlers) Serve(ctx context.Context, rs []*Request, done Done) {
	a, passed := h.byKey[rs[0].Key], rs[:0]
	refused := admit(ctx, a, rs)
	for i, r := range rs {
		if r.ctx = ctx; refused != nil {
			h.answer(r, nil, nil)
			done(rs[i : i+1])
			continue
		}
		refusal, err := h.screen(a, r)
		if err != nil {
			failAll(rs[i:], err, done)
			break
		}
		if refusal != nil {
			h.answer(r, refusal, nil)
			done(rs[i : i+1])
		} else {
			passed = append(passed, r)
		}
	}
	switch {
	case len(passed) == 0:
	case a.HandleBatch != nil:
		a.HandleBatch(h, ctx, passed, done)
	default:
		m, err := a.Handle(h, ctx, passed[0])
		h.answer(passed[0], m, err)
		done(passed)
	}
}

// screen prepares a request for its handler, or returns the response that refuses it. The order is Kafka's, on stored names.
func (h *Handlers) screen(a *API, r *Request) (refusal *wire.Message, err error) {
	if err := r.upgrade(); err != nil {
		return nil, err
	}
	r.admittedBody = r.Body
	if r.Conn.Tenant != "" {
		if refusal, err = h.translate(a, r); refusal != nil || err != nil {
			return refusal, err
		}
	}
	if a.managesTokens && !r.Conn.TokenRequests {
		return h.refuseTokenRequest(r)
	}
	if h.Authorizer != nil {
		return h.authorize(r)
	}
	return nil, nil
}

// answer stores the outcome of a request, after the edits that screen has asked for; or the refusal, if memory ran out.
func (h *Handlers) answer(r *Request, m *wire.Message, err error) {
	for i := len(r.edits) - 1; i >= 0 && m != nil && r.Memory.Err() == nil; i-- {
		if err = r.edits[i](m); err != nil {
			m.Release()
			m = nil
		}
	}
	if reason := r.Memory.Err(); reason != nil {
		if m != nil {
			m.Release()
		}
		m, err = h.refuse(r, reason)
	}
	r.Response, r.Err = m, err
}

// failAll fails a request and those behind it. The error closes the connection, so they could never be acknowledged.
func failAll(rs []*Request, err error, done Done) {
	for _, r := range rs {
		r.Err = err
	}
	done(rs)
}
