// Package authorizer enforces ACLs on Kafka requests, for gateways and for the listeners of controllers alike.
//
// It is a layer around the handlers: Access.Check answers a request that is denied, removes the denied items from one that
// is partly allowed, and completes or filters the response. The API table says which operation an API needs; the rules here
// say where its resources are named and what a denial looks like. Decisions go to the audit log. The package must never
// execute a request or change an ACL.
package authorizer

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"chancery.example/chancery.git/services/access/audit"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// StandardAuthorizer is the value of authorizer.class.name that turns authorization on.
const StandardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// Authorizer holds a process's authorization settings. A nil *Authorizer means that authorization is off.
type Authorizer struct {
	superUsers   map[string]bool
	allowIfNoACL bool
	// trustsAll is set by WithoutACLs.
	trustsAll bool
	// closed are the listeners on which a client without a login is denied everything.
	closed []string

	audit       *audit.Log
	auditGrants bool
	denials     *atomic.Int64
}

// parse reads the settings from a process's file; isOn says whether the file names an authorizer. The other settings are read even if it
// does not, because the process may get the cluster's authorizer later. Invalid values of them are then no error.
func parse(properties map[string]string, logger *slog.Logger) (z *Authorizer, isOn bool, _ error) {
	node := configdef.NewNode(properties)
	class := configdef.AuthorizerClassName.Of(node)
	isOn = class == StandardAuthorizer
	if !isOn && class != "" {
		return nil, false, fmt.Errorf("authorizer.class.name=%s: Java plug-ins cannot be loaded; expected %s, or no value", class, StandardAuthorizer)
	}
	allow := strings.ToLower(strings.TrimSpace(properties["allow.everyone.if.no.acl.found"]))
	if isOn && allow != "true" && allow != "false" && allow != "" {
		return nil, false, fmt.Errorf("allow.everyone.if.no.acl.found=%s: expected true or false", allow)
	}
	z = &Authorizer{
		superUsers: map[string]bool{}, allowIfNoACL: allow == "true",
		audit: audit.New(node, logger), auditGrants: configdef.AuthorizerAudit.Of(node) == "all", denials: new(atomic.Int64),
	}
	for user := range strings.SplitSeq(properties["super.users"], ";") {
		user = strings.TrimSpace(user)
		switch {
		case strings.Contains(user, ":"):
			z.superUsers[user] = true
		case user != "" && isOn:
			return nil, false, fmt.Errorf("super.users: %q is not a principal; expected a list such as User:admin;User:ops", user)
		}
	}
	return z, isOn, nil
}

// Trusts reports whether a user is exempt from ACLs: super.users has the user or one of the groups, or authorization is off. The
// groups of a tenant's user are the tenant's, and so never in super.users.
func (z *Authorizer) Trusts(user string, groups principal.Groups) bool {
	if z == nil || z.trustsAll || z.superUsers[user] {
		return true
	}
	for name := range groups.All() {
		if z.superUsers[principal.GroupPrefix+name] {
			return tenant.PrefixOfPrincipal(user) == ""
		}
	}
	return false
}

// SuperUsers returns the principals in super.users, in no order. There are none while authorization is off.
func (a *Access) SuperUsers() []string {
	if a == nil || a.z == nil {
		return nil
	}
	return slices.Collect(maps.Keys(a.z.superUsers))
}

// DefaultFor returns allow.everyone.if.no.acl.found for a user that ACLs apply to, and nil for a trusted one. Envelopes
// carry it, so that coordinators need no authorization settings.
func (z *Authorizer) DefaultFor(tenants *tenant.Set, user string, groups principal.Groups) *bool {
	if z.Trusts(user, groups) || tenants.IsSuperUser(user, groups) {
		return nil
	}
	return new(z.allowIfNoACL)
}
