package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// changeTenant forwards a change to a tenant; see tenant.ActionKey. Since it can appoint super users, it needs the right to change
// ACLs as well as configs.
func (h *Handlers) changeTenant(ctx context.Context, r *Request, q *kmsg.IncrementalAlterConfigsRequest) (kmsg.Response, error) {
	if r.Conn.Tenant != "" || r.Access.Denies(acl.Alter, acl.Cluster, acl.ClusterName) {
		return api.ErrorResponse(q, errcode.ClusterAuthorizationFailed.Errorf("Changing a tenant needs Alter and AlterConfigs permission on the cluster.")), nil
	}
	notSet := func(c kmsg.IncrementalAlterConfigsRequestResourceConfig) bool {
		return c.Op != kmsg.IncrementalAlterConfigOpSet
	}
	if q.ValidateOnly || slices.ContainsFunc(q.Resources[0].Configs, notSet) {
		return api.ErrorResponse(q, errcode.InvalidRequest.Errorf("A change to a tenant supports only SET, without validate_only.")), nil
	}
	h.Logger.Info("a client is changing a tenant", "tenant", q.Resources[0].ResourceName, "principal", r.Conn.Principal, "host", r.Conn.Host)
	ctx, cancel := context.WithTimeout(ctx, h.config.RequestTimeout)
	defer cancel()
	// Controllers accept this change only from a gateway itself.
	e := h.envelope(r, q.AppendTo(nil))
	e.Principal, e.Trusted = "", true
	reply, err := h.Controller.Handle(ctx, e)
	if err != nil {
		return api.ErrorResponse(q, forwardCode(err).Errorf("The controller has not confirmed the change: %s", errcode.Text(err))), nil
	}
	h.awaitReply(ctx, reply)
	resp := q.ResponseKind()
	return resp, resp.ReadFrom(reply.GetBody())
}
