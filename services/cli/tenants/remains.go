package tenants

import (
	"context"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// showTenantRemains says what the deletion of a tenant takes besides records, and what it leaves. Like showCost it never fails.
func showTenantRemains(ctx context.Context, s *session.Session, t report.Tenant, purge bool) {
	ctx, cancel := context.WithTimeout(ctx, min(s.Timeout, session.CostTimeout))
	defer cancel()
	usage, _ := session.PortRows(ctx, s, report.TenantUsage, report.UsagePath, report.UsageQuery{TenantName: t.Name})
	if held := holdings(usage); held != "" {
		s.Say("Deleted with the tenant: %s.", held)
	}
	s.Say("What remains after the deletion:")
	for _, line := range remainsInPoints(ctx, s, tenant.Prefix(t.Configs[tenant.PrefixKey]), purge) {
		s.Say("  %s", line)
	}
	s.Say("  its lines in 'chancery tenants bill', for %d days", report.BillDays)
	s.Say("  what the audit log and backups of the metadata have about it, for as long as you keep them")
}

func holdings(usage []report.Usage) string {
	nouns := map[tenant.Limit]string{
		tenant.Groups: "group", tenant.Offsets: "offset", tenant.TransactionalIDs: "transactional id",
		tenant.Users: "user", tenant.Tokens: "token", tenant.ACLs: "ACL", tenant.Quotas: "quota", tenant.Schemas: "schema version",
	}
	var held []string
	for _, u := range usage {
		if l, known := tenant.LimitOf(u.Key); known && nouns[l] != "" && u.Used > 0 {
			held = append(held, phrase.Count(u.Used, nouns[l]))
		}
	}
	return strings.Join(held, ", ")
}

func remainsInPoints(ctx context.Context, s *session.Session, prefix tenant.Prefix, purge bool) []string {
	const retentionKey = "recovery.points.retention.ms"
	where := "in recovery points, if the cluster keeps any, for " + retentionKey
	if !s.Port.Used() {
		services, err := report.Services.Get(ctx, s.Client, report.Query{})
		if err == nil && slices.ContainsFunc(services.Rows, func(x report.Service) bool { return x.KeepsPoints }) {
			settings, _ := report.Settings.Get(ctx, s.Client, report.SettingsQuery{}) // Without them, the key is named instead of the time.
			retention, _ := lists.Find(settings.Rows, func(x report.Setting) bool { return x.Name == retentionKey })
			if d, err := time.ParseDuration(retention.Value + "ms"); err == nil {
				where = "in recovery points, until about " + time.Now().Add(d).UTC().Format("2006-01-02 15:04 UTC")
			}
		}
	}
	if purge {
		return []string{"its settings, users and offsets " + where}
	}
	return []string{
		"its records, settings, users and offsets " + where,
		"records that share an object there, for up to three more periods; 'chancery recovery purge " + string(prefix) + " --execute' removes all records",
	}
}
