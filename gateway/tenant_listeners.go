package gateway

import (
	"context"

	"chancery.example/chancery.git/services/extensions/report"
)

// tenantListeners is this gateway's part of report.TenantListeners.
func (g *Gateway) tenantListeners(context.Context, report.Query) (out report.Result[report.Listener]) {
	addresses := g.Addresses()
	for _, l := range g.listeners.Locals() {
		if !l.ForTenants() {
			continue
		}
		out.Rows = append(out.Rows, report.Listener{
			Name: l.Name(), Address: addresses[l.Name()], Protocol: l.Protocol().String(), Mechanisms: l.Mechanisms(),
			NeedsCertificate: l.NeedsCertificate(), Chain: l.Chain(), Pool: g.pool(),
		})
	}
	return out
}
