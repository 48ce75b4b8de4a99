package console

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const billDays = 30

// tenantRow sums a tenant up.
type tenantRow struct {
	report.Tenant
	In, Out, Local, Remote, Connections int64
	// LocalIncomplete means that Local is a lower bound.
	LocalIncomplete bool
	// Nearest is the limit of which the largest share is in use; zero if none is in use.
	Nearest report.Usage
	// Throttle is the limit that has last delayed the tenant, and Throttled says that it did so within report.RateWindow.
	Throttle  report.Throttle
	Throttled bool
}

// State is "active", "read-only" or "suspended".
func (t tenantRow) State() string {
	switch tenant.Suspension(t.Configs[tenant.SuspendedKey]) {
	case "":
		return "active"
	case tenant.ReadOnly:
		return "read-only"
	default:
		return "suspended"
	}
}

// States is State, followed by the state of mirroring if the tenant has one, as when a link copies it. It is for filters and orders.
func (t tenantRow) States() string {
	if t.Mirror == nil {
		return t.State()
	}
	return t.State() + " " + t.Mirror.Status()
}

func usedShare(u report.Usage) float64 { return share(u.Used, u.Limit) }

func tenantRows(all []report.Tenant, usage []report.Usage, throttles []report.Throttle, now time.Time) []tenantRow {
	usageOf := lists.Group(usage, func(u report.Usage) string { return u.Tenant })
	throttlesOf := lists.Group(throttles, func(t report.Throttle) string { return t.Entity })
	return lists.Map(all, func(t report.Tenant) tenantRow {
		row := tenantRow{Tenant: t}
		var used tenant.Amounts
		for _, u := range usageOf[t.Name] {
			if l, known := tenant.LimitOf(u.Key); known {
				used[l] = u.Used
				row.LocalIncomplete = row.LocalIncomplete || l == tenant.LocalBytes && u.AtLeast
			}
			if usedShare(u) > usedShare(row.Nearest) {
				row.Nearest = u
			}
		}
		row.In = used[tenant.ProduceByteRate]
		row.Out = used[tenant.FetchByteRate]
		row.Local = used[tenant.LocalBytes]
		row.Remote = used[tenant.RemoteBytes]
		row.Connections = used[tenant.Connections]
		row.Throttle = cmp.Or(throttlesOf["tenant="+t.Name]...) // The report has the latest first.
		row.Throttled = now.Sub(row.Throttle.LastThrottled) < report.RateWindow
		return row
	})
}

func tenants(r *request) (*page, error) {
	if name := cmp.Or(r.FormValue("name"), r.tenant); name != "" {
		return tenantOverview(r, name)
	}
	listed := loadReport(r, report.Tenants, report.TenantQuery{})
	usage := loadReport(r, report.TenantUsage, report.UsageQuery{InUse: true})
	throttles := loadReport(r, report.Throttles, report.ThrottlesQuery{})
	r.loading.Wait()
	if listed.Err != nil {
		return nil, listed.Err
	}
	if usage.Err != nil {
		return nil, usage.Err
	}
	type row = tenantRow
	all := tenantRows(listed.Value.Rows, usage.Value.Rows, throttles.Value.Rows, r.now)
	rows := matching(r, all, func(t row) string { return t.Name + " " + t.States() })
	return &page{Template: "tenants", Title: "Tenants", Data: fields{
		"Count": len(all), "Missing": usage.Value.Missing, "Throttles": throttles, "MayChange": r.mayChangeTenants(),
		"Table": paginate(r, rows, orders[row]{
			"name":      by(func(t row) string { return t.Name }),
			"state":     by(row.States),
			"in":        by(func(t row) int64 { return t.In }),
			"out":       by(func(t row) int64 { return t.Out }),
			"local":     by(func(t row) int64 { return t.Local }),
			"remote":    by(func(t row) int64 { return t.Remote }),
			"throttled": by(func(t row) int64 { return t.Throttle.LastThrottled.Unix() }),
			"limit":     by(func(t row) float64 { return usedShare(t.Nearest) }),
		}),
	}}, nil
}

func (r *request) findTenant(name string) (report.Tenant, error) {
	found, err := report.Tenants.Get(r.Context(), r.kafka, report.TenantQuery{TenantName: name})
	if err != nil {
		return report.Tenant{}, err
	}
	return found.Rows[0], nil // The report refuses a name that no tenant has.
}

func tenantOverview(r *request, name string) (*page, error) {
	t, err := r.findTenant(name)
	if err != nil {
		return nil, err
	}
	usage := loadReport(r, report.TenantUsage, report.UsageQuery{TenantName: name})
	throttles := loadReport(r, report.Throttles, report.ThrottlesQuery{})
	shares := loadReport(r, report.Shares, report.Query{})
	bill := loadReport(r, report.Bill, report.BillQuery{TenantName: name, From: r.now.UTC().AddDate(0, 0, -billDays).Format(time.DateOnly)})
	data := fields{
		"Throughput": loadReport(r, report.Throughput, report.ThroughputQuery{TenantName: name}), "Rules": loadReport(r, report.TopicRules, report.TenantQuery{TenantName: name}),
		"Throttles": throttles, "Shares": shares, "Bill": bill, "Pools": r.loadPools(t), "MayChange": r.mayChangeTenants(),
	}
	r.loading.Wait()
	if usage.Err != nil {
		return nil, usage.Err
	}
	slices.Reverse(bill.Value.Rows)
	if r.tenant == "" {
		shares.Value.Rows = lists.Filter(shares.Value.Rows, func(s report.Share) bool { return s.Owner == name || s.Reader == name })
	}
	data["Row"] = tenantRows([]report.Tenant{t}, usage.Value.Rows, throttles.Value.Rows, r.now)[0]
	data["Limits"], data["OtherLimits"] = splitLimits(usage.Value.Rows)
	settings := maps.Clone(t.Configs)
	for _, u := range usage.Value.Rows {
		delete(settings, u.Key)
	}
	data["Settings"] = settings
	data["Missing"] = usage.Value.Missing
	return &page{Template: "tenant", Title: "Tenant " + name, Data: data}, nil
}

// splitLimits chooses the limits that a page shows first: those that are set or nearly reached, and those on topics and partitions. The
// others only protect shared processes, and matter little while they have their defaults.
func splitLimits(all []report.Usage) (main, other []report.Usage) {
	for _, u := range all {
		if !u.Default || u.IsNearLimit() || u.Key == tenant.Topics.Key() || u.Key == tenant.Partitions.Key() {
			main = append(main, u)
		} else {
			other = append(other, u)
		}
	}
	return main, other
}
