package console

import (
	"slices"
	"strconv"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka/report"
)

const billDays = 30

type tenantRow struct {
	report.Tenant
	Usage []report.Usage
}

func tenants(r *request) (*page, error) {
	var wg sync.WaitGroup
	q := report.Query{TenantName: r.FormValue("name")}
	listed, usage := loadReport(&wg, r, report.Tenants, q), loadReport(&wg, r, report.TenantUsage, q)
	if wg.Wait(); listed.Err != nil {
		return nil, listed.Err
	}
	used := map[string][]report.Usage{}
	for _, u := range usage.Value.Rows {
		used[u.Tenant] = append(used[u.Tenant], u)
	}
	var rows []tenantRow
	for _, t := range matching(r, listed.Value.Rows, func(t report.Tenant) string { return t.Name }) {
		counted := func(key string, n int) report.Usage {
			limit, _ := strconv.ParseInt(t.Configs[key], 10, 64)
			return report.Usage{Key: key, Used: int64(n), Limit: limit}
		}
		rows = append(rows, tenantRow{t, append([]report.Usage{counted("max.topics", t.Topics), counted("max.partitions", t.Partitions)}, used[t.Name]...)})
	}
	data := fields{"Table": paginate(r, rows, nil), "Count": len(listed.Value.Rows), "Usage": usage}
	if len(rows) == 1 {
		bill := loadReport(&wg, r, report.Bill, report.Query{TenantName: rows[0].Name, From: r.now.UTC().AddDate(0, 0, -billDays).Format(time.DateOnly)})
		wg.Wait()
		slices.Reverse(bill.Value.Rows)
		data["Bill"] = bill
	}
	return &page{Template: "tenants", Title: "Tenants", Data: data}, nil
}
