package naming

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// This file resolves tenants' names in the requests that create, describe and delete ACLs. For the operator, the principal
// User:@acme/alice becomes User:_t4k3x9q-alice, and the request goes on with that name.
//
// The difficulty is that a stored ACL may have such a name literally, for example for a group that is really called @acme/app. That name
// must stay as it is written, or the ACL could never be found or deleted again.

// storedACL returns a client's rule as the image has it.
func (s *Scope) storedACL(b acl.Binding) acl.Binding {
	b.Principal = s.prefix.AddToPrincipal(b.Principal)
	return b
}

// resourceKey is the name of a resource in the rules of one tenant, or of the operator.
type resourceKey struct {
	owner tenant.Prefix
	name  string
}

func resourceKeyOf(stored acl.Binding) resourceKey {
	return resourceKey{tenant.PrefixOfPrincipal(stored.Principal), stored.Name}
}

// findLiteralResources returns the rules whose resources look like a tenant's.
func findLiteralResources(image metadata.Reader) map[resourceKey][]acl.Binding {
	all := map[resourceKey][]acl.Binding{}
	for r := range image.ACLs() {
		if b := acl.FromRecord(r); looksLikeTenants(b.Name) || looksLikeTenants(clientquota.User(b.Name)) {
			all[resourceKeyOf(b)] = append(all[resourceKeyOf(b)], b)
		}
	}
	return all
}

// maxComparisons bounds the time of a request with many filters for a name that many rules have.
const maxComparisons = 1_000_000

// onSameName returns the stored ACLs of the same tenant, or of the operator, whose resource has literally the name that b has.
func (x *Exchange) onSameName(b acl.Binding) []acl.Binding {
	rules := x.literalResources()[resourceKeyOf(x.storedACL(b))]
	x.comparisons += len(rules)
	if x.comparisons > maxComparisons {
		x.refuse(errcode.InvalidRequest.Errorf("The names need more than %d comparisons. Send fewer in one request.", maxComparisons))
		return nil
	}
	return rules
}

// resolveResource resolves the resource of a rule whose principal is resolved.
func (s *Scope) resolveResource(b acl.Binding) (_ acl.Binding, err error) {
	b.Name, err = s.resolverFor(inUsers).Resource(b.Type, b.Name)
	if err != nil || s.prefix != "" {
		return b, err
	}
	b = tenantname.WithinTenant(b)
	return b, tenantname.CheckACL(b)
}

// mayBeLiteral reports whether a rule is about a group or a transactional id, which can really be called @acme/app.
func mayBeLiteral(b acl.Binding) bool {
	return b.Type != acl.Topic && tenantname.TenantIn(b.Name) != ""
}

// createACLs resolves the principal and the resource of each new ACL, in place. A name that cannot be resolved refuses the whole request.
func (x *Exchange) createACLs(q *kmsg.CreateACLsRequest) {
	for i := range q.Creations {
		c := &q.Creations[i]
		b := acl.Binding{
			Pattern:   acl.Pattern{Type: c.ResourceType, Name: c.ResourceName, PatternType: c.ResourcePatternType},
			Principal: c.Principal, Host: c.Host, Operation: c.Operation, Permission: c.PermissionType,
		}
		if x.image.ACLIndex().Contains(x.storedACL(b)) {
			continue // A script that runs again changes nothing.
		}
		x.refuse(x.checkUnambiguous(inPrincipals, clientquota.User(b.Principal)))
		var err error
		b.Principal, err = x.resolverFor(inPrincipals).Principal(b.Principal)
		x.refuse(err)
		meant, err := x.resolveResource(b)
		// If older ACLs have the name of this group or transactional id literally, the new one keeps it too.
		staysLiteral := meant != b && mayBeLiteral(b) && slices.ContainsFunc(x.onSameName(b), mayBeLiteral)
		if !staysLiteral {
			b = meant
			x.refuse(err)
		}
		c.Principal = b.Principal
		c.ResourceName = b.Name
		c.ResourcePatternType = b.PatternType
	}
}

// resolveFilter resolves the principal and the resource of a filter, in place. The resource stays as it is written if the filter
// matches a stored ACL that has the name literally. A name that cannot be resolved is no error here: it just matches nothing.
func (x *Exchange) resolveFilter(f *acl.Filter) {
	b := acl.Binding{Principal: acl.Everyone}
	if f.Principal != nil {
		b.Principal, _ = x.resolverFor(inPrincipals).Principal(*f.Principal)
		f.Principal = &b.Principal
	}
	if f.ResourceName == nil {
		return
	}
	b.Pattern = acl.Pattern{Type: f.ResourceType, Name: *f.ResourceName, PatternType: f.ResourcePatternType}
	matches := func(stored acl.Binding) bool {
		stored.Principal = x.prefix.CutFromPrincipal(stored.Principal)
		return f.Matches(&stored)
	}
	if meant, _ := x.resolveResource(b); meant != b && !slices.ContainsFunc(x.onSameName(b), matches) {
		f.ResourceName = &meant.Name
		f.ResourcePatternType = meant.PatternType
	}
}

func (x *Exchange) deleteACLs(q *kmsg.DeleteACLsRequest) {
	for i := range q.Filters {
		x.resolveFilter((*acl.Filter)(&q.Filters[i]))
	}
}

// describeACLs resolves the request's filter. If that names a principal, all ACLs of the response have it, and get it back as the client
// has written it.
func (x *Exchange) describeACLs(q *kmsg.DescribeACLsRequest) {
	written := q.Principal
	f := acl.Filter{
		ResourceType: q.ResourceType, ResourceName: q.ResourceName, ResourcePatternType: q.ResourcePatternType,
		Principal: q.Principal, Host: q.Host, Operation: q.Operation, PermissionType: q.PermissionType,
	}
	x.resolveFilter(&f)
	q.Principal = f.Principal
	q.ResourceName = f.ResourceName
	q.ResourcePatternType = f.ResourcePatternType
	if written == nil {
		return
	}
	x.restore = func(resp kmsg.Response) {
		for _, resource := range resp.(*kmsg.DescribeACLsResponse).Resources {
			for i := range resource.ACLs {
				resource.ACLs[i].Principal = *written
			}
		}
	}
}
