package kafkaadmin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A cluster accepts ACLs and quotas for any name, also for one that no client will ever have, such as "app-*" or "alice,bob". Such a
// denial or limit silently does nothing. This file finds those mistakes before the rule is stored.

// userType begins the principal of a user.
const userType = "User:"

// CheckUserName finds a principal where the name of a user belongs.
func CheckUserName(written string) error {
	if name, isPrincipal := strings.CutPrefix(written, userType); isPrincipal {
		return fmt.Errorf(`%q does not mean the user %q: only ACLs name a user with "User:"`, written, name)
	}
	return nil
}

// CheckNewUser finds a name for which no ACL could be written, or that was not meant as a name. It may begin with a tenant's.
func CheckNewUser(name string) error {
	switch own := withoutTenant(name); own {
	case "":
		return fmt.Errorf("%q names a tenant, but no user: expected a name such as @acme/shop", name)
	case acl.Wildcard:
		return fmt.Errorf("%q does not mean all users: only ACLs and quotas take a * for that, so none could name this user alone", name)
	default:
		return CheckUserName(own)
	}
}

// DefaultEntity is how files and forms name the default user, client id or address of a quota.
const DefaultEntity = "<default>"

// NameCheck finds the quotas and ACLs that would match no client. Only the form of a name leads to a refusal. One that merely
// resembles a user's gets a warning, because a certificate or an OAuth token needs no user.
type NameCheck struct {
	// users has the users with a password, by their skeleton.
	users map[string][]string
	// superUsers are principals.
	superUsers []string
}

// NameCheck knows the users that the client may list, and those that are about to be created.
func (a *Admin) NameCheck(ctx context.Context, planned ...string) NameCheck {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	var credentials []Credential
	var superUsers []string
	if _, may := a.MayDescribeCluster(ctx); may {
		credentials, _ = a.Credentials(ctx) // Without them, only the form of a name is checked.
		superUsers = a.SuperUsers(ctx)
	}
	existing := lists.Map(credentials, func(c Credential) string { return c.User })
	return NameCheck{lists.Group(slices.Concat(existing, planned), skeleton), superUsers}
}

// SuperUsers returns the principals to which no ACL applies. There are none if the cluster does not tell, as Apache Kafka does not.
func (a *Admin) SuperUsers(ctx context.Context) []string {
	result, _ := report.SuperUsers.Get(ctx, a.client, report.Query{})
	return result.Rows
}

// skeleton is the same for names that differ only in case and separators. Other near names, such as app1 and app2, are usually meant.
func skeleton(name string) string {
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return strings.ContainsRune("-_.", r) })
	return strings.Join(words, "")
}

// ACL checks a rule that is added along with others. An ALLOW for an odd name gets only a warning: if it matches nobody, the client's
// errors show that.
func (c NameCheck) ACL(r ACL, along ...ACL) Objection {
	if err := r.checkMatchable(); err != nil {
		return Objection{Refusal: err}
	}
	if err := checkOperation(r, along); err != nil {
		return Objection{Refusal: err}
	}
	kind, name, _ := strings.Cut(r.Principal, ":")
	var o Objection
	switch {
	case kind+":" != userType && kind+":" != principal.GroupPrefix:
		o.Refusal = fmt.Errorf("no client has a principal of the type %q: expected User:NAME or Group:NAME, also for a name with a colon", kind)
	case withoutTenant(name) == acl.Wildcard:
	case kind+":" == userType:
		o = c.user(name)
	default:
		o.Refusal = checkLiteral(strings.ToLower(kind), withoutTenant(name))
	}
	if o.Refusal != nil && r.Permission == kmsg.ACLPermissionTypeDeny {
		return Objection{Refusal: fmt.Errorf("this denial would stop nobody: %w", o.Refusal)}
	}
	if r.Permission == kmsg.ACLPermissionTypeDeny && slices.Contains(c.superUsers, r.Principal) {
		const text = "this denial does not stop %q, because no ACL applies to a super user: give its clients another user, or take it out of super.users"
		return Objection{Warning: fmt.Errorf(text, r.Principal), Futile: true}
	}
	return Objection{Warning: cmp.Or(o.Refusal, o.Warning), Futile: o.Refusal != nil}
}

// neededOperations has those that some request needs on a kind of resource, as bit sets.
func neededOperations(kind acl.ResourceType) (operations int32, known bool) {
	operations, known = map[acl.ResourceType]int32{
		acl.Topic: acl.TopicOperations, acl.Group: acl.GroupOperations, acl.Cluster: acl.ClusterOperations | 1<<acl.Delete,
		acl.TransactionalID: 1<<acl.Write | 1<<acl.Describe | 1<<acl.TwoPhaseCommit,
	}[kind]
	return operations | 1<<acl.All, known
}

// checkOperation refuses a denial of an operation that no request needs on its resource. One passes if another of the rules differs only
// in its operation and does stop something, since a list of operations may be meant for several kinds of resource.
func checkOperation(r ACL, rules []ACL) error {
	needed, known := neededOperations(r.ResourceType)
	stops := func(other ACL) bool {
		isNeeded := grants(needed, other.Operation)
		other.Operation = r.Operation
		return isNeeded && other == r
	}
	if !known || r.Permission != acl.Deny || stops(r) || slices.ContainsFunc(rules, stops) {
		return nil
	}
	names := lists.Filter(OperationNames(), func(name string) bool {
		op, err := kmsg.ParseACLOperation(name)
		return err == nil && grants(needed, op)
	})
	const text = "this denial would stop nobody: no request needs %s on %s %q: expected another resource, or one of %s"
	return fmt.Errorf(text, r.Operation, r.ResourceType, r.ResourceName, strings.Join(names, ", "))
}

// Quota checks an entity's user and client id.
func (c NameCheck) Quota(e QuotaEntity) Objection {
	user := deref(e[tenantname.UserPart])
	id := deref(e[tenantname.ClientIDPart])
	var o Objection
	if !isTenantsDefault(user) {
		o = c.user(user)
	}
	if strings.HasPrefix(withoutTenant(user), principal.GroupPrefix) && !slices.Contains(c.users[skeleton(user)], user) {
		o.Refusal = fmt.Errorf("%q does not mean a group's members, since only ACLs name groups: name each user", withoutTenant(user))
	}
	if o.Refusal == nil && !isTenantsDefault(id) {
		o.Refusal = checkLiteral("client id", withoutTenant(id))
	}
	if o.Refusal == nil && (withoutTenant(user) == DefaultEntity || withoutTenant(id) == DefaultEntity) {
		const text = "this quota applies only to a client that is called %s: write @TENANT/* for a tenant's default, and --default-user or " +
			"--default-client-id for the cluster's"
		return Objection{Warning: fmt.Errorf(text, DefaultEntity), Futile: true}
	}
	if o.Refusal == nil {
		return o
	}
	remedy := ""
	if user == acl.Wildcard || id == acl.Wildcard {
		remedy = "; for all names set the default, with --default-user or --default-client-id, or as <default> in a file or a form"
	}
	return Objection{Refusal: fmt.Errorf("this quota would apply to nobody: %w%s", o.Refusal, remedy)}
}

// CheckQuota is NameCheck.Quota, and also warns of a client id that tenants' clients are using. Lists show those ids without their
// tenants, but a quota must name the tenant.
func (a *Admin) CheckQuota(ctx context.Context, e QuotaEntity) Objection {
	o := a.NameCheck(ctx).Quota(e)
	id := deref(e[tenantname.ClientIDPart])
	if o.Refusal != nil || o.Warning != nil || id == "" || withoutTenant(id) != id || deref(e[tenantname.UserPart]) != "" {
		return o
	}
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	if _, may := a.MayDescribeCluster(ctx); !may {
		return o
	}
	clients, _ := report.Clients.Get(ctx, a.client, report.ClientsQuery{ClientID: id}) // It is only a hint.
	if c, found := lists.Find(clients.Rows, func(c report.Client) bool { return tenant.PrefixOfPrincipal(c.Principal) != "" }); found {
		o.Warning = fmt.Errorf("a quota for the client id %q applies only outside tenants; for the tenant's client with that id, write %q",
			id, tenant.PrefixOfPrincipal(c.Principal).Add(id))
	}
	return o
}

// withoutTenant takes a stored name, or a written one whose tenant does not exist yet.
func withoutTenant(name string) string {
	if owner := tenantname.TenantIn(name); owner != "" {
		return strings.TrimPrefix(name, tenant.LoginName(owner, ""))
	}
	return tenant.PrefixOf(name).Cut(name)
}

// isTenantsDefault reports whether a name is a tenant's followed by *, which in a quota stands for the default within that tenant.
func isTenantsDefault(name string) bool {
	return name != acl.Wildcard && withoutTenant(name) == acl.Wildcard
}

// user refuses a name that no user is likely to have, and warns of one that resembles an existing user's. It accepts any user that
// exists.
func (c NameCheck) user(name string) Objection {
	alike := c.users[skeleton(name)]
	own := withoutTenant(name)
	if own == "" || slices.Contains(alike, name) {
		return Objection{}
	}
	o := Objection{Refusal: CheckUserName(own)}
	if o.Refusal == nil {
		o.Refusal = checkLiteral("user", own)
	}
	if len(alike) > 0 {
		o.Warning = fmt.Errorf("no user %q has a password, did you mean %q?", name, alike[0])
	}
	return o
}

// checkLiteral refuses a name that was probably meant as a pattern or a list, or that has stray spaces. The cluster would take it
// literally.
func checkLiteral(kind, name string) error {
	isCertificate := strings.Contains(name, "=") // Such as CN=*.example.com,O=Shop.
	switch {
	case name != strings.TrimSpace(name):
		return fmt.Errorf("%s %q begins or ends with a space, which is part of the name: leave it out", kind, name)
	case strings.Contains(name, "*") && !isCertificate:
		return fmt.Errorf("the * in %s %q is no wildcard: name each by itself", kind, name)
	case strings.Contains(name, ",") && !isCertificate:
		return fmt.Errorf("%s %q is one name, and not a list: name each by itself", kind, name)
	}
	return nil
}
