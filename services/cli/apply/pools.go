package apply

import (
	"context"
	"net/url"

	"chancery.example/chancery.git/services/admin/manifest"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/cli/tenants"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// describeMoves says what a plan moves by giving tenants other pools.
func describeMoves(ctx context.Context, s *session.Session, changes []manifest.Change) {
	newPools := map[string]url.Values{}
	for _, c := range changes {
		if c.Kind != manifest.Tenant || c.Status != manifest.Planned {
			continue
		}
		pools := url.Values{}
		for _, setting := range c.Settings {
			if tenant.IsPoolKey(setting.Key) && setting.To != nil {
				pools.Set(setting.Key, *setting.To)
			}
		}
		if len(pools) > 0 {
			newPools[c.Name] = pools
		}
	}
	if len(newPools) == 0 {
		return
	}
	ctx, cancel := s.Step(ctx)
	defer cancel()
	all, err := report.Tenants.Get(ctx, s.Client, report.TenantQuery{})
	s.Warn(err)
	for _, t := range all.Rows {
		tenants.DescribeMove(ctx, s, t, newPools[t.Name])
	}
}
