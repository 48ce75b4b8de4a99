package naming

import (
	"cmp"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// ResolveTenant resolves, in place, the lists of principals among the changes to a tenant's configs.
func ResolveTenant(image metadata.Reader, name string, changes map[string]string) error {
	before := image.Tenants().Named(name)
	if before == nil {
		before = &tenant.Tenant{Name: name, Prefix: tenant.Prefix(changes[tenant.PrefixKey])}
	}
	var superUsersErr, membersErr error
	if list := changes[tenant.SuperUsersKey]; list != "" {
		changes[tenant.SuperUsersKey], superUsersErr = superUsers(image, before, list)
	}
	if list := changes["principals"]; list != "" {
		changes["principals"], membersErr = members(image, before, list)
	}
	return cmp.Or(superUsersErr, membersErr)
}

// superUsers resolves a new value of a tenant's super.users. The tenant is the one before the change.
func superUsers(image metadata.Reader, t *tenant.Tenant, list string) (string, error) {
	resolver := tenantname.Resolver{Inside: t, IsLiteral: func(name string) bool {
		isListed := slices.ContainsFunc(t.SuperUsers, func(old string) bool { return strings.HasSuffix(old, ":"+name) })
		return isListed || image.HasScramUser(t.Prefix.Add(name)) || slices.Contains(t.Principals, principal.User(name))
	}}
	return tenantname.Func(resolver.Resolve).Principals(list)
}

// members resolves a new value of a tenant's principals, which are users outside all tenants.
func members(image metadata.Reader, t *tenant.Tenant, list string) (string, error) {
	resolver := tenantname.Resolver{Strict: true, IsLiteral: func(name string) bool {
		return image.HasScramUser(name) || slices.Contains(t.Principals, principal.User(name))
	}}
	resolved, err := tenantname.Func(resolver.Resolve).Principals(list)
	if err != nil {
		return list, errcode.InvalidConfig.Errorf("principals=%.200s: expected users outside all tenants, because a tenant's user belongs "+
			"to its own tenant alone. For a user whose name really begins with an @, double the @.", list)
	}
	return resolved, nil
}
