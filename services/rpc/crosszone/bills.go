package crosszone

import (
	"context"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// isOperators reports whether bytes of a tenant's topic stay out of its bill. Those are the reads of clients outside all tenants, such
// as a standby's link, and in the standby what brings the records to their replicas.
func (m *Meter) isOperators(ctx context.Context, purpose report.ZonePurpose, topicID uuid.UUID) bool {
	if reader, known := ctx.Value(readerKey{}).(tenant.Prefix); known {
		return reader == ""
	}
	state := m.config.Image().Mirrors().Topic(topicID)
	return state.IsMirror() && state.WithTenant && (m.config.Self.Kind == metadata.Mirroring || purpose == report.ZoneReplication)
}
