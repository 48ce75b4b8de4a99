package console

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

type quota struct {
	kafkaadmin.Quota
	EditURL string
}

func quotas(r *request) (*page, error) {
	throttles := loadReport(r, report.Throttles, report.ThrottlesQuery{})
	saturations := loadReport(r, report.Saturations, report.Query{})
	all, err := r.admin.Quotas(r.Context(), nil)
	r.loading.Wait()
	throttles.Value.Rows = matching(r, throttles.Value.Rows, func(t report.Throttle) string { return r.spellings(tenantname.Message(t.Clients)) + " " + t.Quota })
	throttles.Value.Truncate(4 * topRows)
	slices.SortStableFunc(all, func(a, b kafkaadmin.Quota) int { return r.tenants.Compare(a.Entity, b.Entity) })
	var rows []quota
	for _, q := range matching(r, all, func(q kafkaadmin.Quota) string { return r.spellings(q.Entity) + " " + q.Key }) {
		rows = append(rows, quota{q, editQuotaPath(q)})
	}
	return &page{Template: "quotas", Title: "Quotas", Data: fields{
		"Table": paginate(r, rows, nil), "Count": len(all), "Err": err, "Throttles": throttles, "May": r.clusterRights(),
		"Names": r.gatewayNames(), "Saturations": saturations,
	}}, nil
}

// formatLimit shows a value in the unit of a quota or a tenant's limit.
func formatLimit(key string, value any) string {
	text := formatRate(value)
	if strings.Contains(key, "byte") {
		text = formatBytes(value)
	}
	switch {
	case strings.HasSuffix(key, "rate"):
		return text + "/s"
	case strings.HasSuffix(key, "percentage"):
		return text + "%"
	}
	return text
}
