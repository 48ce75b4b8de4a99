package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func tenantsAlter(*pflag.FlagSet) command {
	return configureTenant(tenant.Alter, command{
		use: "alter NAME KEY=VALUE...", short: "Change a tenant; an empty value removes a key", complete: tenantNames,
		long:     "In a protected context it asks only at a terminal, so a script needs no --confirm unless it suspends the tenant.\n\n",
		examples: []string{"tenants alter acme produce.byte.rate=10MiB max.local.bytes=100GiB", "tenants alter acme max.acls=unlimited max.topics="},
	})
}

func tenantNames(ctx context.Context, s *session, args []string) []string {
	if len(args) > 0 {
		return nil
	}
	result, _ := report.Tenants.Get(ctx, s.client, report.Query{}) // A completion has nowhere to show an error.
	return mapped(result.Rows, func(t report.Tenant) string { return t.Name })
}

func tenantsList(*pflag.FlagSet) command {
	return command{
		use: "list", short: "List the tenants", examples: []string{"tenants list"},
		adminPort: true,
		run: func(ctx context.Context, s *session, _ []string) error {
			rows, err := portRows(ctx, s, report.Tenants, report.TenantsPath, report.Query{})
			if s.port.json && err == nil {
				return s.print(mapped(rows, func(t report.Tenant) report.AdminTenant { return report.AdminTenant(t) }))
			}
			header := "NAME PREFIX CLUSTER-ID TOPICS PARTITIONS"
			var keys []string
			switch {
			case s.format == formatWide:
				header += " LISTENERS SERVER-NAMES SUSPENDED"
				keys = []string{"listeners", "server.names", tenant.SuspendedKey}
			case slices.ContainsFunc(rows, func(t report.Tenant) bool { return t.Configs[tenant.SuspendedKey] != "" }):
				header += " SUSPENDED"
				keys = []string{tenant.SuspendedKey}
			}
			return list(s, "tenants", rows, err, header, func(t report.Tenant) row {
				cells := row{t.Name, t.Configs[tenant.PrefixKey], t.Configs[tenant.ClusterIDKey], t.Topics, t.Partitions}
				for _, key := range keys {
					cells = append(cells, t.Configs[key])
				}
				return cells
			})
		},
	}
}

func tenantsDescribe(*pflag.FlagSet) command {
	return command{
		use: "describe NAME", short: "Show a tenant's size, settings and limits", examples: []string{"tenants describe acme"}, complete: tenantNames,
		adminPort: true,
		run: func(ctx context.Context, s *session, args []string) error {
			rows, err := portRows(ctx, s, report.Tenants, report.TenantsPath, report.Query{})
			return s.printTenant(rows, err, args[0])
		},
	}
}

func (s *session) printTenant(all []report.Tenant, err error, name string) error {
	t, found := tenantNamed(all, name)
	if !found {
		return cmp.Or(err, fmt.Errorf("there is no tenant %q", name))
	}
	if s.port.json {
		return s.print(report.AdminTenant(t))
	}
	header := "name topics partitions"
	cells := row{t.Name, t.Topics, t.Partitions}
	for _, key := range append([]string{tenant.PrefixKey, tenant.ClusterIDKey}, tenant.Keys()...) {
		if value := t.Configs[key]; value != "" {
			header = header + " " + key
			cells = append(cells, units.Readable(key, value))
		}
	}
	if len(t.FormerPrincipals) > 0 {
		header = header + " former.principals"
		cells = append(cells, strings.Join(t.FormerPrincipals, ";"))
	}
	if len(t.FormerListeners) > 0 {
		header = header + " former.listeners"
		cells = append(cells, strings.Join(t.FormerListeners, ","))
	}
	return s.print(t, fields(header, cells))
}

// changeTenant returns the tenants after a change.
func (s *session) changeTenant(ctx context.Context, name string, action tenant.Action, configs url.Values) (all []report.Tenant, err error) {
	action = action.DryRun(s.dryRun)
	q, err := tenant.Request(name, action, configs)
	if err := cmp.Or(tenant.CheckName(name), err); err != nil {
		return nil, err
	}
	if s.port.used() {
		err = s.port.Ask(ctx, http.MethodPost, s.port.addresses[0], report.TenantsPath+"/"+name+"/"+string(action), configs, &all)
		return all, err
	}
	return s.admin.ChangeTenant(ctx, q)
}

func configureTenant(action tenant.Action, spec command) command {
	spec.risky = true
	spec.adminPort = true
	spec.long += "A limit is a whole number, a size such as 10MiB, or " + tenant.Unlimited + ". Without a value it has its default. The keys are:\n\n  " +
		strings.Join(tenant.Keys(), "\n  ")
	spec.run = func(ctx context.Context, s *session, args []string) error {
		configs, err := s.tenantConfigs(args[1:])
		if err != nil {
			return err
		}
		if to := tenant.Suspension(configs.Get(tenant.SuspendedKey)); action == tenant.Alter && (to == tenant.Suspended || to == tenant.ReadOnly) {
			err = s.confirm(ctx) // It is the same change as tenants suspend.
		}
		if err != nil {
			return err
		}
		all, err := s.changeTenant(ctx, args[0], action, configs)
		if err == nil {
			s.warnOfUnusableListeners(ctx, configs)
		}
		if s.dryRun {
			return s.doneUnless(err, "TENANT", statusValid, args[0])
		}
		return s.printTenant(all, err, args[0])
	}
	return spec
}

// warnOfUnusableListeners only warns, because the gateways may get a tenant's listener later.
func (s *session) warnOfUnusableListeners(ctx context.Context, configs url.Values) {
	if configs.Get("listeners") == "" || s.port.used() {
		return
	}
	known, err := report.TenantListeners.Get(ctx, s.client, report.Query{})
	if err != nil || len(known.Missing) > 0 {
		return // A gateway that has not answered may have the listener.
	}
	for _, name := range strings.Fields(strings.ReplaceAll(configs.Get("listeners"), ",", " ")) {
		if !slices.ContainsFunc(known.Rows, func(l report.Listener) bool { return strings.EqualFold(l.Name, name) }) {
			s.say("warning: no gateway has %s in tenant.listener.names, so no client can connect through that listener now", name)
		}
	}
}

func (s *session) tenantConfigs(args []string) (url.Values, error) {
	configs := url.Values{}
	for _, arg := range args {
		key, value, ok := strings.Cut(arg, "=")
		if !ok {
			return nil, usagef("%q is not KEY=VALUE, such as max.topics=100", arg)
		}
		s.noteReadings(kafkaadmin.ConfigChange{Name: key, Value: value}.Reading())
		value, err := kafkaadmin.PlainTenantValue(key, value)
		if err != nil {
			return nil, usagef("%v", err)
		}
		configs.Add(key, value)
	}
	return configs, nil
}

func (s *session) showTenantCost(ctx context.Context, t report.Tenant) {
	if s.port.used() { // The session's Kafka client may lead to another cluster.
		s.say("Data loss at %s: %s, with records and groups that are unknown to the admin port.", s.port.addresses[0], count(t.Topics, "topic"))
		return
	}
	// Only this list is translated. Once the tenant is gone, messages must name its prefix.
	s.shownTenants = s.allTenants(ctx)
	defer func() { s.shownTenants = nil }()
	s.showCost(ctx, func(ctx context.Context) (kafkaadmin.Cost, error) {
		cost, err := s.admin.TenantCost(ctx, t)
		return cost, onlyForCost(err)
	})
}

func tenantsDelete(f *pflag.FlagSet) command {
	withTopics := f.Bool("delete-topics", false, "also delete its topics and all their records")
	purge := purgeFlag(f)
	return command{
		use: "delete NAME", short: "Delete a tenant with its users, tokens, ACLs, quotas, groups and transactional ids",
		asksItself: true, complete: tenantNames,
		examples:  []string{"tenants delete acme --delete-topics --dry-run", "tenants delete acme --delete-topics"},
		adminPort: true, exclusive: []string{"purge", "admin", "json"},
		run: func(ctx context.Context, s *session, args []string) error {
			action := tenant.Delete
			if *withTopics {
				action = tenant.DeleteWithTopics
			}
			before, err := portRows(ctx, s, report.Tenants, report.TenantsPath, report.Query{})
			if err != nil {
				return err
			}
			ctx = s.cmd.Context() // Neither the cost nor the prompt counts towards --timeout.
			doomed, found := tenantNamed(before, args[0])
			if found {
				s.showTenantCost(ctx, doomed)
				s.showTenantRemains(ctx, doomed, *purge)
			}
			if err := s.confirm(ctx); err != nil {
				return err
			}
			ctx, cancel := s.step(ctx)
			defer cancel()
			if _, err := s.changeTenant(ctx, args[0], action, nil); err != nil {
				return err
			}
			if principals := doomed.Configs["principals"]; principals != "" {
				s.say("Its principals %q can log in nowhere, until another tenant lists them or you run 'chancery tenants release'.", principals)
			}
			if *purge && !s.dryRun {
				err = s.purge(s.cmd.Context(), doomed.Configs[tenant.PrefixKey])
			}
			return s.doneUnless(err, "TENANT", "deleted", args[0])
		},
	}
}

func tenantNamed(all []report.Tenant, name string) (report.Tenant, bool) {
	return lists.Find(all, func(t report.Tenant) bool { return t.Name == name })
}
