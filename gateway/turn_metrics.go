package gateway

import "chancery.example/chancery.git/services/base/telemetry"

func (g *Gateway) collectTurns(to *telemetry.Scrape) {
	for r, histogram := range g.turns.Histograms() {
		to.Histogram("chancery_gateway_turn_wait_seconds", "Waits of requests for their tenant's turn at a resource.", histogram, "resource", string(r))
	}
	for _, w := range g.turns.TenantWaits() {
		to.FloatCounter("chancery_gateway_tenant_turn_wait_seconds_total", "Time that a tenant's requests have waited for their turns.",
			w.Waited.Seconds(), "tenant", w.Tenant, "resource", string(w.Resource))
	}
}
