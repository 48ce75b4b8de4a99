package tenantname

import (
	"cmp"
	"maps"
	"regexp"
	"strings"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file applies a Func, which resolves one name, to the things that contain names: principals, ACLs, the entities of quotas, and
// dead-letter topics. Written is a name as the client has sent it, such as @acme/alice, and meant is the resolved one, such as
// _t4k3x9q-alice.

// Principal resolves the name in a principal such as User:@acme/alice.
func (resolve Func) Principal(written string) (string, error) {
	kind, name, isPrincipal := strings.Cut(written, ":")
	if !isPrincipal {
		return written, nil
	}
	name, err := resolve(User, name)
	return kind + ":" + name, err
}

// Principals resolves a list with semicolons.
func (resolve Func) Principals(list string) (string, error) {
	items := strings.Split(list, ";")
	for i, item := range items {
		written := strings.TrimSpace(item)
		meant, err := resolve.Principal(written)
		if err != nil {
			return list, err
		}
		items[i] = strings.Replace(item, written, meant, 1)
	}
	return strings.Join(items, ";"), nil
}

// Resource resolves the name of an ACL's resource.
func (resolve Func) Resource(kind acl.ResourceType, written string) (string, error) {
	switch kind {
	case acl.User:
		return resolve.Principal(written)
	case acl.Topic:
		return resolve(Topic, written)
	default:
		return resolve(Other, written)
	}
}

// ACL resolves a rule, and returns it in the form in which it applies.
func (resolve Func) ACL(b acl.Binding) (acl.Binding, error) {
	var principalErr, resourceErr error
	b.Principal, principalErr = resolve.Principal(b.Principal)
	b.Name, resourceErr = resolve.Resource(b.Type, b.Name)
	b = WithinTenant(b)
	return b, cmp.Or(principalErr, resourceErr, CheckACL(b))
}

// ResourceTenant returns the prefix in the name of an ACL's resource; empty for none.
func ResourceTenant(p acl.Pattern) tenant.Prefix {
	if p.Type == acl.User {
		return tenant.PrefixOfPrincipal(p.Name)
	}
	return tenant.PrefixOf(p.Name)
}

// WithinTenant returns the rule that the operator means by naming a tenant in both the principal and the resource. A rule belongs to
// its principal's tenant, and names resources as that tenant does. With a prefix there it would never apply, not even as a denial.
func WithinTenant(b acl.Binding) acl.Binding {
	prefix := tenant.PrefixOfPrincipal(b.Principal)
	if prefix == "" || prefix != ResourceTenant(b.Pattern) {
		return b
	}
	switch {
	case b.Type == acl.User:
		b.Name = prefix.CutFromPrincipal(b.Name)
	case b.Name != string(prefix): // The name must not become empty, which in a filter matches everything.
		b.Name = prefix.Cut(b.Name)
	case b.PatternType == acl.Prefixed:
		b.Name = acl.Wildcard
		b.PatternType = acl.Literal
	}
	return b
}

// CheckACL refuses a resolved rule that can never apply because of the tenants that it names.
func CheckACL(b acl.Binding) error {
	invalid := errcode.InvalidRequest.Errorf
	kind, name, _ := strings.Cut(b.Principal, ":")
	switch {
	case tenant.PrefixOf(kind) != "" || TenantIn(kind) != "":
		return invalid("The principal %.200q matches nobody: the type comes first, as in Group:@TENANT/ops.", b.Principal)
	case tenant.IsPrefix(name):
		return invalid("The principal %.200q matches nobody: expected a name after the tenant, or * for all its users.", b.Principal)
	case tenant.PrefixOf(name) != "" && ResourceTenant(b.Pattern) != "":
		return invalid("%.200q matches nothing for %.200q, who sees only its own tenant: expected the name that the tenant uses.",
			b.Name, b.Principal)
	}
	return nil
}

// Entity is whom a quota is for. It maps "user", "client-id" or "ip" to a name, or to nil for the default.
type Entity = map[string]*string

// The parts of an Entity that can be a tenant's.
const (
	UserPart     = "user"
	ClientIDPart = "client-id"
)

// Entity resolves the names of a quota's entity. CompleteEntity is the next step.
func (resolve Func) Entity(written Entity) (Entity, error) {
	meant := maps.Clone(written)
	if user := written[UserPart]; user != nil {
		name, err := resolve(User, *user)
		if err != nil {
			return written, err
		}
		meant[UserPart] = &name
		if name != *user && (name == "" || name == acl.Wildcard) { // A tenant has named all its users.
			meant[UserPart] = nil
		}
	}
	if id := written[ClientIDPart]; id != nil {
		name, err := resolve(Other, *id)
		if err != nil {
			return written, err
		}
		// A user outside all tenants has no tenant's clients, but may well send such an id.
		if user := meant[UserPart]; user == nil || tenant.PrefixOf(*user) != "" || tenant.PrefixOf(name) == "" {
			meant[ClientIDPart] = &name
		}
	}
	return meant, nil
}

// CompleteEntity returns an entity in the form in which gateways look it up. If one part is a tenant's, both have its prefix, and
// the bare prefix is its default. With an error the entity is unchanged.
func CompleteEntity(e Entity) (Entity, error) {
	user := *cmp.Or(e[UserPart], new(""))
	id := *cmp.Or(e[ClientIDPart], new(""))
	owner := cmp.Or(tenant.PrefixOf(id), tenant.PrefixOf(user))
	if owner == "" {
		return e, nil
	}
	if user != "" && !owner.Owns(user) {
		return e, errcode.InvalidRequest.Errorf("No client has both the user %.200q and the client id %.200q: expected names of one tenant.", user, id)
	}
	complete := maps.Clone(e)
	for part, name := range map[string]string{UserPart: user, ClientIDPart: id} {
		switch given, isSet := e[part]; {
		case !isSet, given != nil && name == "": // The controller refuses an empty name.
		case name == owner.Add(acl.Wildcard):
			complete[part] = new(string(owner))
		default:
			complete[part] = new(owner.Add(owner.Cut(name)))
		}
	}
	return complete, nil
}

// DeadLetterTopic resolves the dead-letter topic of a group whose own name is resolved. A tenant's group names it as the tenant does.
func (resolve Func) DeadLetterTopic(group, written string) (string, error) {
	topic, err := resolve(Topic, strings.TrimSpace(written))
	owner := tenant.PrefixOf(group)
	switch {
	case err != nil:
		return written, err
	case owner != "" && tenant.PrefixOf(topic) != "" && !owner.Owns(topic):
		return written, errcode.InvalidConfig.Errorf("The dead-letter topic %.200q is not in the tenant of group %.200q.", topic, group)
	}
	return strings.Replace(written, strings.TrimSpace(written), owner.Cut(topic), 1), nil
}

// startOfAlternative finds either spelling of a tenant where a name begins in a regular expression.
var startOfAlternative = regexp.MustCompile(`(?:^|[|(:])\^?(?:@([a-z0-9-]+)\\?/|(_t\d[a-z0-9]{5}-))`)

// InExpression returns the tenants that a regular expression spells as @acme/, and whether it has any tenant's prefix.
func InExpression(expression string) (names []string, hasPrefix bool) {
	for _, found := range startOfAlternative.FindAllStringSubmatch(expression, -1) {
		if found[1] == "" {
			hasPrefix = true
		} else {
			names = append(names, found[1])
		}
	}
	return names, hasPrefix
}
