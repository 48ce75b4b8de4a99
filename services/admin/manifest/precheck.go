package manifest

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A plan should fail before its first change, and not halfway. Check has the cluster validate the changes that it can. This file
// predicts the remaining refusals in the client, and lists what nobody can know beforehand, so that a dry run can say so.

// UncheckedInRegistry is what a schema registry tells only when it is asked to make a change.
const UncheckedInRegistry = "the permission to change subjects, the registry's mode, and a tenant's limits on schemas"

// UncheckedInMoves is what a cluster tells only when it is asked to move replicas.
const UncheckedInMoves = "topic policies, and the permission to set a throttle"

// Precheck finds the refusals that Check cannot: the cluster validates only some kinds of changes, and each as if it were the only one.
func (t Target) Precheck(ctx context.Context, changes []Change) kafkaadmin.Precheck {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	planned := lists.Filter(changes, func(c Change) bool { return c.Status == Planned })
	f := t.Admin.PrecheckRole(ctx, roleFor(planned))
	if f.Refusal != nil {
		return f
	}
	f.Add(t.precheckTenants(ctx, planned))
	f.Add(t.precheckServed(ctx, planned))
	f.Add(t.precheckGrowth(ctx, planned))
	f.Add(t.Admin.PrecheckNewLinks(ctx, newLinks(planned)))
	f.Add(t.precheckDeletions(ctx, planned))
	f.Add(kafkaadmin.Precheck{Unchecked: uncheckable(planned)})
	return f
}

func (c Change) movesReplicas() bool {
	return c.Kind == Topic && c.Action == Update && slices.ContainsFunc(c.Settings, func(s Setting) bool { return s.Key == replicasKey })
}

// roleFor returns what the user must be allowed to do in the cluster as a whole to begin the plan.
func roleFor(planned []Change) (needed kafkaadmin.RequiredRole) {
	newACLs := false
	for _, c := range planned {
		switch {
		case newACLs: // They may grant what the later changes need.
		case c.Kind == Tenant, c.Kind == Policy, c.Kind == Share:
			needed = max(needed, kafkaadmin.TenantAdmin)
		case c.movesReplicas():
			needed = max(needed, kafkaadmin.Operator)
		case c.Kind == User, c.Kind == ACL:
			needed = max(needed, kafkaadmin.AccessAdmin)
			newACLs = c.Kind == ACL
		}
	}
	return needed
}

// precheckTenants has the cluster validate the changes of tenants. It stops at a change that replaces a setting other than a limit.
// That may free something, such as a listener, which a later change takes, and the cluster would wrongly refuse the later one by
// itself.
func (t Target) precheckTenants(ctx context.Context, planned []Change) (f kafkaadmin.Precheck) {
	mayHaveFreed := false
	for _, c := range planned {
		if c.Kind != Tenant {
			continue
		}
		if mayHaveFreed || c.Action.Removes() {
			f.Add(kafkaadmin.Unchecked("the change of " + c.resource.String()))
			continue
		}
		if err := t.changeTenant(ctx, &c, true); err != nil {
			f.Add(kafkaadmin.Precheck{Refusal: c.resource.at.errorf("%s: %w", c.resource, err)})
		}
		mayHaveFreed = slices.ContainsFunc(c.Settings, func(s Setting) bool {
			_, isLimit := tenant.LimitOf(s.Key)
			return s.From != nil && !isLimit
		})
	}
	return f
}

// precheckGrowth compares all that the plan adds to each tenant with the tenant's limits. It subtracts nothing, because a plan makes
// all its additions before its removals.
func (t Target) precheckGrowth(ctx context.Context, planned []Change) kafkaadmin.Precheck {
	growth := kafkaadmin.Growth{}
	tenants := map[string]kafkaadmin.PlannedTenant{}
	counted := map[Kind]tenant.Limit{
		Topic: tenant.Topics, User: tenant.Users, ACL: tenant.ACLs, Quota: tenant.Quotas, Group: tenant.GroupConfigs,
	}
	for _, c := range planned {
		if c.Action.Removes() {
			continue
		}
		if c.Kind == Tenant {
			configs := lists.Index(c.Settings, func(s Setting) (string, string) { return s.Key, s.value })
			tenants[c.Name] = kafkaadmin.PlannedTenant{IsNew: c.Action == Create, Configs: configs}
		}
		limit, counts := counted[c.Kind]
		if !counts {
			continue
		}
		owner := c.resource.awaits
		if owner == "" {
			owner = t.Admin.TenantOf(ctx, c.resource.tenantPrefix())
		}
		if c.isNew {
			growth.Add(owner, limit, 1)
		}
		if n := c.addedPartitions(); n > 0 {
			growth.Add(owner, tenant.Partitions, n)
		}
	}
	return t.Admin.PrecheckGrowth(ctx, growth, tenants)
}

// tenantPrefix is that of the tenant whose limits count the resource.
func (r *resource) tenantPrefix() tenant.Prefix {
	if r.kind == ACL {
		return tenant.PrefixOfPrincipal(r.acl.Principal)
	}
	return tenant.PrefixOf(*cmp.Or(r.entity["user"], r.entity["client-id"], &r.name))
}

// addedPartitions counts one for a new topic that leaves their number to the cluster.
func (c Change) addedPartitions() int {
	s, changes := lists.Find(c.Settings, func(s Setting) bool { return s.Key == partitionsKey })
	switch {
	case c.Kind == Topic && c.isNew:
		return max(1, atoi(s.value))
	case c.Kind == Topic && changes:
		return atoi(s.value) - atoi(*s.From)
	}
	return 0
}

func (t Target) precheckDeletions(ctx context.Context, planned []Change) kafkaadmin.Precheck {
	topics := lists.Pick(planned, func(c Change) (string, bool) { return c.Name, c.Kind == Topic && c.Action == Delete })
	if len(topics) > 0 && slices.ContainsFunc(planned, func(c Change) bool { return c.Kind == ACL || c.Kind == Link }) {
		return kafkaadmin.Unchecked("whether the topics can be deleted once the ACLs and links have changed")
	}
	_, f := t.Admin.PrecheckDeletion(ctx, topics...)
	return f
}

// uncheckable lists what depends on an earlier change of the plan, or on a registry.
func uncheckable(planned []Change) (all []string) {
	if slices.ContainsFunc(planned, Change.movesReplicas) {
		all = append(all, UncheckedInMoves)
	}
	earlier := map[Kind]bool{}
	for _, batch := range batches(planned) {
		if earlier[ACL] {
			all = append(all, "whether this user keeps its permissions while the ACLs change")
		}
		for _, c := range batch {
			configuresTopic := c.Kind == Topic && c.Action != Delete
			switch {
			case c.Kind == Schema:
				all = append(all, UncheckedInRegistry)
			case c.resource.awaits != "" && c.Kind != User && c.Kind != ACL:
				all = append(all, fmt.Sprintf("whether the cluster and its policies accept the %s of the new tenant %s", c.Kind.Section(), c.resource.awaits))
			case configuresTopic && (earlier[Tenant] || earlier[Cluster] || earlier[Node] || earlier[Policy]):
				all = append(all, "whether the topics fit the defaults and policies that the plan changes before them")
			case c.Kind == Share && (earlier[Tenant] || earlier[Topic]):
				all = append(all, "the sharing of new topics, and with new tenants")
			}
		}
		earlier[batch[0].Kind] = true
	}
	return all
}
