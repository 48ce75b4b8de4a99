// Package tenantname says what a name such as @acme/orders means, and how a stored name is shown.
//
// Gateways, controllers and the commands all decide with Resolver.Resolve. The package must never read an image or a request.
package tenantname

import (
	"strings"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Kind is what a name is the name of.
type Kind int8

const (
	// Other is the kind of groups, transactional ids and client ids. Applications choose those, and often after a package such as
	// @scope/app. So such a name is never refused, and inside a tenant it is taken as it is written.
	Other Kind = iota
	// User is the kind of the name in a principal.
	User
	// Topic is the kind of topics, whose own names never have an @.
	Topic
)

// Resolver resolves the names that one client writes. The zero value changes none, as Apache Kafka does.
type Resolver struct {
	// PrefixOf returns the prefix of a tenant, which is empty if there is no such tenant.
	PrefixOf func(name string) tenant.Prefix
	// Inside is the client's own tenant, and the only one that it can name; nil for the operator.
	Inside *tenant.Tenant
	// Strict refuses the users and topics of a tenant that does not exist. It is set in a cluster that is meant for tenants.
	Strict bool
	// IsLiteral reports whether something is stored under the very name, which then keeps that meaning.
	IsLiteral func(written string) bool
}

// ForOperator returns the resolver of the clients outside all tenants.
func ForOperator(tenants *tenant.Set) Resolver {
	return Resolver{Strict: len(tenants.All()) > 0, PrefixOf: func(name string) tenant.Prefix {
		if t := tenants.Named(name); t != nil {
			return t.Prefix
		}
		return ""
	}}
}

// Keeping returns the resolver with another IsLiteral.
func (r Resolver) Keeping(isLiteral func(written string) bool) Resolver {
	r.IsLiteral = isLiteral
	return r
}

// TenantIn returns acme for @acme/orders and for @@acme/orders, and nothing for a name of another form.
func TenantIn(written string) string {
	name, _, hasSlash := strings.Cut(strings.TrimLeft(written, "@"), "/")
	if !hasSlash || written[0] != '@' || tenant.CheckName(name) != nil {
		return ""
	}
	return name
}

// Resolve returns the name that the client means, as the client's other requests have it: the stored name for the operator, and the
// name without a prefix inside a tenant. A second @ asks for the name as it is written. With an error the name is unchanged.
func (r Resolver) Resolve(kind Kind, written string) (string, error) {
	owner := TenantIn(written)
	hasOwnPrefix := r.Inside != nil && r.Inside.Prefix != "" && r.Inside.Prefix.Owns(written)
	prefix, exists := r.find(kind, owner)
	refused := owner != "" && !exists && kind != Other && (r.Strict || r.Inside != nil)
	switch {
	case !exists && !refused && !hasOwnPrefix, r.IsLiteral != nil && r.IsLiteral(written):
		// The name is an ordinary one, or something is stored under exactly this text.
		return written, nil
	case hasOwnPrefix:
		// A tenant's client has written the stored form of one of its own names.
		return r.Inside.Prefix.Cut(written), nil
	case strings.HasPrefix(written, "@@"):
		return written[1:], nil
	case refused:
		return written, r.refusal(kind, owner, written)
	}
	return prefix.Add(strings.TrimPrefix(written, tenant.LoginName(owner, ""))), nil
}

// find returns what the client's requests have in the place of a tenant's name.
func (r Resolver) find(kind Kind, owner string) (_ tenant.Prefix, exists bool) {
	switch {
	case r.Inside != nil:
		return "", owner == r.Inside.Name && kind != Other
	case owner == "" || r.PrefixOf == nil:
		return "", false
	}
	prefix := r.PrefixOf(owner)
	return prefix, prefix != ""
}

// refusal does not tell a tenant whether another one exists.
func (r Resolver) refusal(kind Kind, owner, written string) error {
	reason := "there is no tenant " + owner
	if r.Inside != nil {
		reason = "the rules of tenant " + r.Inside.Name + " cannot name another tenant"
	}
	if kind == Topic {
		return errcode.InvalidRequest.Errorf("Cannot resolve %.200q: %s.", written, reason)
	}
	return errcode.InvalidRequest.Errorf("Cannot resolve %.200q: %s. For a user who really has that name, double the @.", written, reason)
}

// Escape returns what to write for a name that is resolved already, so that Resolve leaves it as it is.
func (r Resolver) Escape(kind Kind, name string) string {
	if TenantIn(name) == "" {
		return name
	}
	if meant, err := r.Keeping(nil).Resolve(kind, name); err != nil || meant != name {
		return "@" + name
	}
	return name
}

// Func translates one name. Resolver.Resolve is such a function, and the methods apply it to the names within rules.
type Func func(kind Kind, written string) (string, error)
