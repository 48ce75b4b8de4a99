package handler

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Serve runs a batch: requests of one connection, API, version and client id. Only a Batched API gets more than one.
// Each request is passed to done exactly once; for Produce that may be after Serve has returned. Serve overwrites the slice.
func (h *Handlers) Serve(ctx context.Context, state *ConnState, rs []*Request, done inbound.Done) {
	a := h.byKey[rs[0].Key]
	passed := rs[:0]
	// Without memory for their work, all are refused: answer finds the reason in the request.
	memoryErr := admit(ctx, a, rs)
	for i, r := range rs {
		r.Ctx = ctx
		if memoryErr != nil {
			h.answer(r, nil, nil)
			done(rs[i : i+1])
			continue
		}
		refusal, err := h.screen(a, r)
		if err != nil {
			inbound.FailAll(rs[i:], err, done)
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
		a.HandleBatch(h, ctx, state, passed, done)
	default:
		m, err := a.Handle(h, ctx, passed[0])
		h.answer(passed[0], m, err)
		done(passed)
	}
}

func (h *Handlers) produce(ctx context.Context, state *ConnState, rs []*Request, done inbound.Done) {
	h.Produce.Start(ctx, &state.Produces, rs, done)
}

func (h *Handlers) fetch(ctx context.Context, state *ConnState, rs []*Request, done inbound.Done) {
	m, err := h.Fetch.Serve(ctx, &state.fetches, rs[0])
	h.answer(rs[0], m, err)
	done(rs)
}

// screen prepares a request for its handler, or returns the response that refuses it. It turns the request's names into those that the
// cluster stores, such as with a tenant's prefix, and then checks the tenant's state and the ACLs. The order of the checks is Kafka's.
func (h *Handlers) screen(a *API, r *Request) (refusal *wire.Message, err error) {
	if err := upgrade(r); err != nil {
		return nil, err
	}
	r.AdmittedBody = r.Body
	unresolved, err := h.resolveNames(r)
	if err != nil {
		return nil, err
	}
	if r.Conn.Tenant != "" {
		refusal, err = h.translate(a, r)
	}
	h.beginAudit(r)
	if refusal != nil || err != nil {
		return refusal, err
	}
	if reason := cmp.Or(h.checkSuspension(r, kmsg.Key(r.Key)), h.checkServedHere(r, kmsg.Key(r.Key))); reason != nil {
		return h.refuseWhole(r, reason)
	}
	if a.managesTokens && !r.Conn.TokenRequests {
		return on((*Handlers).refuseTokenRequest)(h, r.Ctx, r)
	}
	if z := h.authorizerFor(r); z != nil {
		refusal, err = h.authorize(z, r)
	}
	if refusal == nil && err == nil && unresolved != nil {
		return h.refuseWhole(r, unresolved)
	}
	return refusal, err
}

// beginAudit has a change logged when it is answered: with the items that ACLs deny, and before a tenant's names are put back.
func (h *Handlers) beginAudit(r *Request) {
	r.Audit = h.Audit.Begin(r.Sender(), h.Image(), audit.Request{Key: r.Key, Version: r.Version, Body: r.Body, Commits: &r.Conn.Commits})
	if r.Audit != nil {
		r.Edits = append(r.Edits, func(m *wire.Message) error {
			r.Audit.End(m.B[r.ResponseBodyAt():])
			return nil
		})
	}
}

// auditRefusal logs an error that denies access, unless an ACL has decided so and the authorizer has logged it.
func (h *Handlers) auditRefusal(r *Request, err error) {
	code := errcode.Of(err)
	denied := code == errcode.ClusterAuthorizationFailed || code == errcode.TopicAuthorizationFailed || code == errcode.GroupAuthorizationFailed
	if denied && !r.Access.HasDenied() {
		h.Audit.Denial(r.Sender().InTenant(h.Image()), h.API(r.Key).Name, errcode.Text(err))
	}
}

// answer stores the outcome of a request, after the edits that screen has asked for; or the refusal, if memory ran out.
func (h *Handlers) answer(r *Request, m *wire.Message, err error) {
	for i := len(r.Edits) - 1; i >= 0 && m != nil && r.Memory.Err() == nil; i-- {
		err = r.Edits[i](m)
		if err != nil {
			m.Release()
			m = nil
		}
	}
	r.Audit.End(nil) // Without a response, nobody knows whether the change was made.
	if reason := r.Memory.Err(); reason != nil {
		if m != nil {
			m.Release()
		}
		m, err = h.refuse(r, reason)
	}
	r.Response = m
	r.Err = err
}
