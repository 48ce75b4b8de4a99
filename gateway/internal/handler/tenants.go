package handler

import (
	"encoding/binary"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/namespace"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
)

var errTenantDeleted = errors.New("the client's tenant was deleted")

// loadSchema reads which fields of each API hold names.
func (h *Handlers) loadSchema() *namespace.Schema {
	schema, err := namespace.NewSchema()
	if err != nil {
		h.Logger.Error("some APIs are refused to tenants", "error", err)
	}
	return schema
}

// translate puts stored names into a tenant's request, and has the tenant's names put back into the response. If the request
// cannot be translated, it returns the response.
func (h *Handlers) translate(a *API, r *Request) (refusal *wire.Message, err error) {
	key := kmsg.Key(a.Key)
	if key == kmsg.Produce || key == kmsg.Fetch || key == kmsg.ApiVersions {
		return nil, nil // These decode by themselves, and translate as they do.
	}
	image := h.Image()
	owner := image.Tenants().Get(r.Conn.Tenant)
	if owner == nil {
		return nil, errTenantDeleted
	}
	q, err := api.Decode(r.Key, r.Version, r.Body)
	if err != nil {
		return nil, wire.ErrMalformed
	}
	x, err := h.schema().Request(owner, r.Topics(image), q)
	if err != nil {
		h.auditRefusal(r, err)
		q, _ = api.Decode(r.Key, r.Version, r.Body) // The first copy is half translated.
		return h.encode(r, api.ErrorResponse(q, err)), nil
	}
	r.Body = q.AppendTo(nil)
	r.Edits = append(r.Edits, func(m *wire.Message) error {
		const throttleBytes = 4
		at := r.ResponseBodyAt()
		if key == kmsg.ShareFetch && binary.BigEndian.Uint16(m.B[at+throttleBytes:]) == 0 {
			return nil // Without a top-level error it has no names, and its records are not in m.B.
		}
		return editBody(r, m, x.Response)
	})
	return nil, nil
}

// inCluster reports whether the client is in the cluster that it expects. Before the login its tenant is not known yet.
func inCluster(c *inbound.Conn, img metadata.Reader, id string) bool {
	if t := img.Tenants().WithClusterID(id); t != nil {
		return c.Tenant == "" || c.Tenant == t.Prefix
	}
	return c.Tenant == "" && id == img.ClusterID()
}
