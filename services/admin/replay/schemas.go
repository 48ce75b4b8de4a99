package replay

import (
	"context"
	"fmt"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/schema"
)

// CheckSchemaIDs refuses to copy records to a topic in whose registry their ids mean other schemas.
func CheckSchemaIDs(ctx context.Context, ids *browse.SchemaIDs, from, to browse.Place) (o kafkaadmin.Objection) {
	colliding, err := ids.Collisions(ctx, from, to)
	if err != nil {
		o.Warning = fmt.Errorf("not all schema ids were compared with the target's registry: %w", err)
	}
	registry := "the source's registry"
	if from.Registry.IsShared(from.Topic) {
		registry = "their registry's URL followed by " + schema.SharedPath + from.Topic
	}
	if len(colliding) > 0 {
		const text = "the records have %s in the registry of topic %s, so they would be decoded wrongly there: give its consumers %s"
		o.Refusal = fmt.Errorf(text, report.OtherSchemas(colliding), to.Topic, registry)
	}
	return o
}
