package kafkaadmin

import (
	"context"
	"errors"
	"fmt"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// CheckLinkSchemas refuses a link whose new mirrors have schema ids that mean other schemas here.
func (a *Admin) CheckLinkSchemas(ctx context.Context, link mirror.Link) Objection {
	return a.checkSchemas(ctx, report.CollisionsQuery{ProposedLink: &link})
}

// CheckRestoreSchemas refuses to restore a topic under a registry in which its schema ids mean other schemas. If they cannot be compared,
// as for a deleted tenant, it is enough that the topic's former registry had schemas.
func (a *Admin) CheckRestoreSchemas(ctx context.Context, old, name string) Objection {
	if tenant.PrefixOf(old) == tenant.PrefixOf(name) {
		return Objection{}
	}
	o := a.checkSchemas(ctx, report.CollisionsQuery{Topics: []string{old}, Restore: &report.ProposedRestore{Topic: name}})
	if o.Refusal != nil || o.Warning == nil {
		return o
	}
	registries, err := a.Restorable(ctx, tenant.PrefixOf(old).Add(configdef.SchemaTopic))
	if err == nil && len(registries) == 0 {
		return o
	}
	const text = "%w, so its records could be decoded wrongly: restore its %s and then the topic into a new tenant, or accept the risk with --%s"
	return Objection{Refusal: fmt.Errorf(text, o.Warning, configdef.SchemaTopic, tenant.AcceptCollisionsKey)}
}

func (a *Admin) checkSchemas(ctx context.Context, q report.CollisionsQuery) Objection {
	gateway, err := a.oneGateway(ctx) // A link with credentials may need the loopback connection.
	if err != nil {
		return Objection{Refusal: err}
	}
	found, err := report.SchemaCollisions.Get(ctx, gateway, q)
	if err != nil {
		return Objection{Warning: fmt.Errorf("schema ids were not compared: %w", err)}
	}
	return Objection{
		Refusal: errors.Join(lists.Map(found.Rows, func(c report.SchemaCollision) error { return errors.New(c.Refusal()) })...),
		Warning: errors.Join(lists.Map(found.Missing, errors.New)...),
	}
}
