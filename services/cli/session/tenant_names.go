package session

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// The operator writes a tenant's names as @acme/orders, and the cluster stores them with the tenant's prefix, as in _t4k3x9q-orders.
// This file resolves the written names in arguments and flags before a command runs, so that commands see only stored names. For the
// output, Session.ShownTenants turns them back.

// nameFlags are the flags whose values can be a tenant's names.
var nameFlags = map[string]tenantname.Kind{
	"topic": tenantname.Topic, "as": tenantname.Topic, "group": tenantname.Other, "queue": tenantname.Other, "transactional-id": tenantname.Other,
	"client-id": tenantname.Other, "principal": tenantname.User, "user": tenantname.User, "token-owner": tenantname.User,
	"owner": tenantname.User, "renewer": tenantname.User,
}

// nameFlag puts off a value that may be written as @tenant/name, until the cluster can be asked for the tenant's prefix.
type nameFlag struct {
	pflag.Value
	later []string
}

func (f *nameFlag) Set(text string) error {
	// Once one value is put off, the later ones are too, so that they keep their order.
	if !strings.Contains(text, "@") && f.later == nil {
		return f.Value.Set(text)
	}
	f.later = append(f.later, text)
	return nil
}

func (f *nameFlag) String() string { return f.Value.String() + strings.Join(f.later, ",") }

func acceptTenantNames(f *pflag.Flag) {
	if _, isName := nameFlags[f.Name]; isName {
		f.Value = &nameFlag{Value: f.Value}
		f.DefValue = strings.TrimSuffix(f.DefValue, "[]")
	}
}

// Stored returns an argument with stored names in place of written ones. It may have several, after separators as in a,b or User:alice
// or key=value.
func (s *Session) Stored(ctx context.Context, kind tenantname.Kind, text string) (string, error) {
	ctx, cancel := s.Step(ctx)
	defer cancel()
	var out strings.Builder
	for {
		end := strings.IndexAny(text+",", ",:= ")
		name, err := s.storedName(ctx, kind, text[:end])
		out.WriteString(name)
		if err != nil || end == len(text) {
			return out.String(), err
		}
		out.WriteByte(text[end])
		text = text[end+1:]
	}
}

// refusesUnknownTenants reports whether a name that cannot be resolved stops the command: because it would store that name, or
// change other users before it fails at that one. In other commands such a name matches nothing.
func (s *Session) refusesUnknownTenants() bool {
	severalUsers := strings.Contains(s.Cmd.Use, "USER...") && s.Cmd.Flags().NArg() > 1
	return severalUsers || slices.Contains([]string{"set", "add", "create"}, s.Cmd.Name())
}

// storedName resolves one name, and warns of one that only looks like a tenant's.
func (s *Session) storedName(ctx context.Context, kind tenantname.Kind, written string) (string, error) {
	d, err := s.Admin.DirectoryFor(ctx, written)
	if err != nil {
		return written, err
	}
	name, err := d.Resolver().Resolve(kind, written)
	switch {
	case err != nil && s.refusesUnknownTenants():
		return written, errors.New(errcode.Text(err))
	case name != written || !d.ForTenants:
	case d.Inside == "":
		s.Say("warning: %q names a tenant that does not exist, so it is outside all tenants", written)
	case d.Inside == tenantname.TenantIn(written):
		s.Say("warning: %q is taken as it is written: inside your tenant, names do not begin with the tenant's name", written)
	}
	return name, nil
}

// ResolverOfFile is storedName for names that repeat, each of which gets its warning only once.
func (s *Session) ResolverOfFile(ctx context.Context) tenantname.Func {
	type name struct {
		kind    tenantname.Kind
		written string
	}
	known := map[name]string{}
	return func(kind tenantname.Kind, written string) (string, error) {
		if stored, ok := known[name{kind, written}]; ok {
			return stored, nil
		}
		stored, err := s.storedName(ctx, kind, written)
		if err == nil {
			known[name{kind, written}] = stored
		}
		return stored, err
	}
}

// OutputTenants is nil for the formats that scripts read, which have the stored names in their own order.
func (s *Session) OutputTenants() *tenantname.Tenants {
	if !s.ForPeople() {
		return nil
	}
	return s.ShownTenants
}

// AllTenants returns the tenants that the user may know. It asks the cluster when a name first needs that.
func (s *Session) AllTenants(ctx context.Context) *tenantname.Tenants {
	return tenantname.NewTenants(func() map[string]tenant.Prefix {
		ctx, cancel := s.Step(ctx)
		defer cancel()
		return s.Admin.KnownPrefixes(ctx)
	})
}

// SortByShownName reorders a list that is sorted by stored names, if it is going to be a table.
func SortByShownName[T any](s *Session, items []T, storedName func(T) string) {
	if t := s.OutputTenants(); t != nil {
		slices.SortStableFunc(items, func(a, b T) int { return t.Compare(tenantname.Name(storedName(a)), tenantname.Name(storedName(b))) })
	}
}

// verbatim matches the arguments of a usage line that are no names, and those of a copy, which may be in two clusters.
var verbatim = regexp.MustCompile(`^\[?(VALUE|FILE|SOURCE|TARGET)`)

// placeholder returns the word of the usage line that stands for an argument.
func placeholder(use string, arg int) string {
	words := strings.Fields(use)
	return words[min(arg+1, len(words)-1)]
}

// resolveTenants puts stored names into the arguments and flags. Whoever may not list the tenants reads stored names,
// except for the tenants that the command names.
func (s *Session) resolveTenants(ctx context.Context, args []string) (err error) {
	resolve := func(_ tenantname.Kind, text string) (string, error) { return text, nil }
	if s.Cmd.HasParent() && s.Cmd.Parent().Name() != "tenants" { // Those commands show the prefix itself.
		resolve = func(kind tenantname.Kind, text string) (string, error) { return s.Stored(ctx, kind, text) }
		s.ShownTenants = s.AllTenants(ctx)
	}
	for i, arg := range args {
		switch word := placeholder(s.Cmd.Use, i); {
		case strings.HasPrefix(word, "USER"):
			args[i], err = resolve(tenantname.User, arg)
		case !verbatim.MatchString(word):
			args[i], err = resolve(tenantname.Other, arg)
		}
		if err != nil {
			return err
		}
	}
	s.Cmd.Flags().Visit(func(f *pflag.Flag) {
		if value, ok := f.Value.(*nameFlag); ok && err == nil {
			err = value.resolve(f.Name, resolve)
		}
	})
	return err
}

func (f *nameFlag) resolve(name string, resolve tenantname.Func) error {
	for _, text := range f.later {
		stored, err := resolve(nameFlags[name], text)
		if err != nil {
			return err
		}
		if name == "user" && stored == "*" && text != stored { // Inside a tenant nothing is left to tell it from a user called *.
			return Usagef("--user %q: inside your tenant, write --default-user", text)
		}
		if err := f.Value.Set(stored); err != nil {
			return Usagef("--%s %q: %v", name, text, err)
		}
	}
	f.later = nil
	return nil
}
