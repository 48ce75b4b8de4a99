package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Precheck is what is known about a change that the cluster cannot try without making it.
type Precheck struct {
	// Refusal is what the change is known to meet.
	Refusal error
	// Unchecked lists what else may refuse it.
	Unchecked []string
}

// Add joins another precheck to this one.
func (f *Precheck) Add(other Precheck) {
	f.Refusal = errors.Join(f.Refusal, other.Refusal)
	f.Unchecked = lists.Distinct(append(f.Unchecked, other.Unchecked...))
}

// Unchecked is a precheck that only names what it does not know.
func Unchecked(what string) Precheck { return Precheck{Unchecked: []string{what}} }

// What several kinds of changes cannot know beforehand.
const (
	UncheckedOnCluster = "this user's permissions on the cluster"
	UncheckedInWrites  = "schema validation, the number of replicas in sync, a promotion's fence, and a tenant's limits on storage"
)

// RequiredRole is what a change demands of a user in the cluster as a whole. Each includes those before it.
type RequiredRole int8

// The roles.
const (
	Anybody RequiredRole = iota
	// Writer does not belong to a read-only tenant.
	Writer
	// AccessAdmin has Alter on the cluster, and changes users and ACLs.
	AccessAdmin
	// Operator belongs to no tenant, and changes nodes and replicas.
	Operator
	// TenantAdmin has AlterConfigs on the cluster, and changes tenants and policies.
	TenantAdmin
)

// PrecheckRole compares the client's user with what a change demands.
func (a *Admin) PrecheckRole(ctx context.Context, needed RequiredRole) Precheck {
	if needed == Anybody {
		return Precheck{}
	}
	refuse := func(reason string) Precheck {
		return Precheck{Refusal: &Error{kerr.ClusterAuthorizationFailed, reason}}
	}
	_, operations := a.clusterOperations(ctx)
	inTenant := a.TenantOf(ctx, "") != ""
	switch {
	case operations < 0:
		return Unchecked(UncheckedOnCluster)
	case needed >= Operator && inTenant:
		return refuse(onlyForOperator)
	case needed >= AccessAdmin && !grants(operations, kmsg.ACLOperationAlter):
		return refuse("this user lacks Alter on the cluster")
	case needed >= TenantAdmin && !grants(operations, kmsg.ACLOperationAlterConfigs):
		return refuse("this user lacks AlterConfigs on the cluster")
	case inTenant && !grants(operations, kmsg.ACLOperationDescribeConfigs):
		return Unchecked("whether the tenant is read-only")
	case a.isReadOnly(ctx):
		return Precheck{Refusal: &Error{kerr.PolicyViolation, fmt.Sprintf("this user's tenant is %v, and can only consume and commit", tenant.ErrSuspended)}}
	case inTenant:
		// Another cluster may serve the client's own tenant. A change of access may only revoke rights, which a fenced tenant accepts.
		return a.PrecheckServed(ctx, needed == AccessAdmin, "")
	}
	return Precheck{}
}

// clusterOperations asks for the client's rights, which leaves no denial in the audit log. They are negative if unknown.
func (a *Admin) clusterOperations(ctx context.Context) (clusterID string, operations int32) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, a.client)
	if err != nil {
		return "", -1
	}
	return resp.ClusterID, resp.ClusterAuthorizedOperations
}

// grants reports whether a response's authorized operations are known, and include one.
func grants(operations int32, op kmsg.ACLOperation) bool {
	return operations > 0 && operations&(1<<op) != 0
}

// isReadOnly reports whether the client is known to belong to a read-only tenant.
func (a *Admin) isReadOnly(ctx context.Context) bool {
	if a.TenantOf(ctx, "") == "" {
		return false
	}
	own, _ := report.Tenants.Get(ctx, a.client, report.TenantQuery{})
	return len(own.Rows) > 0 && own.Rows[0].Configs[tenant.SuspendedKey] == string(tenant.ReadOnly)
}

// TenantOf returns the name of the tenant that owns a name with this prefix. For a tenant's client, that is always its own tenant
// (Directory.Inside). It is empty if there is none, or none is known.
func (a *Admin) TenantOf(ctx context.Context, prefix tenant.Prefix) string {
	if d, _ := a.Directory(ctx, ""); d.Inside != "" || prefix == "" {
		return d.Inside
	}
	for name, known := range a.KnownPrefixes(ctx) {
		if known == prefix {
			return name
		}
	}
	return ""
}

// Growth is what changes add to tenants, by the tenant's name.
type Growth map[string]tenant.Amounts

// Add ignores what belongs to no tenant.
func (g Growth) Add(tenantName string, l tenant.Limit, n int) {
	if tenantName != "" {
		amounts := g[tenantName]
		amounts[l] += int64(n)
		g[tenantName] = amounts
	}
}

// PlannedTenant is a tenant that the same plan first creates or alters, and whose limits are therefore not yet the cluster's.
type PlannedTenant struct {
	IsNew   bool
	Configs map[string]string
}

// PrecheckGrowth compares the sum of many changes with the tenants' limits. The cluster validates each request as if it were the only one.
func (a *Admin) PrecheckGrowth(ctx context.Context, growth Growth, planned map[string]PlannedTenant) (f Precheck) {
	for _, name := range sortedKeys(growth) {
		var usage []report.Usage
		if !planned[name].IsNew {
			usage = a.visibleUsage(ctx, name)
			if len(usage) == 0 {
				f.Add(Unchecked("the limits of tenant " + name))
				continue
			}
		}
		added := growth[name]
		for l, n := range added.Positive() {
			u, reported := lists.Find(usage, func(u report.Usage) bool { return u.Key == l.Key() })
			if !reported {
				u.Limit = l.Definition().Default
			}
			if text, changes := planned[name].Configs[l.Key()]; changes {
				u.Limit, _ = strconv.ParseInt(text, 10, 64) // What is no number sets no limit.
			}
			if u.Limit > 0 && u.Used+n > u.Limit {
				reason := fmt.Sprintf("tenant %s would need a %s of %d, and it is %d", name, l.Key(), u.Used+n, u.Limit)
				f.Add(Precheck{Refusal: &Error{kerr.PolicyViolation, reason}})
			}
		}
	}
	return f
}

// visibleUsage is empty if the cluster does not tell this user.
func (a *Admin) visibleUsage(ctx context.Context, tenantName string) []report.Usage {
	if _, operations := a.clusterOperations(ctx); !grants(operations, kmsg.ACLOperationDescribeConfigs) {
		return nil
	}
	usage, _ := report.TenantUsage.Get(ctx, a.client, report.UsageQuery{TenantName: tenantName})
	return usage.Rows
}

// PrecheckPartitions is PrecheckGrowth for topics that each grow to a number of partitions.
func (a *Admin) PrecheckPartitions(ctx context.Context, names []string, total int) Precheck {
	topics, err := a.Topics(ctx, names...)
	if err != nil {
		return Precheck{Refusal: err}
	}
	growth := Growth{}
	for _, t := range topics {
		growth.Add(a.TenantOf(ctx, tenant.PrefixOf(t.Name)), tenant.Partitions, total-t.PartitionCount)
	}
	return a.PrecheckGrowth(ctx, growth, nil)
}
