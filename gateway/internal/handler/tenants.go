package handler

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/namespace"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/lib/metadata"
)

// The connections of tenants have a second table of APIs: the same handlers, ACL checks included, with a translation around them.

var errTenantDeleted = errors.New("the client's tenant was deleted")

// APIFor finds the row of an API key for a connection; nil when it is not served.
func (h *Handlers) APIFor(c *Conn, key int16) *API {
	if c.Tenant == "" {
		return h.byKey[key]
	}
	return h.tenantAPIs()[key]
}

func (h *Handlers) newTenantAPIs() map[int16]*API {
	schema, err := namespace.NewSchema()
	if err != nil {
		h.Logger.Error("some APIs are refused to tenants", "error", err)
	}
	table := make(map[int16]*API, len(h.apis))
	for key, inner := range h.byKey {
		switch kmsg.Key(key) {
		case kmsg.Produce, kmsg.Fetch, kmsg.ApiVersions:
			table[key] = inner // These decode by themselves, and translate as they do.
		default:
			outer, t := *inner, translated{schema, inner}
			outer.Start = nil
			outer.Handle = func(h *Handlers, ctx context.Context, r *Request) (*wire.Message, error) {
				return t.handle(ctx, h, r)
			}
			if inner.Several != nil {
				outer.Several = func(h *Handlers, ctx context.Context, rs []*Request) ([]*wire.Message, error) {
					return t.several(ctx, h, rs)
				}
			}
			table[key] = &outer
		}
	}
	return table
}

// translated is an API as tenants use it.
type translated struct {
	schema *namespace.Schema
	inner  *API
}

func (t translated) handle(ctx context.Context, h *Handlers, r *Request) (*wire.Message, error) {
	x, body, err := t.request(h, r)
	if errors.Is(err, wire.ErrMalformed) || errors.Is(err, errTenantDeleted) {
		return nil, err
	}
	if err != nil {
		q, _ := api.Decode(r.Key, r.Version, r.Body) // It has been decoded before.
		return h.encode(r, api.ErrorResponse(q, err)), nil
	}
	r.Body = body
	m, err := t.inner.Handle(h, ctx, r)
	if err != nil || m == nil {
		return m, err
	}
	if err := t.response(x, r, m); err != nil {
		m.Release()
		return nil, err
	}
	return m, nil
}

// several keeps pipelined requests in one batch, unless one of them is refused.
func (t translated) several(ctx context.Context, h *Handlers, rs []*Request) (messages []*wire.Message, err error) {
	xs, bodies := make([]*namespace.Exchange, len(rs)), make([][]byte, len(rs))
	for i, r := range rs {
		if xs[i], bodies[i], err = t.request(h, r); err != nil {
			return t.oneByOne(ctx, h, rs)
		}
	}
	for i, r := range rs {
		r.Body = bodies[i]
	}
	messages, err = t.inner.Several(h, ctx, rs)
	for i, m := range messages {
		if failed := t.response(xs[i], rs[i], m); failed != nil {
			for _, m := range messages[i:] {
				m.Release()
			}
			return messages[:i], cmp.Or(err, failed)
		}
	}
	return messages, err
}

func (t translated) oneByOne(ctx context.Context, h *Handlers, rs []*Request) (messages []*wire.Message, _ error) {
	for _, r := range rs {
		m, err := t.handle(ctx, h, r)
		if err != nil {
			return messages, err
		}
		messages = append(messages, m)
	}
	return messages, nil
}

// request returns the body of a request with stored names.
func (t translated) request(h *Handlers, r *Request) (*namespace.Exchange, []byte, error) {
	image := h.Image()
	owner := image.Tenants().Get(r.Conn.Tenant)
	if owner == nil {
		return nil, nil, errTenantDeleted
	}
	q, err := api.Decode(r.Key, r.Version, r.Body)
	if err != nil {
		return nil, nil, wire.ErrMalformed
	}
	x, err := t.schema.Request(owner, image, q)
	if err != nil {
		return nil, nil, err
	}
	return x, q.AppendTo(nil), nil
}

// response translates a message in place.
func (t translated) response(x *namespace.Exchange, r *Request, m *wire.Message) error {
	const throttleBytes = 4
	at := 8 // the size and the correlation id
	if t.inner.FlexibleResponseHeader(r.Version) {
		at++
	}
	if kmsg.Key(r.Key) == kmsg.ShareFetch && binary.BigEndian.Uint16(m.B[at+throttleBytes:]) == 0 {
		return nil // Without a top-level error it has no names, and its records are not in m.B.
	}
	body, err := x.Response(r.Key, r.Version, m.B[at:])
	m.B = append(m.B[:at], body...)
	return err
}

// sees reports whether a topic, which may be nil, exists for the client.
func (c *Conn) sees(t *metadata.Topic) bool { return t != nil && c.Tenant.Owns(t.Name) }

// inCluster reports whether the client is in the cluster that it expects. Before the login its tenant is not known yet.
func (c *Conn) inCluster(img metadata.Reader, id string) bool {
	if t := img.Tenants().WithClusterID(id); t != nil {
		return c.Tenant == "" || c.Tenant == t.Prefix
	}
	return c.Tenant == "" && id == img.ClusterID()
}
