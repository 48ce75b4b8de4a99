// Package naming resolves names such as @acme/shop in the requests that manage users, ACLs, quotas, tokens and the configs of groups,
// on every listener. It also finds what is stored under such a name literally, which keeps its meaning.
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

// Scope is the names of one client in one image.
type Scope struct {
	image    metadata.Reader
	prefix   tenant.Prefix
	resolver tenantname.Resolver
	// These take one pass over all rules, and are called only for a name that may be a tenant's.
	literals         func() map[literal]bool
	literalResources func() map[resourceKey][]acl.Binding
}

// literal is a name that something has, although it looks like a tenant's. It is the name that its owner sees. So nothing that a
// tenant stores changes what another client's names mean.
type literal struct {
	in    place
	owner tenant.Prefix
	name  string
}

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

func (s *Scope) has(in place, name string) bool { return s.literals()[literal{in, s.prefix, name}] }

// keeping resolves all names but those that a user really has, or a rule in one place.
func (s *Scope) keeping(in place) tenantname.Func {
	return func(kind tenantname.Kind, written string) (string, error) {
		return s.resolver.Keeping(func(name string) bool {
			if kind == tenantname.User {
				return s.has(inUsers, name) || s.has(in, name)
			}
			return in == inQuotaUsers && s.has(inClientIDs, name)
		}).Resolve(kind, written)
	}
}

// checkUnambiguous refuses a new rule for a name that is literal only because of older rules, while logins take it for a tenant's
// user. As a literal, the new rule would not apply to that user. If it were resolved, a deletion by the same name would miss it.
func (s *Scope) checkUnambiguous(in place, written string) error {
	meant, _ := s.keeping(inUsers)(tenantname.User, written) // A name that is refused has no second meaning.
	if meant == written || !s.has(in, written) {
		return nil
	}
	if !s.image.HasScramUser(s.prefix.Add(meant)) && !strings.HasSuffix(meant, acl.Wildcard) {
		return nil
	}
	return errcode.InvalidRequest.Errorf("Older rules have the name %.200q literally, and do not apply to the tenant's user. Write %.200q "+
		"for that user, or delete those rules first; 'chancery diagnose' lists them for the operator.", written, meant)
}

// LiteralUsers returns the users whose own names begin with a tenant's, as in @acme/alice. If the client can name no such tenant,
// a rule is enough evidence of a user.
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
