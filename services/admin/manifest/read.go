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
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Target is a cluster.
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

// selection says which resources of a kind are of interest: those with these names or owners, and those whose owner matches. An
// owner that is there with false is left out.
type selection struct {
	names   map[string]bool
	matches func(owner string) bool
	// tenantACLs are the declared rules of tenants' principals. The operator gets those only by asking for them.
	tenantACLs []kafkaadmin.ACL
}

// has leaves out what belongs to a tenant unless it is named. The operator sees such names with a prefix, which is another one
// in each cluster; a tenant manages them with its own login.
func (s selection) has(r *resource) bool {
	if claimed, named := s.names[r.owner()]; named || s.names[r.name] {
		return claimed || s.names[r.name]
	}
	owner := r.owner()
	if name := cmp.Or(r.entity["user"], r.entity["client-id"]); name != nil {
		owner = *name
	}
	ofTenant := tenant.PrefixOf(owner) != "" || tenant.PrefixOfPrincipal(owner) != "" || tenant.PrefixOf(r.acl.ResourceName) != ""
	return s.matches != nil && !ofTenant && s.matches(r.owner())
}

// read adds the selected resources of a kind to live.
func (t Target) read(ctx context.Context, live resources, kind Kind, s selection) error {
	found := resources{}
	err := t.step(ctx, func(ctx context.Context) error { return t.list(ctx, found, kind, s) })
	var names []string
	for _, r := range found.of(kind) {
		if s.has(r) {
			live[r.id] = r
			names = append(names, r.name)
		}
	}
	for chunk := range slices.Chunk(names, namesPerRequest) {
		if err == nil && configResource(kind) != 0 && kind != Link {
			err = t.step(ctx, func(ctx context.Context) error { return t.readConfigs(ctx, live, kind, chunk) })
		}
	}
	if err != nil {
		return fmt.Errorf("read the cluster's %s: %w", kind.Section(), err)
	}
	return nil
}

// list finds the resources of a kind, with everything but their configs.
func (t Target) list(ctx context.Context, found resources, kind Kind, s selection) error {
	switch kind {
	case Cluster:
		found.add(kind, "")
	case Topic:
		topics, err := t.Admin.Topics(ctx)
		for _, topic := range topics {
			// The registry creates its own topic, and the section "schemas" stands for its records.
			if ofRegistry := t.Registry != nil && topic.Name == configdef.SchemaTopic; !topic.Internal && (!ofRegistry || s.names[topic.Name]) {
				r := found.add(kind, topic.Name)
				r.settings[partitionsKey] = value{text: strconv.Itoa(topic.PartitionCount)}
				r.settings[replicasKey] = value{text: strconv.Itoa(topic.ReplicationFactor)}
			}
		}
		if err != nil {
			return err
		}
		return t.leaveSharedTopics(ctx, found, s)
	case Share:
		return t.listShares(ctx, found)
	case Schema:
		return t.listSchemas(ctx, found, s)
	case Policy:
		return t.listPolicies(ctx, found, s)
	case Link:
		links, _, err := t.Admin.Links(ctx) // What may be missing is their state, and not their settings.
		for _, l := range links {
			found.addLink(l.Link)
		}
		return err
	case Node:
		ids, err := t.Admin.LiveNodes(ctx)
		for _, name := range ids {
			found.add(kind, name)
		}
		return err
	case Group, ClientMetrics:
		for name := range s.names {
			found.add(kind, name)
		}
		if s.matches != nil {
			names, err := t.Admin.ConfigResources(ctx, string(kind))
			for _, name := range names {
				found.add(kind, name)
			}
			return err
		}
	default:
		return t.listAccess(ctx, found, kind, s)
	}
	return nil
}

// listAccess finds tenants, users, quotas and ACLs.
func (t Target) listAccess(ctx context.Context, found resources, kind Kind, s selection) error {
	switch kind {
	case Tenant:
		tenants, err := report.Tenants.Get(ctx, t.Admin.Client(), report.Query{})
		for _, row := range tenants.Rows {
			r := found.add(kind, row.Name)
			r.settings[tenant.SuspendedKey] = value{text: tenant.NotSuspended, implied: true}
			for key, text := range row.Configs {
				if key != tenant.PrefixKey && key != tenant.ClusterIDKey {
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
	case User:
		credentials, err := t.Admin.Credentials(ctx)
		for _, c := range credentials {
			found.add(kind, c.User).settings[c.Mechanism] = value{text: strconv.Itoa(int(c.Iterations))}
		}
		return err
	case Quota:
		quotas, err := t.Admin.Quotas(ctx, nil)
		for _, q := range quotas {
			r := found.add(kind, q.Entity.String())
			r.entity = q.Entity
			r.settings[q.Key] = value{text: formatQuota(q.Value)}
		}
		return err
	default:
		filters := append([]kafkaadmin.ACL{{}}, s.tenantACLs...)
		acls, err := t.Admin.ACLs(ctx, filters...)
		for _, a := range acls {
			found.add(kind, aclName(a)).acl = a
		}
		return err
	}
}

func (t Target) readConfigs(ctx context.Context, live resources, kind Kind, names []string) error {
	all, err := t.Admin.ChangedConfigsOf(ctx, string(kind), names)
	for name, configs := range all {
		r := live.add(kind, name)
		for _, c := range configs {
			switch {
			case c.Source != string(kind):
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
