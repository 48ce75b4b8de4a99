package acl

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// Index is an immutable set of ACLs; nil is the empty one. It nests radix trees by principal, resource name and host, so the
// cost of a check or a change depends on the length of those three, not on the number of ACLs.
type Index struct {
	// tenants has the ACLs by the prefix of their principal. Those of a tenant name resources as the tenant does.
	tenants *tree[typeIndexes]
}

type typeIndexes [User + 1]typeIndex

// typeIndex has the ACLs of one resource type.
type typeIndex struct {
	byPrincipal *tree[*nameTree]
	// counts is the number of ACLs on each pattern, whatever their principal.
	counts *tree[slots[int]]
}

type (
	nameTree = tree[slots[*hostTree]]
	hostTree = tree[*[]Binding]
)

// slots holds a value for the two patterns that share a name.
type slots[V comparable] struct{ literal, prefixed V }

// key returns where a pattern is kept in a tree of names. The wildcard is the empty prefix.
func (p Pattern) key() string {
	if p.PatternType == Literal && p.Name == Wildcard {
		return ""
	}
	return p.Name
}

func (s *slots[V]) of(p Pattern) *V {
	if p.PatternType == Prefixed || p.Name == Wildcard {
		return &s.prefixed
	}
	return &s.literal
}

func (x *Index) of(p tenant.Prefix, t ResourceType) typeIndex {
	if x == nil || t < 0 || t > User {
		return typeIndex{}
	}
	return x.tenants.get(string(p))[t]
}

// With returns the index with one more ACL.
func (x *Index) With(b Binding) *Index {
	return x.replace(b, append(slices.Clone(x.siblings(b)), b), 1)
}

// Without returns the index with one occurrence of an ACL removed.
func (x *Index) Without(b Binding) *Index {
	list := x.siblings(b)
	i := slices.Index(list, b)
	if i < 0 {
		return x
	}
	return x.replace(b, slices.Concat(list[:i], list[i+1:]), -1)
}

// Contains reports whether the index has an ACL.
func (x *Index) Contains(b Binding) bool { return slices.Contains(x.siblings(b), b) }

// siblings returns the ACLs with the same principal, pattern and host as b.
func (x *Index) siblings(b Binding) []Binding {
	patterns := x.of(b.tenant(), b.Type).byPrincipal.get(b.Principal).get(b.key())
	if list := (*patterns.of(b.Pattern)).get(hostKey(b.Host)); list != nil {
		return *list
	}
	return nil
}

// replace returns the index with other siblings of b, whose number has changed by delta.
func (x *Index) replace(b Binding, siblings []Binding, delta int) *Index {
	if b.Type < 0 || b.Type > User {
		return x // no request is checked against an unknown resource type
	}
	var next Index
	if x != nil {
		next = *x
	}
	var list *[]Binding
	if len(siblings) > 0 {
		list = &siblings
	}
	types := next.tenants.get(string(b.tenant()))
	t := &types[b.Type]
	names := t.byPrincipal.get(b.Principal)
	patterns := names.get(b.key())
	hosts := patterns.of(b.Pattern)
	*hosts = with(*hosts, hostKey(b.Host), list)
	t.byPrincipal = with(t.byPrincipal, b.Principal, with(names, b.key(), patterns))

	counts := t.counts.get(b.key())
	*counts.of(b.Pattern) += delta
	t.counts = with(t.counts, b.key(), counts)
	next.tenants = with(next.tenants, string(b.tenant()), types)
	return &next
}

// Decision is the outcome of a check.
type Decision struct {
	Allowed bool
	// By is the ACL that decided, or nil if none matched. It must not be modified.
	By *Binding
}

// consider applies the ACLs of one principal and pattern. A DENY wins over any ALLOW.
func (d *Decision) consider(hosts *hostTree, s *Subject, op Operation) {
	hosts.path(s.address, func(list *[]Binding, _ bool) {
		for i := range *list {
			if b := &(*list)[i]; b.decides(op) && (d.By == nil || b.Permission != Allow) {
				*d = Decision{Allowed: b.Permission == Allow, By: b}
			}
		}
	})
}

// match applies the subject's ACLs on the prefixes of a name and, if literal is set, on the name itself.
func (t typeIndex) match(s *Subject, op Operation, name string, literal bool) (d Decision) {
	for principal := range s.principals {
		t.byPrincipal.get(principal).path(name, func(patterns slots[*hostTree], exact bool) {
			d.consider(patterns.prefixed, s, op)
			if exact && literal {
				d.consider(patterns.literal, s, op)
			}
		})
	}
	return d
}

// Authorize decides whether a subject may perform an operation on a resource. Without a matching ACL the subject's default
// applies, but only to a resource that has no ACLs for anybody.
func (x *Index) Authorize(s *Subject, op Operation, resource ResourceType, name string) Decision {
	t := x.of(s.tenant, resource)
	if resource == User {
		name = s.tenant.CutFromPrincipal(name)
	} else {
		name = s.tenant.Cut(name)
	}
	d := t.match(s, op, name, true)
	if d.By == nil && s.allowIfNoACL {
		d.Allowed = true
		t.counts.path(name, func(count slots[int], exact bool) {
			d.Allowed = d.Allowed && count.prefixed == 0 && (!exact || count.literal == 0)
		})
	}
	return d
}

// probeName is the name that Kafka checks to learn whether the default or a wildcard allows an operation on some resource.
const probeName = "hardcode"

// AuthorizeAny decides whether a subject may perform an operation on at least one resource of a type: there must be an ALLOW
// whose pattern no DENY covers entirely.
func (x *Index) AuthorizeAny(s *Subject, op Operation, resource ResourceType) Decision {
	d := x.Authorize(s, op, resource, probeName)
	t := x.of(s.tenant, resource)
	grants := func(hosts *hostTree, literal bool) bool {
		var own Decision
		own.consider(hosts, s, op)
		if own.Allowed {
			d = t.match(s, op, own.By.key(), literal)
		}
		return d.Allowed
	}
	for principal := range s.principals {
		if d.Allowed || anyValue(t.byPrincipal.get(principal), func(p slots[*hostTree]) bool { return grants(p.prefixed, false) || grants(p.literal, true) }) {
			return d
		}
	}
	return Decision{}
}

// DeniesGroupOf reports whether any ACL denies something to one of the subject's groups.
func (x *Index) DeniesGroupOf(s *Subject) bool {
	denies := func(list *[]Binding) bool {
		return slices.ContainsFunc(*list, func(b Binding) bool { return b.Permission == Deny })
	}
	inPatterns := func(p slots[*hostTree]) bool { return anyValue(p.literal, denies) || anyValue(p.prefixed, denies) }
	for principal := range s.principals {
		for resource := Topic; resource <= User && principal != s.principal && principal != s.everyone; resource++ {
			if anyValue(x.of(s.tenant, resource).byPrincipal.get(principal), inPatterns) {
				return true
			}
		}
	}
	return false
}
