package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Files name a tenant's resources as people do, such as @acme/orders. The cluster stores them under the tenant's prefix, which is
// another one in each cluster. This file resolves the written names into the stored ones before a plan is made. Two cases make that
// harder:
//   - The files may create the tenant, which then has no prefix yet. Its resources await it: they keep their written names in the plan,
//     and resolveAwaited resolves them once the tenant exists.
//   - The cluster may already have a resource that is literally called @acme/orders. The name then keeps meaning that resource, with a
//     warning.

// resolution turns the names in files into those of one cluster.
type resolution struct {
	Target
	// upcoming has a stand-in for the prefix of each tenant that the files declare, in case that the cluster lacks it yet.
	upcoming map[string]tenant.Prefix
	// listed has all that the cluster has of a kind. It is read only for a name that may be a tenant's.
	listed   map[Kind]resources
	warnings []error
}

// resolveNames fills m.declared with the resources of m.written under their stored names.
func (t Target) resolveNames(ctx context.Context, m *Manifest) error {
	x := &resolution{Target: t, upcoming: map[string]tenant.Prefix{}, listed: map[Kind]resources{}}
	for i, r := range m.written.of(Tenant) {
		x.upcoming[r.name] = tenant.Prefix(fmt.Sprintf("_t%06d-", i))
	}
	m.declared = resources{}
	var errs []error
	for _, kind := range Kinds() {
		for _, written := range m.written.of(kind) {
			r, err := x.resource(ctx, written)
			if err != nil && !isRefusal(err) {
				return written.at.errorf("%w", err)
			}
			if first := m.declared[r.id]; err == nil && first != nil && kind != ACL {
				err = fmt.Errorf("%s is declared twice, first at %s", written, first.at)
			}
			if err != nil {
				errs = append(errs, written.at.errorf("%w", err))
			}
			m.declared[r.id] = r
		}
		for _, pattern := range m.manages[kind] {
			if tenantname.TenantIn(pattern[strings.IndexAny(pattern, ":=")+1:]) != "" && x.hasTenants(ctx) {
				x.warnings = append(x.warnings, fmt.Errorf("manages: %q prunes nothing of a tenant; that needs files with the tenant's own names "+
					"and credentials", pattern))
			}
		}
	}
	m.nameWarnings = x.warnings
	return errors.Join(errs...)
}

// isRefusal tells a mistake in a name from a failure to ask the cluster.
func isRefusal(err error) bool {
	return errcode.Of(err) == errcode.InvalidRequest || errcode.Of(err) == errcode.InvalidConfig
}

func (t Target) hasTenants(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	d, _ := t.Admin.Directory(ctx, "") // It decides only about a warning.
	return d.ForTenants
}

// live returns what the cluster has under the very name, or nil.
func (x *resolution) live(ctx context.Context, key id) (*resource, error) {
	if x.listed[key.kind] == nil {
		found := resources{}
		none := selection{matches: func(string) bool { return false }}
		if err := x.list(ctx, found, key.kind, none); err != nil && !absent(err) {
			return nil, fmt.Errorf("read the cluster's %s: %w", key.kind.Section(), err)
		}
		x.listed[key.kind] = found
	}
	return x.listed[key.kind][key], nil
}

// isStored reports whether the cluster has a resource under the names that its file has.
func (x *resolution) isStored(ctx context.Context, written *resource) (bool, error) {
	if tenant.PrefixOfPrincipal(written.acl.Principal) != "" { // Lists leave a tenant's rules out.
		found, err := x.Admin.ACLs(ctx, written.acl)
		return slices.Contains(found, written.acl), err
	}
	found, err := x.live(ctx, written.id)
	return found != nil, err
}

// resource resolves the names of one resource. If the cluster has a resource under the written names themselves, it returns the
// resource as it is written.
func (x *resolution) resource(ctx context.Context, written *resource) (*resource, error) {
	ctx, cancel := context.WithTimeout(ctx, x.Timeout)
	defer cancel()
	if written.kind == Tenant {
		return x.tenant(ctx, written)
	}
	var awaited string
	r, refusal := written.resolved(func(kind tenantname.Kind, name string) (string, error) {
		meant, err := x.name(ctx, written.at, kind, name)
		if owner := tenantname.TenantIn(name); x.upcoming[owner] != "" && x.upcoming[owner].Owns(meant) {
			awaited = owner
		}
		return meant, err
	})
	if refusal != nil && !isRefusal(refusal) {
		return r, refusal
	}
	// The cluster completes the entity of a quota whenever it is set, so an incomplete one cannot be kept.
	canBeKept := written.kind != Quota || strings.Contains(written.name, "=@")
	if (r.id != written.id || refusal != nil && written.kind != Group) && canBeKept {
		stored, err := x.isStored(ctx, written)
		if stored {
			const text = "%s is stored as it is written, and so does not apply to a tenant; see 'chancery diagnose'"
			x.warnings = append(x.warnings, written.at.errorf(text, written))
		}
		if stored || err != nil {
			return written, err
		}
	}
	if awaited != "" {
		r.id = written.id
		r.settings = written.settings
		r.awaits = awaited
	}
	return r, refusal
}

// name resolves one name, also that of a tenant which the files have yet to create. A user who really has the written name keeps it.
func (x *resolution) name(ctx context.Context, at Place, kind tenantname.Kind, written string) (string, error) {
	owner := tenantname.TenantIn(written)
	d, err := x.Admin.DirectoryFor(ctx, written)
	if err != nil || owner == "" {
		return written, err
	}
	resolver := d.Resolver()
	resolver.PrefixOf = func(name string) tenant.Prefix { return cmp.Or(d.Prefixes[name], x.upcoming[name]) }
	resolver.Strict = resolver.Strict || d.Inside == "" && (d.ForTenants || len(x.upcoming) > 0)
	if x.upcoming[owner] != "" {
		resolver.IsLiteral = nil // It was made for a tenant that does not exist.
	}
	meant, refusal := resolver.Resolve(kind, written)
	if kind != tenantname.User || meant == written && refusal == nil {
		return meant, refusal
	}
	namesake, err := x.live(ctx, id{User, written})
	if namesake != nil {
		x.warnings = append(x.warnings, at.errorf("%q means the user who really has that name; see 'chancery diagnose'", written))
		return written, nil
	}
	if err != nil {
		return meant, err
	}
	return meant, refusal
}

// tenant handles a tenant's lists of principals, which the controller resolves itself when they are set. If a written list means the
// same as the stored one, it is replaced by that, so that the plan shows no change.
func (x *resolution) tenant(ctx context.Context, written *resource) (*resource, error) {
	r := written.clone()
	for key, resolver := range map[string]tenantname.Resolver{
		tenant.SuperUsersKey: {Inside: &tenant.Tenant{Name: r.name}}, "principals": {Strict: true},
	} {
		v := r.settings[key]
		if !strings.Contains(v.text, ":@") {
			continue
		}
		have, err := x.live(ctx, r.id)
		if have == nil {
			return r, err
		}
		stored := have.settings[key].text
		resolver.IsLiteral = func(name string) bool { return strings.Contains(stored+";", ":"+name+";") }
		if meant, _ := tenantname.Func(resolver.Resolve).Principals(v.text); meant == stored { // The controller reports a mistake.
			v.text = stored
			r.settings[key] = v
		}
	}
	return r, nil
}

func (r *resource) clone() *resource {
	c := *r
	c.settings = maps.Clone(r.settings)
	c.original = r
	return &c
}

// asWritten returns a resource with the names that its file has.
func (r *resource) asWritten() *resource { return cmp.Or(r.original, r) }

// resolved returns a copy with the names that are meant.
func (r *resource) resolved(resolve tenantname.Func) (c *resource, err error) {
	c = r.clone()
	switch r.kind {
	case Topic:
		c.name, err = resolve(tenantname.Topic, r.name)
	case User:
		c.name, err = resolve(tenantname.User, r.name)
	case Group, ClientMetrics:
		c.name, err = resolve(tenantname.Other, r.name)
		if v, isSet := c.settings[configdef.DeadLetterTopicConfig]; isSet && err == nil {
			v.text, err = resolve.DeadLetterTopic(c.name, v.text)
			c.settings[configdef.DeadLetterTopicConfig] = v
		}
	case Schema:
		c.name, err = resolve(tenantname.Other, r.name)
		if c.name != r.name && tenant.PrefixOf(c.name) != "" {
			err = errcode.InvalidRequest.Errorf("%s belongs in its tenant's registry: apply it with the tenant's credentials", r)
		}
	case Quota:
		c.entity, err = r.entity.Resolved(resolve)
		c.name = c.entity.String()
	case ACL:
		c.acl, err = r.acl.Resolved(resolve)
		c.name = aclName(c.acl)
	default: // The others name a tenant in a setting of their own.
	}
	return c, err
}

// resolveAwaited gives changes the prefixes of the tenants that earlier changes have created.
func (t Target) resolveAwaited(ctx context.Context, batch []*Change) error {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	for _, c := range batch {
		if c.resource.awaits == "" {
			continue
		}
		if err := t.awaitTenant(ctx, c.resource.awaits); err != nil {
			return c.resource.at.errorf("wait for the new tenant %s: %w", c.resource.awaits, err)
		}
		r, err := c.resource.asWritten().resolved(t.Admin.ResolveName(ctx))
		if err != nil {
			return r.at.errorf("%w", err)
		}
		c.resource = r
		c.Name = r.name
		for i, s := range c.Settings {
			if s.Key == configdef.DeadLetterTopicConfig {
				c.Settings[i].value = r.settings[s.Key].text
			}
		}
	}
	return nil
}

// awaitTenant waits because the gateway that answers may be behind the one that has created the tenant.
func (t Target) awaitTenant(ctx context.Context, name string) error {
	for {
		d, err := t.Admin.Directory(ctx, name)
		if err != nil || d.Prefixes[name] != "" {
			return err
		}
		t.Admin.ForgetTenants()
		if err := lifecycle.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}
