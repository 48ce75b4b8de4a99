package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Target is the cluster that is to match the files. This file reads its resources, in the same form as those of files, so that the two
// can be compared.
type Target struct {
	Admin *kafkaadmin.Admin
	// Registry is nil without one. ReadFile reads the file of a schema.
	Registry *browse.Registry
	ReadFile ReadSecret
	// SetReplicas changes the replication factors of topics and waits for that, or only checks that it can.
	SetReplicas func(ctx context.Context, wanted map[string]int, checkOnly bool) error
	// Timeout bounds each exchange with it.
	Timeout time.Duration
}

func (t Target) step(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	return do(ctx)
}

// namesPerRequest keeps a request within what a tenant may ask at once.
const namesPerRequest = 500

// selection says which resources of a kind are of interest.
type selection struct {
	// names has the names of resources and of their owners. An owner that is there with false is left out, even if it matches.
	names map[string]bool
	// matches selects further resources by their owner. It is nil if there are no patterns.
	matches func(owner string) bool
	// tenantACLs are the declared rules of tenants' principals. The operator gets those only by asking for them.
	tenantACLs []kafkaadmin.ACL
}

// has decides by the resource's name, then by its owner's, and only then by the patterns.
func (s selection) has(r *resource) bool {
	if s.names[r.name] {
		return true
	}
	if isSelected, isNamed := s.names[r.owner()]; isNamed {
		return isSelected
	}
	// No pattern selects what belongs to a tenant. The operator sees such names with a prefix, which is another one in each
	// cluster; a tenant manages them with its own login.
	if s.matches == nil || r.belongsToTenant() {
		return false
	}
	return s.matches(r.owner())
}

// belongsToTenant reports whether the resource's owner, or what its ACL is about, has a tenant's prefix.
func (r *resource) belongsToTenant() bool {
	owner := r.owner()
	// A quota's owner is a text such as user=alice, so the prefix is not at its beginning.
	if name := cmp.Or(r.entity["user"], r.entity["client-id"]); name != nil {
		owner = *name
	}
	return tenant.PrefixOf(owner) != "" || tenant.PrefixOfPrincipal(owner) != "" || tenant.PrefixOf(r.acl.ResourceName) != ""
}

// read adds the selected resources of a kind to live, with their configs.
func (t Target) read(ctx context.Context, live resources, kind Kind, s selection) error {
	failed := func(err error) error { return fmt.Errorf("read the cluster's %s: %w", kind.Section(), err) }
	found := resources{}
	err := t.step(ctx, func(ctx context.Context) error { return t.list(ctx, found, kind, s) })
	// What was found counts even after an error, because callers go on if it means that the cluster lacks a feature; see absent.
	var names []string
	for _, r := range found.of(kind) {
		if s.has(r) {
			live[r.id] = r
			names = append(names, r.name)
		}
	}
	if err != nil {
		return failed(err)
	}
	// A link's configs come with the list.
	if configResource(kind) == 0 || kind == Link {
		return nil
	}
	for chunk := range slices.Chunk(names, namesPerRequest) {
		err := t.step(ctx, func(ctx context.Context) error { return t.readConfigs(ctx, live, kind, chunk) })
		if err != nil {
			return failed(err)
		}
	}
	return nil
}

// list finds the resources of a kind, with everything but their configs.
func (t Target) list(ctx context.Context, found resources, kind Kind, s selection) error {
	switch kind {
	case Cluster:
		found.add(kind, "")
		return nil
	case Topic:
		return t.listTopics(ctx, found, s)
	case Share:
		return t.listShares(ctx, found)
	case Schema:
		return t.listSchemas(ctx, found, s)
	case Policy:
		return t.listPolicies(ctx, found, s)
	case Link:
		return t.listLinks(ctx, found)
	case Node:
		return t.listNodes(ctx, found)
	case Group, ClientMetrics:
		return t.listConfigOwners(ctx, found, kind, s)
	case Tenant:
		return t.listTenants(ctx, found)
	case User:
		return t.listUsers(ctx, found)
	case Quota:
		return t.listQuotas(ctx, found)
	default:
		return t.listACLs(ctx, found, s)
	}
}

func (t Target) listTopics(ctx context.Context, found resources, s selection) error {
	topics, err := t.Admin.Topics(ctx)
	for _, topic := range topics {
		// The registry creates its own topic, and the section "schemas" stands for its records.
		isLeftToRegistry := t.Registry != nil && topic.Name == configdef.SchemaTopic && !s.names[topic.Name]
		if topic.Internal || isLeftToRegistry {
			continue
		}
		r := found.add(Topic, topic.Name)
		r.settings[partitionsKey] = value{text: strconv.Itoa(topic.PartitionCount)}
		r.settings[replicasKey] = value{text: strconv.Itoa(topic.ReplicationFactor)}
	}
	if err != nil {
		return err
	}
	return t.leaveSharedTopics(ctx, found, s)
}

func (t Target) listLinks(ctx context.Context, found resources) error {
	links, _, err := t.Admin.Links(ctx) // What may be missing is their state, and not their settings.
	for _, l := range links {
		found.addLink(l.Link)
	}
	return err
}

func (t Target) listNodes(ctx context.Context, found resources) error {
	ids, err := t.Admin.LiveNodes(ctx)
	for _, name := range ids {
		found.add(Node, name)
	}
	return err
}

// listConfigOwners is for groups and client metrics, of which any name can have configs without being created. So the declared names
// count as found, and the cluster is asked for its list only if there are patterns to match.
func (t Target) listConfigOwners(ctx context.Context, found resources, kind Kind, s selection) error {
	for name := range s.names {
		found.add(kind, name)
	}
	if s.matches == nil {
		return nil
	}
	names, err := t.Admin.ConfigResources(ctx, string(kind))
	for _, name := range names {
		found.add(kind, name)
	}
	return err
}

func (t Target) listTenants(ctx context.Context, found resources) error {
	tenants, err := report.Tenants.Get(ctx, t.Admin.Client(), report.TenantQuery{})
	for _, row := range tenants.Rows {
		r := found.add(Tenant, row.Name)
		r.settings[tenant.SuspendedKey] = value{text: tenant.NotSuspended, implied: true}
		r.settings[tenant.StoragePoolKey] = value{text: nodepool.DefaultText, implied: true}
		r.settings[tenant.GatewayPoolKey] = value{text: nodepool.DefaultText, implied: true}
		for key, text := range row.Configs {
			isChosenByCluster := key == tenant.PrefixKey || key == tenant.ClusterIDKey
			if !isChosenByCluster {
				r.settings[key] = value{text: text}
			}
		}
		if row.Configs["principals"] != "" {
			r.settings[tenant.ClosedKey] = value{text: "true", implied: true}
		}
		if lost := slices.Concat(row.FormerPrincipals, row.FormerListeners); len(lost) > 0 {
			r.comment = "A cluster that is built from this file does not keep out this tenant's former principals and listeners: " + list(lost)
		}
		if row.Topics > 0 {
			r.undeletable = fmt.Sprintf("it has topics; 'chancery tenants delete %s --delete-topics' deletes them too", row.Name)
		}
	}
	return err
}

func (t Target) listUsers(ctx context.Context, found resources) error {
	credentials, err := t.Admin.Credentials(ctx)
	for _, c := range credentials {
		r := found.add(User, c.User)
		r.settings[c.Mechanism] = value{text: strconv.Itoa(int(c.Iterations))}
	}
	return err
}

func (t Target) listQuotas(ctx context.Context, found resources) error {
	quotas, err := t.Admin.Quotas(ctx, nil)
	for _, q := range quotas {
		r := found.add(Quota, q.Entity.String())
		r.entity = q.Entity
		r.settings[q.Key] = value{text: formatQuota(q.Value)}
	}
	return err
}

func (t Target) listACLs(ctx context.Context, found resources, s selection) error {
	anyACL := kafkaadmin.ACL{}
	filters := append([]kafkaadmin.ACL{anyACL}, s.tenantACLs...)
	acls, err := t.Admin.ACLs(ctx, filters...)
	for _, a := range acls {
		r := found.add(ACL, aclName(a))
		r.acl = a
	}
	return err
}

func (t Target) readConfigs(ctx context.Context, live resources, kind Kind, names []string) error {
	all, err := t.Admin.ChangedConfigsOf(ctx, string(kind), names)
	for name, configs := range all {
		r := live.add(kind, name)
		for _, c := range configs {
			switch {
			case c.Source != string(kind): // It is inherited, and not the resource's own.
			case c.Sensitive || c.Value == nil || isSensitive(kind, c.Name):
				r.settings[c.Name] = value{secret: &Secret{}}
			default:
				text, _ := canonical(kind, c.Name, *c.Value) // What the cluster has is valid there.
				r.settings[c.Name] = value{text: text}
			}
		}
		if r.settings[string(configdef.DeletionProtectionEnable)].text == "true" {
			r.undeletable = "it has " + string(configdef.DeletionProtectionEnable) + "=true"
		}
	}
	return err
}

// absent reports whether an error means that the cluster has no resources of a kind at all.
func absent(err error) bool {
	return errors.Is(err, errNoRegistry) || errors.Is(err, report.ErrUnsupported) || errors.Is(err, kerr.SecurityDisabled) || kafkaadmin.Unsupported(err)
}
