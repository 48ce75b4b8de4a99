// Package naming resolves names such as @acme/shop in the requests that manage users, ACLs, quotas, tokens and the configs of groups,
// on every listener. For the operator, @acme/shop means the name shop with the prefix of the tenant acme.
//
// A name is literal if something is stored under exactly that text, such as a user who was created as "@acme/shop" before the tenant
// existed. A literal name is not resolved, so what is stored keeps its meaning and can still be deleted.
//
// Package tenantname has the rules. This package must never authorize or execute a request.
package naming

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// Scope resolves the names that one client writes, against one image.
type Scope struct {
	image    metadata.Reader
	prefix   tenant.Prefix
	resolver tenantname.Resolver
	// Each of these functions scans the image once, at its first call. They are called only for a name that looks like a tenant's.
	literals         func() map[literal]bool
	literalResources func() map[resourceKey][]acl.Binding
}

// literal is a stored name that looks like a tenant's, such as @acme/shop. owner is the tenant that has stored it, or empty for the
// operator, and name lacks the owner's prefix. A client sees only its own literals, so nothing that a tenant stores changes what
// another client's names mean.
type literal struct {
	in    place
	owner tenant.Prefix
	name  string
}

// place is the kind of metadata in which a name is stored: users, the principals of ACLs, quotas, or the owners of tokens.
type place int8

const (
	inUsers place = iota
	inPrincipals
	inQuotaUsers
	inClientIDs
	inTokens
)

// NewScope returns the scope of a client in a tenant, or of the operator for the empty prefix.
func NewScope(image metadata.Reader, client tenant.Prefix, hasTenantListeners bool) *Scope {
	s := &Scope{image: image, prefix: client}
	s.literals = sync.OnceValue(func() map[literal]bool { return findLiterals(image) })
	s.literalResources = sync.OnceValue(func() map[resourceKey][]acl.Binding { return findLiteralResources(image) })
	if client != "" {
		s.resolver.Inside = image.Tenants().Get(client)
		return s
	}
	s.resolver = tenantname.ForOperator(image.Tenants())
	s.resolver.Strict = s.resolver.Strict || hasTenantListeners
	return s
}

func looksLikeTenants(name string) bool {
	return tenantname.TenantIn(name) != "" || tenant.PrefixOf(name) != ""
}

func findLiterals(image metadata.Reader) map[literal]bool {
	all := map[literal]bool{}
	add := func(in place, stored string) {
		if owner := tenant.PrefixOf(stored); looksLikeTenants(owner.Cut(stored)) {
			all[literal{in, owner, owner.Cut(stored)}] = true
		}
	}
	for _, credential := range image.ScramCredentials() {
		add(inUsers, credential.Name)
	}
	for _, t := range image.Tenants().All() {
		for _, member := range t.Principals {
			add(inUsers, clientquota.User(member))
			add(inUsers, t.Prefix.Add(clientquota.User(member)))
		}
	}
	for r := range image.ACLs() {
		add(inPrincipals, clientquota.User(r.Principal))
	}
	for entity := range image.ClientQuotas() {
		add(inQuotaUsers, entity.User.Name)
		add(inClientIDs, entity.ClientID.Name)
	}
	for _, token := range image.DelegationTokens() {
		add(inTokens, clientquota.User(token.Owner))
	}
	return all
}

// isLiteralIn reports whether the client's tenant, or the operator, has stored a name literally in some place.
func (s *Scope) isLiteralIn(in place, name string) bool {
	return s.literals()[literal{in, s.prefix, name}]
}

// resolverFor returns the function that resolves the names for one place. It leaves a user's name as it is if a user really has that
// name, or if the name is stored literally in that place. For quotas it also leaves literal client ids.
func (s *Scope) resolverFor(in place) tenantname.Func {
	return func(kind tenantname.Kind, written string) (string, error) {
		return s.resolver.Keeping(func(name string) bool {
			if kind == tenantname.User {
				return s.isLiteralIn(inUsers, name) || s.isLiteralIn(in, name)
			}
			return in == inQuotaUsers && s.isLiteralIn(inClientIDs, name)
		}).Resolve(kind, written)
	}
}

// checkUnambiguous refuses a new rule for a name with two meanings. For example, an older ACL has the principal @acme/alice literally,
// while a login as @acme/alice is the user alice of the tenant acme. If the new rule kept the literal name, it would not apply to that
// user. If its name were resolved, a deletion by the same name would miss it.
func (s *Scope) checkUnambiguous(in place, written string) error {
	meant, _ := s.resolverFor(inUsers)(tenantname.User, written) // A name that is refused has no second meaning.
	if meant == written || !s.isLiteralIn(in, written) {
		return nil
	}
	if !s.image.HasScramUser(s.prefix.Add(meant)) && !strings.HasSuffix(meant, acl.Wildcard) {
		return nil
	}
	return errcode.InvalidRequest.Errorf("Older rules have the name %.200q literally, and do not apply to the tenant's user. Write %.200q "+
		"for that user, or delete those rules first; 'chancery diagnose' lists them for the operator.", written, meant)
}

// LiteralUsers returns the users whose real names begin with a tenant's, as in @acme/alice. Normally only stored users count. If the
// client cannot name such a tenant, a name in an ACL, a quota or a token counts too.
func (s *Scope) LiteralUsers(tenantName string) []string {
	users := map[string]bool{}
	for l := range s.literals() {
		if l.owner != s.prefix || l.in == inClientIDs || tenantname.TenantIn(l.name) != tenantName {
			continue
		}
		if _, err := s.resolver.Resolve(tenantname.User, l.name); err != nil || l.in == inUsers {
			users[l.name] = true
		}
	}
	return slices.Sorted(maps.Keys(users))
}
