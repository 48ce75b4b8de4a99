package app

import (
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

// buildTenantUsage creates the meter that the services of a process share.
func buildTenantUsage(p *parts) (lifecycle.Service, error) {
	p.usage = tenantusage.NewMeter(tenantusage.Config{
		Kind: p.memberKind(), ID: p.id, Image: p.image, Report: p.controllers.ReportTenants, Clock: p.clock, Logger: p.logger,
	})
	p.metrics.Register(p.usage.Collect)
	return p.usage, nil
}
