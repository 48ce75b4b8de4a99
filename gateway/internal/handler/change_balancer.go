package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// changeBalancer forwards a balance.Change. Since it moves replicas, it needs the right to reassign as well as to alter configs.
func (h *Handlers) changeBalancer(ctx context.Context, r *Request, q *kmsg.IncrementalAlterConfigsRequest) (kmsg.Response, error) {
	if r.Conn.Tenant != "" || r.Access.Denies(acl.Alter, acl.Cluster, acl.ClusterName) {
		return nil, errcode.ClusterAuthorizationFailed.Errorf(
			"A request to the balancer needs Alter and AlterConfigs permission on the cluster, and is not for tenants.")
	}
	if _, err := balance.ParseChange(q); err != nil {
		return nil, err
	}
	return h.ChangeOwnResource(ctx, q)
}
