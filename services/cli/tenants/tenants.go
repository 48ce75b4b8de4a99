package tenants

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/cli/flags"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/points"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func tenantsAlter(*pflag.FlagSet) session.Command {
	return configureTenant(tenant.Alter, session.Command{
		Use: "alter NAME KEY=VALUE...", Short: "Change a tenant; an empty value removes a key", Complete: tenantNames,
		Long:     "In a protected context it asks only at a terminal, so a script needs no --confirm unless it suspends the tenant.\n\n",
		Examples: []string{"tenants alter acme produce.byte.rate=10MiB max.local.bytes=100GiB", "tenants alter acme max.acls=unlimited max.topics="},
	})
}

func tenantNames(ctx context.Context, s *session.Session, args []string) []string {
	if len(args) > 0 {
		return nil
	}
	result, _ := report.Tenants.Get(ctx, s.Client, report.TenantQuery{}) // A completion has nowhere to show an error.
	return output.Map(result.Rows, func(t report.Tenant) string { return t.Name })
}

func tenantsList(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "list", Short: "List the tenants", Examples: []string{"tenants list"},
		AdminPort: true,
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			rows, err := session.PortRows(ctx, s, report.Tenants, report.TenantsPath, report.TenantQuery{})
			if s.Port.JSON && err == nil {
				return s.Print(output.Map(rows, func(t report.Tenant) report.AdminTenant { return report.AdminTenant(t) }))
			}
			header := "NAME PREFIX CLUSTER-ID TOPICS PARTITIONS"
			var keys []string
			switch {
			case s.Format == output.FormatWide:
				header += " LISTENERS SERVER-NAMES SUSPENDED"
				keys = []string{"listeners", "server.names", tenant.SuspendedKey}
			case slices.ContainsFunc(rows, func(t report.Tenant) bool { return t.Configs[tenant.SuspendedKey] != "" }):
				header += " SUSPENDED"
				keys = []string{tenant.SuspendedKey}
			}
			if slices.ContainsFunc(rows, hasPools) {
				header += " STORAGE-POOL GATEWAY-POOL"
				keys = append(keys, tenant.StoragePoolKey, tenant.GatewayPoolKey)
			}
			return session.List(s, "tenants", rows, err, header, func(t report.Tenant) output.Row {
				cells := output.Row{t.Name, t.Configs[tenant.PrefixKey], t.Configs[tenant.ClusterIDKey], t.Topics, t.Partitions}
				for _, key := range keys {
					cells = append(cells, t.Configs[key])
				}
				return cells
			})
		},
	}
}

func tenantsDescribe(*pflag.FlagSet) session.Command {
	return session.Command{
		Use: "describe NAME", Short: "Show a tenant's size, settings and limits", Examples: []string{"tenants describe acme"}, Complete: tenantNames,
		AdminPort: true,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			rows, err := session.PortRows(ctx, s, report.Tenants, report.TenantsPath, report.TenantQuery{})
			return printTenant(s, rows, err, args[0])
		},
	}
}

func printTenant(s *session.Session, all []report.Tenant, err error, name string) error {
	t, found := tenantNamed(all, name)
	if !found {
		if err != nil {
			return err
		}
		return fmt.Errorf("there is no tenant %q", name)
	}
	if s.Port.JSON {
		return s.Print(report.AdminTenant(t))
	}
	header := "name topics partitions"
	cells := output.Row{t.Name, t.Topics, t.Partitions}
	for _, key := range append([]string{tenant.PrefixKey, tenant.ClusterIDKey}, tenant.Keys()...) {
		if value := t.Configs[key]; value != "" {
			header += " " + key
			cells = append(cells, units.Readable(key, value))
		}
	}
	if len(t.FormerPrincipals) > 0 {
		header += " former.principals"
		cells = append(cells, strings.Join(t.FormerPrincipals, ";"))
	}
	if len(t.FormerListeners) > 0 {
		header += " former.listeners"
		cells = append(cells, strings.Join(t.FormerListeners, ","))
	}
	return s.Print(t, output.Fields(header, cells))
}

// changeTenant returns the tenants after a change.
func changeTenant(ctx context.Context, s *session.Session, name string, action tenant.Action, configs url.Values) (all []report.Tenant, err error) {
	action = action.DryRun(s.DryRun)
	if err := tenant.CheckName(name); err != nil {
		return nil, err
	}
	q, err := tenant.Request(name, action, configs)
	if err != nil {
		return nil, err
	}
	if s.Port.Used() {
		err = s.Port.Ask(ctx, http.MethodPost, s.Port.Addresses[0], report.TenantsPath+"/"+name+"/"+string(action), configs, &all)
		return all, err
	}
	return s.Admin.ChangeTenant(ctx, q)
}

// configureTenant completes 'tenants create' and 'tenants alter', which both take a tenant's name and settings as KEY=VALUE.
func configureTenant(action tenant.Action, spec session.Command) session.Command {
	spec.Risky = true
	spec.AdminPort = true
	spec.Long += "A limit is a whole number, a size such as 10MiB, or " + tenant.Unlimited + ". Without a value it has its default. The keys are:\n\n  " +
		strings.Join(tenant.Keys(), "\n  ")
	spec.Run = func(ctx context.Context, s *session.Session, args []string) error {
		configs, err := tenantConfigs(s, args[1:])
		if err != nil {
			return err
		}
		if to := tenant.Suspension(configs.Get(tenant.SuspendedKey)); action == tenant.Alter && (to == tenant.Suspended || to == tenant.ReadOnly) {
			err = s.Confirm(ctx) // It is the same change as tenants suspend.
		}
		if err != nil {
			return err
		}
		all, err := changeTenant(ctx, s, args[0], action, configs)
		if err == nil {
			warnOfUnusableListeners(ctx, s, configs)
			changed, _ := tenantNamed(all, args[0])
			DescribeMove(ctx, s, changed, configs)
		}
		if s.DryRun {
			return s.DoneUnless(err, "TENANT", session.StatusValid, args[0])
		}
		return printTenant(s, all, err, args[0])
	}
	return spec
}

// warnOfUnusableListeners only warns, because the gateways may get a tenant's listener later.
func warnOfUnusableListeners(ctx context.Context, s *session.Session, configs url.Values) {
	if configs.Get("listeners") == "" || s.Port.Used() {
		return
	}
	known, err := report.TenantListeners.Get(ctx, s.Client, report.Query{})
	if err != nil || len(known.Missing) > 0 {
		return // A gateway that has not answered may have the listener.
	}
	for _, name := range lists.Split(configs.Get("listeners")) {
		if !slices.ContainsFunc(known.Rows, func(l report.Listener) bool { return strings.EqualFold(l.Name, name) }) {
			s.Say("warning: no gateway has %s in tenant.listener.names, so no client can connect through that listener now", name)
		}
	}
}

func tenantConfigs(s *session.Session, args []string) (url.Values, error) {
	configs := url.Values{}
	for _, arg := range args {
		key, value, ok := strings.Cut(arg, "=")
		if !ok {
			return nil, session.Usagef("%q is not KEY=VALUE, such as max.topics=100", arg)
		}
		s.NoteReadings(kafkaadmin.ConfigChange{Name: key, Value: value}.Reading())
		value, err := kafkaadmin.PlainTenantValue(key, value)
		if err != nil {
			return nil, session.Usagef("%v", err)
		}
		configs.Add(key, value)
	}
	return configs, nil
}

// showTenantCost says which records and offsets the deletion of a tenant destroys.
func showTenantCost(ctx context.Context, s *session.Session, t report.Tenant) {
	if s.Port.Used() { // The session's Kafka client may lead to another cluster.
		s.Say("Data loss at %s: %s, with records and groups that are unknown to the admin port.", s.Port.Addresses[0], phrase.Count(t.Topics, "topic"))
		return
	}
	// Only this list is translated. Once the tenant is gone, messages must name its prefix.
	s.ShownTenants = s.AllTenants(ctx)
	defer func() { s.ShownTenants = nil }()
	s.ShowCost(ctx, func(ctx context.Context) (kafkaadmin.Cost, error) {
		cost, err := s.Admin.TenantCost(ctx, t)
		return cost, session.OnlyForCost(err)
	})
}

func tenantsDelete(f *pflag.FlagSet) session.Command {
	withTopics := f.Bool("delete-topics", false, "also delete its topics and all their records")
	purge := flags.Purge(f)
	return session.Command{
		Use: "delete NAME", Short: "Delete a tenant with its users, tokens, ACLs, quotas, groups and transactional ids",
		AsksItself: true, Complete: tenantNames,
		Examples:  []string{"tenants delete acme --delete-topics --dry-run", "tenants delete acme --delete-topics"},
		AdminPort: true, Exclusive: []string{"purge", "admin", "json"},
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			action := tenant.Delete
			if *withTopics {
				action = tenant.DeleteWithTopics
			}
			before, err := session.PortRows(ctx, s, report.Tenants, report.TenantsPath, report.TenantQuery{})
			if err != nil {
				return err
			}
			ctx = s.Cmd.Context() // Neither the cost nor the prompt counts towards --timeout.
			doomed, found := tenantNamed(before, args[0])
			if found {
				showTenantCost(ctx, s, doomed)
				showTenantRemains(ctx, s, doomed, *purge)
			}
			if err := s.Confirm(ctx); err != nil {
				return err
			}
			ctx, cancel := s.Step(ctx)
			defer cancel()
			if _, err := changeTenant(ctx, s, args[0], action, nil); err != nil {
				return err
			}
			if principals := doomed.Configs["principals"]; principals != "" {
				s.Say("Its principals %q can log in nowhere, until another tenant lists them or you run 'chancery tenants release'.", principals)
			}
			if *purge && !s.DryRun {
				err = points.Purge(s.Cmd.Context(), s, doomed.Configs[tenant.PrefixKey])
			}
			return s.DoneUnless(err, "TENANT", "deleted", args[0])
		},
	}
}

func tenantNamed(all []report.Tenant, name string) (report.Tenant, bool) {
	return lists.Find(all, func(t report.Tenant) bool { return t.Name == name })
}
