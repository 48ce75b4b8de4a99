package gateway

import (
	"context"

	"chancery.example/chancery.git/gateway/internal/console"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/audit"
	"chancery.example/chancery.git/services/lib/mtls"
	"chancery.example/chancery.git/services/lib/reportrpc"
)

func (g *Gateway) newConsole() (*console.Console, error) {
	return console.New(g.settings.node, console.Deps{
		Listeners: g.listeners.Locals(), ClusterID: func() string { return g.deps.Image().ClusterID() },
		Version: g.config.Version, Logger: g.deps.Logger, Now: g.deps.Now, Registry: g.registry.Transport, Container: g.config.Container,
		TenantMetrics: g.scrapes.Serve,
		Audit:         audit.New(g.settings.node, g.deps.Logger),
		TenantOf:      func(p tenant.Prefix) *tenant.Tenant { return g.deps.Image().Tenants().Get(p) },
		GatherSignOuts: func(ctx context.Context) []console.SignOut {
			return reportrpc.Gather(ctx, g.reports, mtls.Gateway, console.SignOuts, report.Query{}).Rows
		},
	})
}

// ConsoleURLs returns where the web console listens; nothing before Start.
func (g *Gateway) ConsoleURLs() []string { return g.console.URLs() }
