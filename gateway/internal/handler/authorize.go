package handler

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/lib/authorizer"
)

// authorized wraps the handlers of an API in ACL checks. Without an authorizer the handlers are not wrapped at all.
func authorized(inner API) API {
	outer := inner
	inline := authorizer.Inline(kmsg.Key(inner.Key))
	if inline && inner.Start != nil {
		outer.Start = func(h *Handlers, ctx context.Context, rs []*Request, done func(int, []Answer)) {
			for _, r := range rs {
				h.beginAccess(r)
			}
			inner.Start(h, ctx, rs, done)
		}
		return outer
	}
	outer.Start = nil
	outer.Handle = func(h *Handlers, ctx context.Context, r *Request) (*wire.Message, error) {
		// ApiVersions answers versions that cannot be decoded.
		if inline || kmsg.Key(r.Key) == kmsg.ApiVersions {
			h.beginAccess(r)
			return inner.Handle(h, ctx, r)
		}
		v, err := h.checkAccess(r)
		if err != nil {
			return nil, err
		}
		if v.Response != nil {
			return h.encode(r, v.Response), nil
		}
		m, err := inner.Handle(h, ctx, r)
		if err != nil || m == nil {
			return m, err
		}
		return h.amend(r, v, m)
	}
	if inner.Several != nil {
		outer.Several = func(h *Handlers, ctx context.Context, rs []*Request) ([]*wire.Message, error) {
			return h.authorizeSeveral(ctx, &inner, rs)
		}
	}
	return outer
}

func (h *Handlers) beginAccess(r *Request) {
	r.Access = h.Authorizer.Begin(h.Image(), api.Lookup(r.Key), authorizer.Client{
		Principal: r.Conn.Principal, Host: r.Conn.Host, ID: r.clientID(), Listener: r.Conn.Listener, On: api.Broker,
	})
}

// checkAccess authorizes a request and leaves in its body only what is allowed.
func (h *Handlers) checkAccess(r *Request) (authorizer.Verdict, error) {
	q, err := api.Decode(r.Key, r.Version, r.Body)
	if err != nil {
		return authorizer.Verdict{}, wire.ErrMalformed
	}
	h.beginAccess(r)
	v := r.Access.Check(q)
	if v.Narrowed {
		r.Body = q.AppendTo(nil)
	}
	return v, nil
}

// amend applies a verdict to a handler's response, which it takes over.
func (h *Handlers) amend(r *Request, v authorizer.Verdict, m *wire.Message) (*wire.Message, error) {
	if !v.Amends() {
		return m, nil
	}
	defer m.Release()
	out := h.newMessage(r)
	body, err := v.Amend(r.Key, r.Version, m.B[len(out.B):]) // both start with the same header
	if err != nil {
		out.Release()
		return nil, err
	}
	out.B = append(out.B, body...)
	return out, nil
}

// authorizeSeveral keeps the allowed ones among pipelined requests in one batch.
func (h *Handlers) authorizeSeveral(ctx context.Context, inner *API, rs []*Request) ([]*wire.Message, error) {
	var verdicts []authorizer.Verdict
	var allowed []*Request
	var malformed, failed error
	for _, r := range rs {
		var v authorizer.Verdict
		if v, malformed = h.checkAccess(r); malformed != nil {
			break
		}
		verdicts = append(verdicts, v)
		if v.Response == nil {
			allowed = append(allowed, r)
		}
	}
	var handled, out []*wire.Message
	if len(allowed) > 0 {
		handled, failed = inner.Several(h, ctx, allowed)
	}
	for i, v := range verdicts {
		if v.Response != nil {
			out = append(out, h.encode(rs[i], v.Response))
			continue
		}
		if len(handled) == 0 {
			break
		}
		m, err := h.amend(rs[i], v, handled[0])
		if handled = handled[1:]; err != nil {
			failed = err
			break
		}
		out = append(out, m)
	}
	for _, m := range handled {
		m.Release()
	}
	return out, cmp.Or(failed, malformed)
}
