package tenant

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/principal"
)

// Addressed returns the tenant that a connection's listener selects, or else its TLS server name; nil for none.
func (s *Set) Addressed(listener, serverName string) *Tenant {
	return cmp.Or(s.find(byListener, strings.ToUpper(listener)), s.find(byServerName, strings.ToLower(serverName)))
}

// Choose returns the tenant of an authenticated connection, or nil if no tenant claims it. After an error the connection must be
// closed.
func (s *Set) Choose(listener, serverName, user string) (*Tenant, error) {
	home := s.find(byPrincipal, user)
	if p := PrefixOfPrincipal(user); p != "" {
		home = s.Get(p)
		if home == nil {
			return nil, fmt.Errorf("%q is a user of a tenant that does not exist", user)
		}
	}
	t := s.Addressed(listener, serverName)
	switch {
	case t == nil, t == home:
		return home, nil
	case home != nil:
		return nil, fmt.Errorf("%q belongs to tenant %s, but connected to tenant %s", user, home.Name, t.Name)
	case t.Principals == nil && (user == principal.Anonymous || s.Addressed(listener, "") != nil):
		// A client can send any server name, so that does not admit the users that a shared listener knows.
		return t, nil
	}
	return nil, fmt.Errorf("%q is not in the principals of tenant %s", user, t.Name)
}

// IsSuperUser reports whether a stored principal, or one of its groups, is a super user of its tenant.
func (s *Set) IsSuperUser(user string, groups principal.Groups) bool {
	t := s.Get(PrefixOfPrincipal(user))
	if t == nil {
		return false
	}
	for name := range groups.All() {
		if slices.Contains(t.SuperUsers, principal.GroupPrefix+name) {
			return true
		}
	}
	return slices.Contains(t.SuperUsers, t.Prefix.CutFromPrincipal(user))
}

// LoginName returns the name under which a tenant's user logs in on a shared listener, such as @acme/alice.
func LoginName(tenant, user string) string { return "@" + tenant + "/" + user }

// SplitLoginName reverses LoginName. It reports whether the name has that form.
func SplitLoginName(name string) (tenant, user string, ok bool) {
	rest, ok := strings.CutPrefix(name, "@")
	if !ok {
		return "", "", false
	}
	return strings.Cut(rest, "/")
}
