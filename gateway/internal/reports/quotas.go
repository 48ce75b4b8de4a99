package reports

import (
	"cmp"
	"context"
	"strings"

	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/quota/clientquota"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/reportrpc"
)

func throttles(ctx context.Context, r request) (out report.Result[report.Throttle], _ error) {
	ownOnly := !r.Access.Allows(acl.DescribeConfigs, acl.Cluster, acl.ClusterName)
	if ownOnly {
		own := clientquota.User(r.Principal)
		if own == "" || cmp.Or(r.query.User, own) != own {
			return out, r.needCluster(acl.DescribeConfigs)
		}
		r.query.User = own
	}
	out = reportrpc.Gather(ctx, r.from, mtls.Gateway, report.Throttles, r.query)
	if ownOnly && r.query.ClientID == "" {
		// All users share these, so they would reveal the client ids of others.
		out.Rows = keep(out.Rows, func(t *report.Throttle) bool { return !strings.HasPrefix(t.Clients, "client-id=") })
	}
	clientquota.MergeThrottles(out.Rows)
	return out, nil
}

func quotaHistory(ctx context.Context, r request) (out report.Result[report.History], _ error) {
	_, invalid := clientquota.Propose(r.query.Proposal, r.Tenant)
	denied := r.needCluster(acl.DescribeConfigs)
	if err := cmp.Or(denied, invalid); err != nil {
		return out, err
	}
	return reportrpc.Gather(ctx, r.from, mtls.Gateway, report.QuotaHistory, r.query), nil
}

func quotaScope(_ context.Context, r request) (out report.Result[report.Scope], _ error) {
	if err := r.needCluster(acl.DescribeConfigs); err != nil {
		return out, err
	}
	out.Rows = []report.Scope{{Cluster: configdef.QuotaScope.Of(metadata.Configs(r.from.Image(), r.from.Node)) == "cluster", Gateways: throttle.LiveGateways(r.from.Image())}}
	return out, nil
}

func tenants(_ context.Context, r request) (report.Result[report.Tenant], error) {
	return ofTenants(r, tenantusage.Tenants)
}

func tenantUsage(_ context.Context, r request) (report.Result[report.Usage], error) {
	return ofTenants(r, r.from.Usage.Usage)
}

func bill(_ context.Context, r request) (report.Result[report.BillLine], error) {
	return ofTenants(r, tenantusage.BillFor)
}

// ofTenants answers from this gateway alone. The source confines the rows to the query's tenant.
func ofTenants[T any](r request, source func(metadata.Reader, report.Query) ([]T, error)) (out report.Result[T], err error) {
	err = r.needCluster(acl.DescribeConfigs)
	if err == nil {
		out.Rows, err = source(r.from.Image(), r.query)
	}
	return out, err
}
