package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/access/authorizer"
	"chancery.example/chancery.git/services/kafka/api"
)

// authorizer is nil while authorization is off.
func (h *Handlers) authorizer() *authorizer.Authorizer { return h.Authorizer.In(h.Image()) }

// authorizerFor is nil if nothing in a request can be denied.
func (h *Handlers) authorizerFor(r *Request) *authorizer.Authorizer {
	z := h.authorizer()
	if z == nil && r.Conn.Tenant != "" && h.Image().SharedWith(r.Conn.Tenant) != nil && api.Lookup(r.Key).Needs.Topic != 0 {
		return authorizer.WithoutACLs(h.Audit)
	}
	return z
}

// authorize checks a request against the ACLs. It leaves only what is allowed in the body, and has the denied items added to the
// response. If nothing is allowed, it returns the response.
func (h *Handlers) authorize(z *authorizer.Authorizer, r *Request) (refusal *wire.Message, err error) {
	client := authorizer.Client{Client: r.Sender(), Groups: r.Conn.Groups, On: api.Broker}
	r.Access = z.Begin(h.Image(), api.Lookup(r.Key), client)
	// ApiVersions answers versions that cannot be decoded.
	if key := kmsg.Key(r.Key); authorizer.Inline(key) || key == kmsg.ApiVersions {
		return nil, nil
	}
	q, err := api.Decode(r.Key, r.Version, r.Body)
	if err != nil {
		return nil, wire.ErrMalformed
	}
	v := r.Access.Check(q)
	if v.Response != nil {
		return h.encode(r, v.Response), nil
	}
	if v.Narrowed {
		r.Body = q.AppendTo(nil)
	}
	if v.Amends() {
		r.Edits = append(r.Edits, func(m *wire.Message) error { return editBody(r, m, v.Amend) })
	}
	return nil, nil
}
