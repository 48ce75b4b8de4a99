package app

import (
	"context"

	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/console"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

func (p *parts) newConsole(host gateway.ConsoleHost) (gateway.Console, error) {
	c, err := console.New(host.Settings, console.Deps{
		Listeners:     host.Listeners,
		Registry:      host.Registry,
		TenantMetrics: host.TenantMetrics,
		ClusterID:     func() string { return p.image().ClusterID() },
		TenantOf:      func(prefix tenant.Prefix) *tenant.Tenant { return p.image().Tenants().Get(prefix) },
		GatherSignOuts: func(ctx context.Context) []console.SignOut {
			return reportrpc.Gather(ctx, host.Reports, mtls.Gateway, console.SignOuts, report.Query{}).Rows
		},
		Version:   p.version,
		Container: p.container,
		Now:       p.clock.Now,
		Logger:    p.logger,
		Audit:     audit.New(host.Settings, p.logger),
	})
	if err != nil {
		return nil, err
	}
	reportrpc.Provide(&host.Reports.Own, console.SignOuts, c.SignOuts)
	return c, nil
}
