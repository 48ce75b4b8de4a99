package kafkaadmin

import (
	"context"
	"errors"
	"fmt"

	"chancery.example/chancery.git/services/admin/lists"
	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// CheckLinkSchemas refuses a link whose new mirrors have schema ids that mean other schemas here.
func (a *Admin) CheckLinkSchemas(ctx context.Context, link mirror.Link) Objection {
	return a.checkSchemas(ctx, report.Query{ProposedLink: &link})
}

// CheckRestoreSchemas refuses to restore a topic under a registry in which its schema ids mean other schemas.
func (a *Admin) CheckRestoreSchemas(ctx context.Context, old, name string) Objection {
	if tenant.PrefixOf(old) == tenant.PrefixOf(name) {
		return Objection{}
	}
	return a.checkSchemas(ctx, report.Query{Topics: []string{old}, Restore: &report.ProposedRestore{Topic: name}})
}

func (a *Admin) checkSchemas(ctx context.Context, q report.Query) Objection {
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
