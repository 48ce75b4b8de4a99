package quotas

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/cli/session"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// entityFlags declares the flags that say whom a quota is for, and returns the entity that they fill in when they are parsed.
func entityFlags(f *pflag.FlagSet) kafkaadmin.QuotaEntity {
	entity := kafkaadmin.QuotaEntity{}
	for _, flag := range [][2]string{{"user", "a user's `NAME`"}, {"client-id", "a client `ID`"}, {"ip", "an IP `ADDRESS`"}} {
		kind := flag[0]
		set := func(name *string) error {
			if old, ok := entity[kind]; ok && output.Cell(old) != output.Cell(name) {
				return fmt.Errorf("expected one --%s or --default-%[1]s", kind)
			}
			entity[kind] = name
			return nil
		}
		f.Func(kind, flag[1], func(name string) error { return set(&name) })
		f.BoolFunc("default-"+kind, "the default for each "+kind, func(text string) error {
			if on, err := strconv.ParseBool(text); !on {
				return err
			}
			return set(nil)
		})
	}
	return entity
}

func quotaKeys(context.Context, *session.Session, []string) []string { return kafkaadmin.QuotaKeys() }

func isByteRate(key string) bool { return units.Of(key) == units.BytesPerSecond }

func parseQuota(arg string) (string, float64, error) {
	key, text, _ := strings.Cut(arg, "=")
	value, err := kafkaadmin.ParseQuota(key, text)
	if err != nil {
		return "", 0, session.Usagef("%q is not KEY=NUMBER, such as producer_byte_rate=10MiB", arg)
	}
	return key, value, nil
}

const noEntity = "expected --user, --client-id, --ip or one of their --default flags"

// quotasOf finds the quotas of an entity as it is written, or else in the form in which 'quotas set' stores it.
func quotasOf(ctx context.Context, s *session.Session, entity kafkaadmin.QuotaEntity) ([]kafkaadmin.Quota, error) {
	quotas, err := s.Admin.Quotas(ctx, entity)
	complete, _ := tenantname.CompleteEntity(entity) // It is then unchanged.
	if err != nil || len(quotas) > 0 || kafkaadmin.QuotaEntity(complete).String() == entity.String() {
		return quotas, err
	}
	return s.Admin.Quotas(ctx, complete)
}

func quotasList(f *pflag.FlagSet) session.Command {
	entity := entityFlags(f)
	return session.Command{
		Use: "list", Short: "List the quotas that are set", Examples: []string{"quotas list", "quotas list --user alice"},
		Run: func(ctx context.Context, s *session.Session, _ []string) error {
			quotas, err := quotasOf(ctx, s, entity)
			slices.SortStableFunc(quotas, func(a, b kafkaadmin.Quota) int { return s.OutputTenants().Compare(a.Entity, b.Entity) })
			return session.List(s, "quotas", quotas, err, "ENTITY QUOTA VALUE | EXACT", func(q kafkaadmin.Quota) output.Row {
				exact := strconv.FormatFloat(q.Value, 'f', -1, 64)
				if isByteRate(q.Key) {
					return output.Row{q.Entity, q.Key, phrase.SizeCell(q.Value) + "/s", exact}
				}
				return output.Row{q.Entity, q.Key, exact, exact}
			})
		},
	}
}

func quotasSet(f *pflag.FlagSet) session.Command {
	entity := entityFlags(f)
	return session.Command{
		Use: "set KEY=VALUE...", Short: "Set quotas for a user, a client id, both, or an IP address", Risky: true,
		Long: `The keys are:

  producer_byte_rate, consumer_byte_rate   bytes a second, such as 10MiB
  request_percentage                       percent of one thread's time
  controller_mutation_rate                 partitions created or deleted a second
  connection_creation_rate                 connections a second, for an IP address`,
		Examples: []string{"quotas set --user alice producer_byte_rate=10MiB", "quotas set --default-ip connection_creation_rate=50"},
		Complete: quotaKeys,
		Run: func(ctx context.Context, s *session.Session, args []string) error {
			if len(entity) == 0 {
				return session.Usagef(noEntity)
			}
			values := map[string]*float64{}
			for _, arg := range args {
				key, value, err := parseQuota(arg)
				if err != nil {
					return err
				}
				values[key] = &value
			}
			if err := s.HandleObjections(s.Admin.CheckQuota(ctx, entity)); err != nil {
				return err
			}
			if err := alterQuotas(ctx, s, entity, values, "set"); err != nil {
				return err
			}
			// The quotas are set, so it is no failure that Apache Kafka lacks the report.
			scopes, _ := report.QuotaScope.Get(ctx, s.Client, report.Query{})
			for _, scope := range scopes.Rows {
				for _, line := range quotaTotals(scope, values) {
					s.Say("%s", line)
				}
			}
			return nil
		},
	}
}

// quotaTotals has a sentence for each quota that applies at each gateway by itself, so that clients can use a multiple of its value.
func quotaTotals(scope report.Scope, values map[string]*float64) (lines []string) {
	if scope.Gateways < 2 {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		followsScope := isByteRate(key) || key == "request_percentage"
		perGateway := key == "connection_creation_rate" || followsScope && !scope.Cluster
		if !perGateway {
			continue
		}
		total := quotaValue(key, *values[key]*float64(scope.Gateways))
		line := fmt.Sprintf("%s applies at each of the %d gateways, so the total is %s.", key, scope.Gateways, total)
		if followsScope {
			line += " With quota.scope=cluster they would share one quota."
		}
		lines = append(lines, line)
	}
	return lines
}

func quotaValue(key string, value float64) string {
	if isByteRate(key) {
		return phrase.SizeCell(value) + "/s"
	}
	return quotaRate(value)
}

func quotasDelete(f *pflag.FlagSet) session.Command {
	entity := entityFlags(f)
	return session.Command{
		Use: "delete [KEY...]", Short: "Delete the given quotas of an entity, or all", Destructive: true,
		Examples: []string{"quotas delete --user alice producer_byte_rate"}, Complete: quotaKeys,
		Run: func(ctx context.Context, s *session.Session, keys []string) error {
			if len(entity) == 0 {
				return session.Usagef(noEntity)
			}
			values := map[string]*float64{}
			quotas, err := quotasOf(ctx, s, entity)
			if err != nil {
				return err
			}
			for _, q := range quotas {
				if len(q.Entity) == len(entity) && (len(keys) == 0 || slices.Contains(keys, q.Key)) {
					values[q.Key] = nil
					entity = q.Entity
				}
			}
			if len(values) < max(1, len(keys)) {
				return errors.New(entity.String() + " has no such quota: see 'chancery quotas list'")
			}
			return alterQuotas(ctx, s, entity, values, "deleted")
		},
	}
}

func alterQuotas(ctx context.Context, s *session.Session, entity kafkaadmin.QuotaEntity, values map[string]*float64, status string) error {
	return s.DoneUnless(s.Admin.AlterQuotas(ctx, entity, values, s.DryRun), "QUOTA", status, slices.Sorted(maps.Keys(values))...)
}
