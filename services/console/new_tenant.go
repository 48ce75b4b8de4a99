package console

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/onboard"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
)

// unfinishedField names the tenant that this very form has failed to finish, and may complete.
const unfinishedField = "unfinished"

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
		name := strings.TrimSpace(r.PostFormValue("name"))
		user := strings.TrimSpace(r.PostFormValue("user"))
		if err := kafkaadmin.CheckNewUser(user); err != nil && user != "" {
			return nil, badInput("%v.", err)
		}
		plan, err := onboard.Prepare(r.Context(), r.admin, onboard.Request{
			Tenant: name, User: user,
			Listener: r.PostFormValue("listener"), Configs: configs, OnlyNew: r.PostFormValue(unfinishedField) != name,
		})
		if errors.Is(err, onboard.ErrExists) {
			return nil, refuse(http.StatusConflict, "%v. Change it on its page under Tenants, and its passwords under Users.", err)
		}
		if err != nil {
			return nil, err
		}
		if err := plan.Execute(r.Context(), r.admin); err != nil {
			r.hidden.Set(unfinishedField, name)
			return nil, err
		}
		data := fields{"Client": plan.Client, "Console": r.consoleOf(plan.Client.Listener), "Proxied": r.console.publicURL != "", "Warnings": append(lists.Map(plan.Warnings, capitalize), readings...)}
		return &page{Template: "tenant-ready", Title: "Tenant " + plan.Client.Tenant + " is ready", Data: data, Notice: "Created tenant " + name + "."}, nil
	})
}

// consoleOf returns the address at which the users of a listener reach this gateway's console; empty if there is none.
func (r *request) consoleOf(listenerName string) string {
	at, found := lists.Find(r.console.sites, func(s *site) bool { return s.kafka.Name() == listenerName })
	if !found {
		return ""
	}
	host, port, _ := net.SplitHostPort(at.address) // The settings are checked.
	if ip, err := netip.ParseAddr(host); host == "" || err == nil && ip.IsUnspecified() {
		host = listener.HostOf(r.Host)
	}
	return at.scheme + "://" + net.JoinHostPort(host, port) + string(r.console.base)
}

func (r *request) tenantConfigs() (_ url.Values, readings []string, _ error) {
	settings, err := r.postedSettings("max.local.bytes", "produce.byte.rate", "fetch.byte.rate")
	if err != nil {
		return nil, nil, err
	}
	configs := url.Values{}
	for _, setting := range settings {
		value, err := kafkaadmin.PlainTenantValue(setting.Key, string(setting.Value))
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
