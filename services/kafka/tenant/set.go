package tenant

import (
	"fmt"
	"slices"
	"strings"
)

// Set is all tenants of a cluster; immutable. Nil is the empty set.
type Set struct {
	all   []*Tenant
	index map[claim]*Tenant
}

// claim is something that belongs to at most one tenant.
type claim struct{ kind, value string }

const (
	byName       = "name"
	byPrefix     = "prefix"
	byClusterID  = "cluster id"
	byListener   = "listener"
	byServerName = "server name"
	byPrincipal  = "principal"
)

func (t *Tenant) claims() []claim {
	claims := []claim{{byName, t.Name}, {byPrefix, string(t.Prefix)}, {byClusterID, t.ClusterID}}
	add := func(kind string, values []string) {
		for _, v := range values {
			claims = append(claims, claim{kind, v})
		}
	}
	add(byListener, t.Listeners)
	add(byServerName, t.ServerNames)
	add(byPrincipal, t.Principals)
	return claims
}

// With returns the set after the configs of some tenants changed. Configs without a prefix remove their tenant.
func (s *Set) With(changed map[string]map[string]string) *Set {
	all := slices.DeleteFunc(slices.Clone(s.All()), func(t *Tenant) bool { _, ok := changed[t.Name]; return ok })
	for name, configs := range changed {
		if t, _ := Parse(name, configs); t.Prefix != "" { // The controller has validated them.
			all = append(all, t)
		}
	}
	if len(all) == 0 {
		return nil
	}
	slices.SortFunc(all, func(a, b *Tenant) int { return strings.Compare(a.Name, b.Name) })
	next := &Set{all: all, index: make(map[claim]*Tenant, 3*len(all))}
	for _, t := range all {
		for _, c := range t.claims() {
			next.index[c] = t
		}
	}
	return next
}

// All returns the tenants in the order of their names.
func (s *Set) All() []*Tenant {
	if s == nil {
		return nil
	}
	return s.all
}

func (s *Set) find(kind, value string) *Tenant {
	if s == nil {
		return nil
	}
	return s.index[claim{kind, value}]
}

// Named returns the tenant of a name, or nil.
func (s *Set) Named(name string) *Tenant { return s.find(byName, name) }

// Get returns the tenant of a prefix, or nil.
func (s *Set) Get(p Prefix) *Tenant { return s.find(byPrefix, string(p)) }

// WithClusterID returns the tenant of a cluster id, or nil.
func (s *Set) WithClusterID(id string) *Tenant { return s.find(byClusterID, id) }

// CheckClaims reports what a new or changed tenant would take from another one.
func (s *Set) CheckClaims(t *Tenant) error {
	for _, c := range t.claims() {
		if other := s.find(c.kind, c.value); other != nil && other.Name != t.Name {
			return fmt.Errorf("the %s %q belongs to tenant %s", c.kind, c.value, other.Name)
		}
	}
	return nil
}
