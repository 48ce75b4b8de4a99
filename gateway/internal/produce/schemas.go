package produce

import (
	"context"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Schemas is the schema registry; *registry.Registry is one.
type Schemas interface {
	On() bool
	Validate(ctx context.Context, image metadata.Reader, topic string, run []byte, account *memory.Account) ([]storage.RecordError, error)
}

// validate may wait for a schema. The connection's next requests are admitted after this one, so none overtakes it.
func (p *produce) validate(img metadata.Reader, part *producePart) ([]storage.RecordError, error) {
	if p.h.Schemas == nil || part.knownPartition == nil {
		return nil, nil
	}
	return p.h.Schemas.Validate(p.ctx, img, part.knownTopic.Name, p.r.Body[part.at:part.at+part.size], p.r.Conn.Memory)
}

// bypassesRegistry reports whether the client would change schemas with no more than WRITE, which it may have on all topics.
func (p *produce) bypassesRegistry(topic string) bool {
	return p.r.Access != nil && tenant.PrefixOf(topic).Cut(topic) == configdef.SchemaTopic && p.h.Schemas != nil && p.h.Schemas.On() &&
		p.r.Access.Denies(acl.Alter, acl.Topic, topic)
}
