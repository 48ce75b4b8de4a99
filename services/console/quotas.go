package console

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// defaultEntity is how a form names the default user, client id or address.
const defaultEntity = "<default>"

type quota struct {
	kafkaadmin.Quota
	EditURL string
}

func quotas(r *request) (*page, error) {
	throttles := loadReport(r, report.Throttles, report.Query{})
	saturations := loadReport(r, report.Saturations, report.Query{})
	all, err := r.admin.Quotas(r.Context(), nil)
	r.loading.Wait()
	throttles.Value.Rows = matching(r, throttles.Value.Rows, func(t report.Throttle) string { return r.spellings(tenantname.Message(t.Clients)) + " " + t.Quota })
	throttles.Value.Truncate(4 * topRows)
	slices.SortStableFunc(all, func(a, b kafkaadmin.Quota) int { return r.tenants.Compare(a.Entity, b.Entity) })
	var rows []quota
	for _, q := range matching(r, all, func(q kafkaadmin.Quota) string { return r.spellings(q.Entity) + " " + q.Key }) {
		form := url.Values{"key": {q.Key}, "value": {strconv.FormatFloat(q.Value, 'f', -1, 64)}}
		entity, err := tenantname.Func(r.editable).Entity(q.Entity)
		if err != nil {
			return nil, err
		}
		for kind, name := range entity {
			form.Set(kind, defaultEntity)
			if name != nil {
				form.Set(kind, *name)
			}
		}
		rows = append(rows, quota{q, "/quotas/edit?" + form.Encode()})
	}
	return &page{Template: "quotas", Title: "Quotas", Data: fields{
		"Table": paginate(r, rows, nil), "Count": len(all), "Err": err, "Throttles": throttles, "May": r.clusterRights(),
		"Names": r.gatewayNames(), "Saturations": saturations,
	}}, nil
}

func editQuota(r *request) (*page, error) {
	return r.submit(&page{Template: "edit-quota", Title: "Set a quota"}, func() (*page, error) {
		entity := kafkaadmin.QuotaEntity{}
		key := r.PostFormValue("key")
		for _, kind := range []string{"user", "client-id", "ip"} {
			if name := r.PostFormValue(kind); name == defaultEntity {
				entity[kind] = nil
			} else if name != "" {
				entity[kind] = &name
			}
		}
		if len(entity) == 0 {
			return nil, badInput("Name a user, a client id or an address, or %s for each of them.", defaultEntity)
		}
		entity, err := tenantname.Func(r.resolve).Entity(entity)
		if err != nil {
			return nil, asBadInput(err)
		}
		if r.PostForm.Has("remove") {
			return r.done(r.admin.AlterQuotas(r.Context(), entity, map[string]*float64{key: nil}, false), "/quotas", "Removed %s for %s.", key, entity)
		}
		text := strings.TrimSpace(r.PostFormValue("value"))
		value, err := kafkaadmin.ParseQuota(key, text)
		if err != nil {
			return nil, badInput("The limit %v.", err)
		}
		objection := r.admin.NameCheck(r.Context()).Quota(entity)
		if objection.Refusal != nil {
			return nil, badInput("%v.", objection.Refusal)
		}
		err = r.admin.AlterQuotas(r.Context(), entity, map[string]*float64{key: &value}, false)
		return r.doneBut(objection.Warning, err, "/quotas", "Set %s to %s for %s.", key, text, entity)
	})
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
