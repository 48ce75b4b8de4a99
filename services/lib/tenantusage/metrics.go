package tenantusage

import "chancery.example/chancery.git/services/lib/telemetry"

// Collect reports the metrics.
func (m *Meter) Collect(to *telemetry.Scrape) {
	for _, current := range m.config.Image().Tenants().All() {
		t := m.Of(current.Prefix)
		t.mu.Lock()
		own, refusals := t.own, t.refusals
		t.mu.Unlock()
		for l := range levels {
			to.Gauge("chancery_tenant_usage", "This process's part of what a tenant's limit counts.", own[l], "tenant", current.Name, "limit", l.Key())
			if limit := l.Limit(current); limit > 0 {
				to.Gauge("chancery_tenant_limit", "A tenant's limit over the whole cluster.", limit, "tenant", current.Name, "limit", l.Key())
				to.Counter("chancery_tenant_refusals_total", "Connections, groups and appends refused at a tenant's limit.",
					refusals[l], "tenant", current.Name, "limit", l.Key())
			}
		}
	}
}
