package console

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/onboard"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

// createTenant answers with the clients' settings instead of a redirect, so that the password is in no address and no cookie.
func createTenant(r *request) (*page, error) {
	listeners, err := report.TenantListeners.Get(r.Context(), r.kafka, report.Query{})
	if err != nil {
		return nil, err
	}
	names := lists.Distinct(lists.Map(listeners.Rows, func(l report.Listener) string { return l.Name }))
	slices.Sort(names)
	form := &page{Template: "new-tenant", Title: "New tenant", Data: fields{"Listeners": names}}
	return r.submit(form, func() (*page, error) {
		configs, readings, err := r.tenantConfigs()
		if err != nil {
			return nil, err
		}
		plan, err := onboard.Prepare(r.Context(), r.admin, onboard.Request{
			Tenant: strings.TrimSpace(r.PostFormValue("name")), User: strings.TrimSpace(r.PostFormValue("user")),
			Listener: r.PostFormValue("listener"), Configs: configs,
		})
		if errors.Is(err, onboard.ErrExists) {
			return nil, refuse(http.StatusConflict, "%v. You can change a password under Users.", err)
		}
		if err != nil {
			return nil, err
		}
		if err := plan.Execute(r.Context(), r.admin); err != nil {
			return nil, err
		}
		data := fields{"Client": plan.Client, "Warnings": append(lists.Map(plan.Warnings, capitalize), readings...)}
		return &page{Template: "tenant-ready", Title: "Tenant " + plan.Client.Tenant + " is ready", Data: data}, nil
	})
}

func (r *request) tenantConfigs() (_ url.Values, readings []string, _ error) {
	settings, err := r.postedSettings("max.local.bytes", "produce.byte.rate", "fetch.byte.rate")
	if err != nil {
		return nil, nil, err
	}
	configs := url.Values{}
	for _, setting := range settings {
		value, err := kafkaadmin.PlainTenantValue(setting.Key, strings.TrimSpace(string(setting.Value)))
		if err != nil {
			return nil, nil, badInput("Invalid setting %v.", err)
		}
		configs.Add(setting.Key, value)
		written := kafkaadmin.ConfigChange{Name: setting.Key, Value: string(setting.Value)}
		if reading := written.Reading(); reading != "" {
			readings = append(readings, reading)
		}
	}
	return configs, readings, nil
}
