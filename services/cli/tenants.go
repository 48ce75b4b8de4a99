package cli

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func (e Env) tenants() *cobra.Command {
	return noun("tenants", "Manage tenants, and show their usage and bills", e.tenantsList(), e.tenantsDescribe(),
		e.tenantsConfigure(tenant.Create, command{
			use: "create NAME [KEY=VALUE...]", short: "Create a tenant", risky: true,
			examples: []string{"tenants create acme listeners=ACME max.topics=100"},
		}),
		e.tenantsConfigure(tenant.Alter, command{
			use: "alter NAME KEY=VALUE...", short: "Change a tenant; an empty value removes a key", risky: true, complete: tenantNames,
			examples: []string{"tenants alter acme produce.byte.rate=10MiB max.local.bytes=100GiB", "tenants alter acme max.acls=unlimited max.topics="},
		}),
		e.tenantsDelete(), e.tenantsUsage(), e.tenantsBill())
}

func tenantNames(ctx context.Context, s *session, args []string) []string {
	if len(args) > 0 {
		return nil
	}
	result, _ := report.Tenants.Get(ctx, s.client, report.Query{}) // A completion has nowhere to show an error.
	return mapped(result.Rows, func(t report.Tenant) string { return t.Name })
}

// tenantRows gets a report, or the same rows from a route of the admin port.
func tenantRows[T any](ctx context.Context, s *session, p *adminPort, kind report.Kind[T], path string, q report.Query) (rows []T, err error) {
	if !p.used() {
		return reportRows(ctx, s, kind, q)
	}
	err = p.Ask(ctx, http.MethodGet, p.addresses[0], path, url.Values{"tenant": {q.TenantName}, "from": {q.From}, "to": {q.To}}, &rows)
	return rows, err
}

func (e Env) tenantsList() *cobra.Command {
	var p adminPort
	return e.buildWith(&p, command{
		use: "list", short: "List the tenants", examples: []string{"tenants list"},
		run: func(ctx context.Context, s *session, _ []string) error {
			rows, err := tenantRows(ctx, s, &p, report.Tenants, report.TenantsPath, report.Query{})
			if p.json && err == nil {
				return s.printLine(mapped(rows, func(t report.Tenant) report.AdminTenant { return report.AdminTenant(t) }))
			}
			return list(s, "tenants", rows, err, "NAME PREFIX CLUSTER-ID TOPICS PARTITIONS | LISTENERS SERVER-NAMES", func(t report.Tenant) row {
				return row{t.Name, t.Configs[tenant.PrefixKey], t.Configs[tenant.ClusterIDKey], t.Topics, t.Partitions, t.Configs["listeners"], t.Configs["server.names"]}
			})
		},
	})
}

func (e Env) tenantsDescribe() *cobra.Command {
	var p adminPort
	return e.buildWith(&p, command{
		use: "describe NAME", short: "Show a tenant's size, settings and limits", examples: []string{"tenants describe acme"}, complete: tenantNames,
		run: func(ctx context.Context, s *session, args []string) error {
			rows, err := tenantRows(ctx, s, &p, report.Tenants, report.TenantsPath, report.Query{})
			return p.printTenant(s, rows, err, args[0])
		},
	})
}

func (p *adminPort) printTenant(s *session, all []report.Tenant, err error, name string) error {
	i := slices.IndexFunc(all, func(t report.Tenant) bool { return t.Name == name })
	if i < 0 {
		return cmp.Or(err, fmt.Errorf("there is no tenant %q", name))
	}
	t := all[i]
	if p.json {
		return s.printLine(report.AdminTenant(t))
	}
	header, cells := "name topics partitions", row{t.Name, t.Topics, t.Partitions}
	for _, key := range append([]string{tenant.PrefixKey, tenant.ClusterIDKey}, tenant.Keys()...) {
		if value := t.Configs[key]; value != "" {
			header, cells = header+" "+key, append(cells, value)
		}
	}
	return s.print(t, fields(header, cells))
}

// changeTenant returns the tenants after a change.
func (p *adminPort) changeTenant(ctx context.Context, s *session, name string, action tenant.Action, configs url.Values) (all []report.Tenant, err error) {
	q, err := tenant.Request(name, action, configs)
	if err := cmp.Or(tenant.CheckName(name), err); err != nil {
		return nil, err
	}
	if p.used() {
		err = p.Ask(ctx, http.MethodPost, p.addresses[0], report.TenantsPath+"/"+name+"/"+string(action), configs, &all)
		return all, err
	}
	return s.admin.ChangeTenant(ctx, q)
}

func (e Env) tenantsConfigure(action tenant.Action, spec command) *cobra.Command {
	var p adminPort
	spec.long = "A limit is a whole number, a size such as 10MiB, or " + tenant.Unlimited + ". Without a value it has its default. The keys are:\n\n  " +
		strings.Join(tenant.Keys(), "\n  ")
	spec.run = func(ctx context.Context, s *session, args []string) error {
		configs := url.Values{}
		for _, arg := range args[1:] {
			key, value, ok := strings.Cut(arg, "=")
			if !ok {
				return usagef("%q is not KEY=VALUE, such as max.topics=100", arg)
			}
			value, err := plainTenantValue(key, value)
			if err != nil {
				return err
			}
			configs.Add(key, value)
		}
		all, err := p.changeTenant(ctx, s, args[0], action, configs)
		return p.printTenant(s, all, err, args[0])
	}
	return e.buildWith(&p, spec)
}

// plainTenantValue turns a size with a unit into the number that is stored, which every release can read.
func plainTenantValue(key, value string) (string, error) {
	l, isLimit := tenant.LimitOf(key)
	if _, err := strconv.ParseInt(value, 10, 64); err == nil || !isLimit || !l.Definition().Unit.IsSize() || value == "" || value == tenant.Unlimited {
		return value, nil
	}
	n, err := kafkaadmin.ParseRate(value)
	if err != nil || strings.HasSuffix(value, "/s") && !l.Definition().Unit.IsRate() {
		return "", usagef("%s=%s: want a size such as 1048576, 50MB or 1.5GiB, %s, or no value for the default", key, value, tenant.Unlimited)
	}
	return strconv.FormatInt(n, 10), nil
}

func (p *adminPort) showTenantCost(ctx context.Context, s *session, t report.Tenant) {
	if p.used() { // The session's Kafka client may lead to another cluster.
		s.say("The cost at %s: %s, with records and groups that are unknown to the admin port.", p.addresses[0], count(t.Topics, "topic"))
		return
	}
	s.showCost(ctx, func(ctx context.Context) (kafkaadmin.Cost, error) {
		cost, err := s.admin.TenantCost(ctx, t)
		return cost, onlyForCost(err)
	})
}

func (e Env) tenantsDelete() *cobra.Command {
	var p adminPort
	var withTopics bool
	return e.buildWith(&p, command{
		use: "delete NAME", short: "Delete a tenant with its users, tokens, ACLs and quotas", asksItself: true, complete: tenantNames,
		examples: []string{"tenants delete acme --delete-topics"},
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&withTopics, "delete-topics", false, "also delete its topics and all their records")
		},
		run: func(ctx context.Context, s *session, args []string) error {
			action := tenant.Delete
			if withTopics {
				action = tenant.DeleteWithTopics
			}
			before, err := tenantRows(ctx, s, &p, report.Tenants, report.TenantsPath, report.Query{})
			if err != nil {
				return err
			}
			ctx = s.cmd.Context() // Neither the cost nor the prompt counts towards --timeout.
			if i := slices.IndexFunc(before, func(t report.Tenant) bool { return t.Name == args[0] }); i >= 0 {
				p.showTenantCost(ctx, s, before[i])
			}
			if err := s.confirm(ctx); err != nil {
				return err
			}
			ctx, cancel := s.step(ctx)
			defer cancel()
			if _, err := p.changeTenant(ctx, s, args[0], action, nil); err != nil {
				return err
			}
			s.warn(freedPrincipals(before, args[0]))
			if p.json {
				return s.printLine(outcome{args[0], "deleted"})
			}
			return s.done("TENANT", "deleted", nil, args[0])
		},
	})
}
