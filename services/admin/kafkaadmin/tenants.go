package kafkaadmin

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/report"
)

// ChangeTenant sends a request from tenant.Request, and returns the tenants after the change. It needs Chancery.
func (a *Admin) ChangeTenant(ctx context.Context, change *kmsg.IncrementalAlterConfigsRequest) ([]report.Tenant, error) {
	// A cluster that has no such report would only complain of a resource type.
	if _, err := report.Tenants.Get(ctx, a.client, report.Query{Limit: 1}); err != nil {
		return nil, err
	}
	cluster, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(ctx, a.client)
	if err != nil || len(cluster.Brokers) == 0 {
		return nil, cmp.Or(err, errors.New("the cluster has no live node; use a gateway's admin port (--admin)"))
	}
	gateway := a.client.Broker(int(cluster.Brokers[0].NodeID)) // Another one might not show the change yet.
	resp, err := change.RequestWith(ctx, gateway)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		if code := errcode.Code(r.ErrorCode); code != errcode.None {
			return nil, errors.New(*cmp.Or(r.ErrorMessage, new(code.Message())))
		}
	}
	result, err := report.Tenants.Get(ctx, gateway, report.Query{})
	return result.Rows, err
}
