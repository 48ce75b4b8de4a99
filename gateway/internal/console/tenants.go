package console

import (
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/lists"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/tenantname"
)

const billDays = 30

type tenantRow struct {
	report.Tenant
	// Usage is what is in use or has a limit of the operator's; Unused is the rest.
	Usage, Unused []report.Usage
}

func newTenantRow(t report.Tenant, usage []report.Usage) tenantRow {
	row := tenantRow{Tenant: t}
	for _, u := range usage {
		if u.Used > 0 || u.Limit > 0 && !u.Default || u.Key == tenant.Topics.Key() {
			row.Usage = append(row.Usage, u)
		} else {
			row.Unused = append(row.Unused, u)
		}
	}
	return row
}

func tenants(r *request) (*page, error) {
	q := report.Query{TenantName: r.FormValue("name")}
	listed, usage := loadReport(r, report.Tenants, q), loadReport(r, report.TenantUsage, q)
	if r.loading.Wait(); listed.Err != nil {
		return nil, listed.Err
	}
	used := lists.Group(usage.Value.Rows, func(u report.Usage) string { return u.Tenant })
	shown := matching(r, listed.Value.Rows, func(t report.Tenant) string { return t.Name })
	rows := lists.Map(shown, func(t report.Tenant) tenantRow { return newTenantRow(t, used[t.Name]) })
	data := fields{"Table": paginate(r, rows, nil), "Count": len(listed.Value.Rows), "Usage": usage, "MayCreate": r.mayCreateTenants()}
	if len(rows) == 1 {
		bill := loadReport(r, report.Bill, report.Query{TenantName: rows[0].Name, From: r.now.UTC().AddDate(0, 0, -billDays).Format(time.DateOnly)})
		data["Rules"] = loadReport(r, report.TopicRules, report.Query{TenantName: rows[0].Name})
		r.loading.Wait()
		slices.Reverse(bill.Value.Rows)
		data["Bill"] = bill
	}
	return &page{Template: "tenants", Title: "Tenants", Data: data}, nil
}

// showTenants lets the operator's users read @acme/orders for a stored name.
func (r *request) showTenants() {
	if r.tenant != "" {
		return
	}
	r.tenants = tenantname.NewTenants(func() map[string]tenant.Prefix {
		client, err := r.newClient() // The page's own is closed by the time that the page is rendered.
		if err != nil {
			return nil
		}
		defer client.Close()
		d, _ := kafkaadmin.New(client).Directory(r.Context(), "") // A stored name is right too, and only harder to read.
		return d.Prefixes
	})
}

// resolve is the tenantname.Func for what the user has entered.
func (r *request) resolve(kind tenantname.Kind, written string) (string, error) {
	return r.admin.ResolveName(r.Context())(kind, written)
}

// asBadInput words the refusal of a name for a form.
func asBadInput(err error) error {
	if errcode.Of(err) == errcode.InvalidRequest {
		return badInput("%s", errcode.Text(err))
	}
	return err
}

// postedName resolves a field of a form.
func (r *request) postedName(kind tenantname.Kind, field string) (string, error) {
	name, err := r.resolve(kind, strings.TrimSpace(r.FormValue(field)))
	return name, asBadInput(err)
}

// editable returns what a form must have for a stored name, so that it means the same when it is posted.
func (r *request) editable(kind tenantname.Kind, stored string) (string, error) {
	d, err := r.admin.DirectoryFor(r.Context(), stored)
	return d.Resolver().Escape(kind, stored), err
}

// shown returns a stored name as the user reads it.
func (r *request) shown(stored string) string { return tenantname.Name(stored).Show(r.tenants) }

// spellings returns a value in both spellings, so that a search finds either.
func (r *request) spellings(value tenantname.Shower) string {
	return value.Show(nil) + " " + value.Show(r.tenants)
}
