package reportrpc

import (
	"context"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// SchemaRegistries compares the registries of the tenants and the operator. Topics have their stored names.
type SchemaRegistries interface {
	// Collisions returns those ids of the topic origin that mean other schemas in the reader's registry. The holder has its records.
	Collisions(ctx context.Context, origin, holder string, reader tenant.Prefix) ([]int32, error)
	// Contradicts is Collisions for a topic of another cluster, with the schema.Meaning of each id.
	Contradicts(ctx context.Context, reader tenant.Prefix, meanings map[int32]string) ([]int32, error)
}
