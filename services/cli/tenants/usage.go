package tenants

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const tenantUsageHeader = "TENANT TOPICS PARTITIONS CONNECTIONS PRODUCE FETCH LOCAL REMOTE NEAREST-LIMIT USE"

func tenantsUsage(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "usage [NAME]", Short: "Show what each tenant uses, or each limit of one tenant", Complete: tenantNames, AdminPort: true,
		Long:     "NEAREST-LIMIT is the limit of which a tenant uses the largest share, and USE is that share. JSON always has every limit.",
		Examples: []string{"tenants usage", "tenants usage acme"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			rows, err := session.PortRows(ctx, s, report.TenantUsage, report.UsagePath, report.UsageQuery{TenantName: cmp.Or(args...)})
			if len(args) == 0 && s.ForPeople() {
				return session.List(s, "tenants", usageByTenant(rows), err, tenantUsageHeader, tenantUsageRow)
			}
			return session.List(s, "tenants", rows, err, "TENANT KEY USED LIMIT USE | UNIT DEFAULT", limitRow)
		},
	}
}

func limitRow(u report.Usage) output.Row {
	if u.Limit == 0 {
		return output.Row{u.Tenant, u.Key, usedAmount(u), tenant.Unlimited, nil, u.Unit, nil}
	}
	return output.Row{u.Tenant, u.Key, usedAmount(u), amount(u.Key, u.Limit), kafkaadmin.UsedPercent(u), u.Unit, u.Default}
}

func usageByTenant(rows []report.Usage) [][]report.Usage {
	byName := map[string][]report.Usage{}
	for _, u := range rows {
		byName[u.Tenant] = append(byName[u.Tenant], u)
	}
	return output.Map(slices.Sorted(maps.Keys(byName)), func(name string) []report.Usage { return byName[name] })
}

func tenantUsageRow(limits []report.Usage) output.Row {
	used := map[tenant.Limit]string{}
	for _, u := range limits {
		if l, known := tenant.LimitOf(u.Key); known {
			used[l] = usedAmount(u)
		}
	}
	cells := output.Row{
		limits[0].Tenant, used[tenant.Topics], used[tenant.Partitions], used[tenant.Connections],
		used[tenant.ProduceByteRate], used[tenant.FetchByteRate], used[tenant.LocalBytes], used[tenant.RemoteBytes],
	}
	nearest := slices.MaxFunc(limits, func(a, b report.Usage) int { return cmp.Compare(percentOfLimit(a), percentOfLimit(b)) })
	if percentOfLimit(nearest) <= 0 {
		return append(cells, nil, nil)
	}
	return append(cells, nearest.Key, kafkaadmin.UsedPercent(nearest))
}

func percentOfLimit(u report.Usage) float64 {
	if u.Limit == 0 {
		return 0
	}
	return 100 * float64(u.Used) / float64(u.Limit)
}

func usedAmount(u report.Usage) string {
	if !kafkaadmin.IsKnown(u) {
		return "?"
	}
	return kafkaadmin.BoundMark(u) + amount(u.Key, u.Used)
}

// amount formats a number in the unit of a limit.
func amount(key string, n int64) string {
	if n < 0 {
		return "?"
	}
	switch units.Of(key) {
	case units.Bytes:
		return phrase.SizeCell(n)
	case units.BytesPerSecond:
		return output.PerSecond(float64(n))
	default:
		return output.Cell(n)
	}
}
