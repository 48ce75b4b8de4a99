package inbound

import (
	"context"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/crosszone"
)

// Topics returns the image in which a request looks up its topics. Only an API that reads or describes finds shared topics there.
// That alone keeps a reader from trimming one by its name, or from having the controller delete one by its id.
func (r *Request) Topics(img metadata.Reader) metadata.Reader {
	if r.Conn.Tenant == "" {
		return img
	}
	if op := api.Lookup(r.Key).Needs.Topic; op != acl.Read && op != acl.Describe {
		return img
	}
	return metadata.ReadBy(img, r.Conn.Tenant)
}

// AsReader returns the context for a fetch, whose traffic must not be billed to a topic's owner if the client is another tenant, or none.
func (g *Gateway) AsReader(ctx context.Context, r *Request) context.Context {
	image := g.Image()
	if len(image.Tenants().All()) == 0 || r.Conn.Tenant != "" && image.SharedWith(r.Conn.Tenant) == nil {
		return ctx
	}
	return crosszone.WithReader(ctx, r.Conn.Tenant)
}

// IsWithheld reports whether a topic is shared with a client's tenant, which is fenced. Its owner goes on writing, and the client
// would read what it can no longer commit, and read that again in the cluster that takes over.
func (r *Request) IsWithheld(img metadata.Reader, id uuid.UUID) bool {
	return img.Mirrors().Tenant(r.Conn.Tenant).Is(mirror.Fenced) && img.SharedWith(r.Conn.Tenant).Topic(id) != nil
}

// ShareEndedSince reports whether a topic was shared with a client's tenant in an image, and no longer is.
func (g *Gateway) ShareEndedSince(img metadata.Reader, r *Request, id uuid.UUID) bool {
	return img.SharedWith(r.Conn.Tenant).Topic(id) != nil && g.Image().SharedWith(r.Conn.Tenant).Topic(id) == nil
}
