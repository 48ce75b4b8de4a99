package manifest

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A link can copy whole tenants from another cluster, its source. Such a tenant belongs to the link, and this file keeps plans and
// exports from treating it as the files' own. What files say about its limits, policies, quotas and configs overrides the source's
// values. What they leave out is the source's, and would be back within seconds if it were pruned.

// linked has the tenants that have a state of mirroring, by their prefix. prefixes finds that prefix by a tenant's name.
type linked struct {
	kafkaadmin.LinkedTenants
	prefixes map[string]tenant.Prefix
}

func (t Target) linked(ctx context.Context) (linked, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	all, err := t.Admin.LinkedTenants(ctx)
	l := linked{all, map[string]tenant.Prefix{}}
	for prefix, t := range all {
		l.prefixes[t.Name] = prefix
	}
	if err != nil {
		return l, fmt.Errorf("read which tenants the cluster's links copy: %w", err)
	}
	return l, nil
}

// ownerOf returns the linked tenant with which a resource is copied, and its prefix. Its Mirror is nil if there is none.
func (l linked) ownerOf(r *resource) (report.Tenant, tenant.Prefix) {
	var name string
	switch r.kind {
	case Cluster, Node, Link:
		return report.Tenant{}, ""
	case Tenant:
		name = r.name
	case Policy:
		name, _ = splitPolicy(r.name)
	case Share:
		name, _, _ = strings.Cut(r.name, "/")
	default:
		return l.LinkedTenants[r.tenantPrefix()], r.tenantPrefix()
	}
	prefix, isLinked := l.prefixes[name]
	if !isLinked {
		return report.Tenant{}, ""
	}
	return l.LinkedTenants[prefix], prefix
}

// leaveCopiedTenants takes out of live, the cluster's resources, what a plan must not remove: all that the files do not declare of a
// tenant that a link copies or has brought. It returns a reason for each link.
func (t Target) leaveCopiedTenants(ctx context.Context, m *Manifest, live resources) (left []string, _ error) {
	l, err := t.linked(ctx)
	if err != nil {
		return nil, err
	}
	spared := map[string]map[string]bool{}
	for key, have := range live {
		owner, _ := l.ownerOf(have)
		want := m.declared[key]
		// A link has brought a tenant if its copying has ended here, and the files declare the link but not the tenant.
		wasBrought := owner.Mirror.HasEnded() && m.declared[id{Link, owner.Mirror.Link}] != nil && m.declared[id{Tenant, owner.Name}] == nil
		switch {
		case want != nil && owner.Mirror.IsCopied():
			have.implyAllBut(want)
		case want == nil && (owner.Mirror.IsCopied() || wasBrought):
			delete(live, key)
			if spared[owner.Mirror.Link] == nil {
				spared[owner.Mirror.Link] = map[string]bool{}
			}
			spared[owner.Mirror.Link][owner.Name] = true
		}
	}
	for _, link := range sortedKeys(spared) {
		names := sortedKeys(spared[link])
		left = append(left, fmt.Sprintf("the link %s has brought it: everything of %s, such as %s", link, phrase.Count(len(names), "tenant"), names[0]))
	}
	return left, nil
}

// implyAllBut keeps the settings that a file leaves out from being unset.
func (r *resource) implyAllBut(declared *resource) {
	for key, v := range r.settings {
		if _, isDeclared := declared.settings[key]; !isDeclared {
			v.implied = true
			r.settings[key] = v
		}
	}
}

// dropCopiedTenants takes the copied tenants out of an operator's export, and says so in a comment at their links. A file that had them
// would create other tenants of the same names, which the link could not replace.
func (t Target) dropCopiedTenants(ctx context.Context, live resources) error {
	l, err := t.linked(ctx)
	for key, r := range live {
		if owner, _ := l.ownerOf(r); owner.Mirror.IsCopied() && r.kind.onlyOperators() {
			delete(live, key)
		}
		if r.kind == Link && r.link.CopiesTenants() {
			r.comment = "The tenants that this link copies are not in the file, nor are their local overrides."
		}
	}
	return err
}

// precheckServed finds the changes of users, ACLs and schemas that must be made in another cluster, because that one serves their
// tenant. A fenced tenant still accepts a change that only takes access away. The cluster validates the changes of topics itself.
func (t Target) precheckServed(ctx context.Context, planned []Change) (f kafkaadmin.Precheck) {
	isAccess := func(c Change) bool { return c.Kind == User || c.Kind == ACL || c.Kind == Schema }
	if !slices.ContainsFunc(planned, isAccess) {
		return f
	}
	l, err := t.linked(ctx)
	if err != nil {
		return kafkaadmin.Unchecked("whether another cluster serves a tenant")
	}
	refused := map[tenant.Prefix]bool{}
	for _, c := range planned {
		revokes := c.Kind == User && c.Action.Removes() || c.Kind == ACL && c.resource.acl.Revokes(c.Action == Create)
		_, prefix := l.ownerOf(c.resource)
		if refusal := l.Refusal(prefix, revokes); refusal != nil && isAccess(c) && !refused[prefix] {
			refused[prefix] = true
			f.Add(kafkaadmin.Precheck{Refusal: c.resource.at.errorf("%s: %w", c.resource, refusal)})
		}
	}
	return f
}
