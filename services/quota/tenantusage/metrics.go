package tenantusage

import (
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Collect reports this process's part of each tenant's use.
func (m *Meter) Collect(to *telemetry.Scrape) {
	for _, current := range m.config.Image().Tenants().All() {
		t := m.Of(current.Prefix)
		t.mu.Lock()
		own := t.own
		refused := t.refusals.counts
		t.mu.Unlock()
		for l := range tenant.LimitCount {
			// Most processes hold nothing of most limits, which with a thousand tenants would be 80,000 series of zeros in each.
			if l < firstUnnamed || own[l] != 0 || refused[l] != 0 {
				collect(to, current, l, own[l], refused[l])
			}
		}
	}
}

func collect(to *telemetry.Scrape, t *tenant.Tenant, l tenant.Limit, used, refused int64) {
	to.Gauge("chancery_tenant_usage", "This process's part of what a tenant's limit counts.", used, "tenant", t.Name, "limit", l.Key())
	if limit := t.Limits[l]; limit > 0 {
		to.Gauge("chancery_tenant_limit", "A tenant's limit over the whole cluster.", limit, "tenant", t.Name, "limit", l.Key())
		to.Counter("chancery_tenant_refusals_total", "Times that something was refused at a tenant's limit.", refused, "tenant", t.Name, "limit", l.Key())
	}
}
