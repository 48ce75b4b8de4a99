package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A tenant's topics, groups and users are stored under names that begin with the tenant's prefix. People write such a name with the
// tenant's name instead, as in @acme/alice. To resolve a name is to turn the written form into the stored one, for which this file
// fetches and caches the tenants' prefixes.
//
// The cluster resolves names too, for the sake of Kafka's own tools. So a resolved name that still looks like a written one is escaped
// before it is sent.

// Directory is what a cluster says about the names of its tenants. That of Apache Kafka is empty.
type Directory struct {
	report.Directory
	// Resolves is false for Apache Kafka, which takes each name as it is written.
	Resolves bool
}

// directories keeps the answers, by the tenant that was asked for.
type directories struct {
	mu     sync.Mutex
	byName map[string]Directory
}

// ForgetTenants has the cluster asked again, after tenants have changed.
func (a *Admin) ForgetTenants() {
	a.directories.mu.Lock()
	defer a.directories.mu.Unlock()
	clear(a.directories.byName)
}

// Directory returns all tenants that the user may list, or else what the cluster says about one of them.
func (a *Admin) Directory(ctx context.Context, tenantName string) (Directory, error) {
	all, err := a.cachedDirectory(ctx, "")
	if err != nil || !all.ForTenants || all.Prefixes[tenantName] != "" {
		return all, err
	}
	return a.cachedDirectory(ctx, tenantName)
}

// KnownPrefixes returns, by name, the tenants that the user may list, and those that the cluster has resolved one by one.
func (a *Admin) KnownPrefixes(ctx context.Context) map[string]tenant.Prefix {
	_, _ = a.cachedDirectory(ctx, "") // A stored name is right too, and only harder to read.
	a.directories.mu.Lock()
	defer a.directories.mu.Unlock()
	prefixes := map[string]tenant.Prefix{}
	for _, d := range a.directories.byName {
		maps.Copy(prefixes, d.Prefixes)
	}
	return prefixes
}

func (a *Admin) cachedDirectory(ctx context.Context, tenantName string) (Directory, error) {
	a.directories.mu.Lock()
	defer a.directories.mu.Unlock()
	if d, ok := a.directories.byName[tenantName]; ok {
		return d, nil
	}
	d, err := a.askForDirectory(ctx, tenantName)
	if err == nil {
		a.directories.byName[tenantName] = d
	}
	return d, err
}

func lacksReport(err error) bool { return errors.Is(err, report.ErrUnsupported) || Unsupported(err) }

func (a *Admin) askForDirectory(ctx context.Context, tenantName string) (Directory, error) {
	result, err := report.TenantDirectory.Get(ctx, a.client, report.TenantQuery{TenantName: tenantName})
	if len(result.Rows) > 0 {
		return Directory{Directory: result.Rows[0], Resolves: true}, nil
	}
	if lacksReport(err) {
		return Directory{}, nil
	}
	return Directory{}, err
}

// Resolver decides as the cluster does, with one difference: to the operator, @acme/alice is always the user of an existing tenant
// acme, and a namesake is @@acme/alice.
func (d Directory) Resolver() tenantname.Resolver {
	r := tenantname.Resolver{
		Strict:   d.ForTenants,
		PrefixOf: func(name string) tenant.Prefix { return d.Prefixes[name] },
		IsLiteral: func(written string) bool {
			return d.Prefixes[tenantname.TenantIn(written)] == "" && slices.Contains(d.Users, written)
		},
	}
	if d.Inside != "" {
		r.Inside = &tenant.Tenant{Name: d.Inside}
	}
	return r
}

// DirectoryFor returns the directory that resolves a name. It asks the cluster only for a name that begins with a tenant's.
func (a *Admin) DirectoryFor(ctx context.Context, written string) (Directory, error) {
	owner := tenantname.TenantIn(written)
	if owner == "" {
		return Directory{}, nil
	}
	d, err := a.Directory(ctx, owner)
	if err != nil {
		return d, fmt.Errorf("cannot resolve %.200q: %w", written, err)
	}
	return d, nil
}

// ResolveName turns what people write into the names that all other methods take.
func (a *Admin) ResolveName(ctx context.Context) tenantname.Func {
	return func(kind tenantname.Kind, written string) (string, error) {
		d, err := a.DirectoryFor(ctx, written)
		if err != nil {
			return written, err
		}
		return d.Resolver().Resolve(kind, written)
	}
}

// escape keeps the cluster from resolving a name a second time.
func (a *Admin) escape(ctx context.Context) tenantname.Func {
	return func(kind tenantname.Kind, name string) (string, error) {
		d, err := a.DirectoryFor(ctx, name)
		if !d.Resolves {
			return name, err
		}
		return d.Resolver().Escape(kind, name), nil
	}
}

// escapeAll returns names as they are sent, and each name by what is sent for it.
func escapeAll(escape tenantname.Func, kind tenantname.Kind, names []string) (sent []string, bySent map[string]string, _ error) {
	bySent = make(map[string]string, len(names))
	for _, name := range names {
		escaped, err := escape(kind, name)
		if err != nil {
			return nil, nil, err
		}
		sent = append(sent, escaped)
		bySent[escaped] = name
	}
	return sent, bySent, nil
}
