package handler

import (
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/access/naming"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// resolveNames replaces names such as @acme/shop with those that the client could have written in their place. If one cannot be
// resolved, it leaves the request alone, and returns the reason, which only an authorized client may get.
func (h *Handlers) resolveNames(r *Request) (unresolved, _ error) {
	if !naming.Concerns(r.Key, r.Body) {
		return nil, nil
	}
	scope := naming.NewScope(h.Image(), r.Conn.Tenant, len(configdef.TenantListenerNames.Of(h.Node)) > 0)
	x, err := scope.Resolve(r.Key, r.Version, r.Body)
	if err != nil {
		return nil, wire.ErrMalformed
	}
	r.Body = x.Body
	if x.Restores() {
		r.Edits = append(r.Edits, func(m *wire.Message) error { return editBody(r, m, x.Restore) })
	}
	return x.Refusal, nil
}
