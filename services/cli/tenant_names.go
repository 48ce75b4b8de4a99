package cli

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/kafka/report"
)

// nameFlags are the flags whose values can be a tenant's names.
var nameFlags = []string{"topic", "group", "transactional-id", "principal", "user", "client-id", "token-owner", "queue", "owner", "renewer"}

// nameFlag puts off a value that may be written as @tenant/name, until the cluster can be asked for the tenant's prefix.
type nameFlag struct {
	pflag.Value
	later []string
}

func (f *nameFlag) Set(text string) error {
	if !strings.Contains(text, "@") && f.later == nil {
		return f.Value.Set(text)
	}
	f.later = append(f.later, text)
	return nil
}

func (f *nameFlag) String() string { return f.Value.String() + strings.Join(f.later, ",") }

func acceptTenantNames(f *pflag.Flag) {
	if slices.Contains(nameFlags, f.Name) {
		f.Value, f.DefValue = &nameFlag{Value: f.Value}, strings.TrimSuffix(f.DefValue, "[]")
	}
}

// stored only warns of a mistyped tenant, because a group or user may really have a name such as @scope/app.
func (s *session) stored(text string) string {
	if s.tenantNames.Unknown(text) {
		s.say("warning: %q names a tenant that does not exist, so it is outside all tenants", text)
	}
	if s.tenantNames.NamesOwnTenant(text) {
		s.say("warning: %q is taken as it is written: inside your tenant, names do not begin with the tenant's name", text)
	}
	return s.tenantNames.Stored(text)
}

// sortByShownName reorders a list that is sorted by stored names, if it is going to be a table. The other formats have the stored
// names, and so keep their order.
func sortByShownName[T any](s *session, items []T, storedName func(T) string) {
	if s.forPeople() {
		slices.SortStableFunc(items, kafkaadmin.ByShownName(s.tenantNames, storedName))
	}
}

// verbatim matches the arguments of a usage line that are no names, and those of a copy, which may be in two clusters.
var verbatim = regexp.MustCompile(`^\[?(VALUE|FILE|SOURCE|TARGET)`)

// resolveTenants puts stored names into the arguments and flags. Whoever may not list the tenants reads and writes stored names.
func (s *session) resolveTenants(ctx context.Context, args []string) (err error) {
	if s.cmd.HasParent() && s.cmd.Parent().Name() != "tenants" { // Those commands show the prefix itself.
		s.tenantNames = kafkaadmin.NewTenantNames(func() []report.Tenant {
			ctx, cancel := s.step(ctx)
			defer cancel()
			tenants, _ := report.Tenants.Get(ctx, s.client, report.Query{})
			return tenants.Rows
		})
	}
	words := strings.Fields(s.cmd.Use)
	for i, arg := range args {
		if !verbatim.MatchString(words[min(i+1, len(words)-1)]) {
			args[i] = s.stored(arg)
		}
	}
	s.cmd.Flags().Visit(func(f *pflag.Flag) {
		if value, ok := f.Value.(*nameFlag); ok {
			for _, text := range value.later {
				if invalid := value.Value.Set(s.stored(text)); invalid != nil {
					err = usagef("--%s %q: %v", f.Name, text, invalid)
				}
			}
		}
	})
	return err
}
