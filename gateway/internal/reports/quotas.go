package reports

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/clientquota"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

// This file has the reports on quotas and tenants: who is throttled, what clients have used, and each tenant's usage and bill.

// throttles makes report.Throttles from the parts of all gateways. A client without DescribeConfigs on the cluster may ask only about its
// own user.
func throttles(ctx context.Context, r request, q report.ThrottlesQuery) (out report.Result[report.Throttle], _ error) {
	ownOnly := !r.Access.Allows(acl.DescribeConfigs, acl.Cluster, acl.ClusterName)
	if ownOnly {
		own := clientquota.User(r.Principal)
		if own == "" || cmp.Or(q.User, own) != own {
			return out, r.needCluster(acl.DescribeConfigs)
		}
		q.User = own
	}
	out = reportrpc.Gather(ctx, r.from, mtls.Gateway, report.Throttles, q)
	if ownOnly && q.ClientID == "" {
		// All users share these, so they would reveal the client ids of others.
		out.Rows = keep(out.Rows, func(t *report.Throttle) bool { return !strings.HasPrefix(t.Clients, "client-id=") })
	}
	clientquota.MergeThrottles(out.Rows)
	return out, nil
}

func quotaHistory(ctx context.Context, r request, q report.QuotaHistoryQuery) (out report.Result[report.History], _ error) {
	_, invalid := clientquota.Propose(q.Proposal, r.Tenant)
	denied := r.needCluster(acl.DescribeConfigs)
	if err := cmp.Or(denied, invalid); err != nil {
		return out, err
	}
	return reportrpc.Gather(ctx, r.from, mtls.Gateway, report.QuotaHistory, q), nil
}

func quotaScope(_ context.Context, r request, _ report.Query) (out report.Result[report.Scope], _ error) {
	if err := r.needCluster(acl.DescribeConfigs); err != nil {
		return out, err
	}
	out.Rows = []report.Scope{{Cluster: configdef.QuotaScope.Of(metadata.Configs(r.from.Image(), r.from.Node)) == "cluster", Gateways: throttle.LiveGateways(r.from.Image())}}
	return out, nil
}

func tenants(_ context.Context, r request, q report.TenantQuery) (report.Result[report.Tenant], error) {
	return ofTenants(r, q, tenantusage.Tenants)
}

// tenantUsage makes the report on the tenants' usage. The controller stops counting what a process has reported once that process is
// fenced, so a total may be too low. Remote bytes and what coordinators count are then shown as unknown (-1), and the figures of storage nodes as lower
// bounds (AtLeast).
func tenantUsage(_ context.Context, r request, q report.UsageQuery) (report.Result[report.Usage], error) {
	// lacking has, by the key of a limit, why its usage is unknown.
	lacking := map[string]string{}
	if outage := tieringOutage(r.from.Image()); outage != "" {
		lacking[tenant.RemoteBytes.Key()] = outage
	}
	if outage := coordinatorOutage(r.from.Image()); outage != "" {
		for l := range tenant.LimitCount {
			if l.Definition().CountedBy == tenant.Coordinators {
				lacking[l.Key()] = outage
			}
		}
	}
	isNodeDown := slices.ContainsFunc(r.from.Image().Brokers(), func(b *metadata.Broker) bool {
		return b.Fenced && drainOf(r.from.Image(), b.ID) != report.Drained
	})
	// A usage of 0 may really be unknown, so in that case the rows of unused limits are filtered out below, and not by the source.
	onlyInUse := q.InUse
	q.InUse = onlyInUse && len(lacking) == 0 && !isNodeDown
	out, err := ofTenants(r, q, r.from.Usage.Usage)
	if len(out.Rows) == 0 {
		return out, err
	}
	if remote := tenant.RemoteBytes.Key(); slices.ContainsFunc(out.Rows, func(u report.Usage) bool { return u.Key == remote && u.Used < 0 }) {
		lacking[remote] = cmp.Or(lacking[remote], "tiering has not reported the tenants' remote bytes yet")
	}
	out.Missing = slices.Compact(slices.Sorted(maps.Values(lacking)))
	out.Rows = keep(out.Rows, func(u *report.Usage) bool {
		if lacking[u.Key] != "" {
			u.Used = -1
		}
		u.AtLeast = isNodeDown && (u.Key == tenant.LocalBytes.Key() || u.Key == tenant.ProducerIDs.Key())
		return !onlyInUse || u.Used != 0 || u.AtLeast
	})
	if isNodeDown {
		out.Missing = append(out.Missing, "the tenants' usage may leave out a storage node that is down")
	}
	if r.from.Usage.Outdated() {
		out.Missing = append(out.Missing, "the tenants' usage is out of date, because no controller answers")
	}
	return out, err
}

// coordinatorOutage says why the coordinators may not have loaded all groups and transactions, or is empty.
func coordinatorOutage(image metadata.Reader) string {
	for _, kind := range []metadata.ShardKind{metadata.GroupShard, metadata.TransactionShard, metadata.ShareShard} {
		if hasOrphanedShards(image, kind) {
			return orphanedGroups
		}
		if outage := leaderOutage(image.TopicByName(kind.Topic())); outage != "" {
			return outage
		}
	}
	return ""
}

func bill(_ context.Context, r request, q report.BillQuery) (report.Result[report.BillLine], error) {
	return ofTenants(r, q, tenantusage.BillFor)
}

// ofTenants answers from this gateway alone. The source confines the rows to the query's tenant.
func ofTenants[Q report.Querier, T any](r request, q Q, source func(metadata.Reader, Q) ([]T, error)) (out report.Result[T], err error) {
	err = r.needCluster(acl.DescribeConfigs)
	if err == nil {
		out.Rows, err = source(r.from.Image(), q)
	}
	return out, err
}
