package handler

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/reports"
	"chancery.example/chancery.git/gateway/internal/wire"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/access/listener"
	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// changeTenant forwards a change to a tenant or a policy; see tenant.ActionKey and topicpolicy.Request. Since it can appoint super
// users, it needs the right to change ACLs as well as configs.
func (h *Handlers) changeTenant(ctx context.Context, r *Request, q *kmsg.IncrementalAlterConfigsRequest) (kmsg.Response, error) {
	if r.Conn.Tenant != "" || r.Access.Denies(acl.Alter, acl.Cluster, acl.ClusterName) {
		return nil, errcode.ClusterAuthorizationFailed.Errorf("Changing a tenant or a policy needs Alter and AlterConfigs permission on the cluster.")
	}
	if err := h.checkWithoutACLs(r); err != nil {
		return nil, err
	}
	notSet := func(c kmsg.IncrementalAlterConfigsRequestResourceConfig) bool {
		return c.Op != kmsg.IncrementalAlterConfigOpSet
	}
	if q.ValidateOnly || slices.ContainsFunc(q.Resources[0].Configs, notSet) {
		return nil, errcode.InvalidRequest.Errorf("A change to a tenant or a policy supports only SET, without validate_only.")
	}
	if err := h.checkLockout(r.Conn, q.Resources[0]); err != nil {
		return nil, err
	}
	return h.ChangeOwnResource(ctx, q)
}

// checkLockout refuses to give a tenant the listener, the server name or the principal by which the caller has come in. The caller
// is outside all tenants, so its listener is not for them, and would close each of its new connections.
func (h *Handlers) checkLockout(caller *inbound.Conn, change kmsg.IncrementalAlterConfigsRequestResource) error {
	if !tenant.IsRequest(change) {
		return nil
	}
	_, _, configs := tenant.ParseRequest(change)
	t, _ := tenant.Parse(change.ResourceName, configs) // The controller reports what is invalid.
	const refusal = "This would lock you out: you are connected %s, and listener %s closes the connections of tenants, " +
		"because it is not in tenant.listener.names. %s"
	if slices.Contains(t.Listeners, caller.Listener) {
		return errcode.PolicyViolation.Errorf(refusal, "through that listener", caller.Listener, "Give the tenant another listener.")
	}
	if slices.Contains(t.Principals, caller.Principal) && caller.Principal != principal.Anonymous {
		return errcode.PolicyViolation.Errorf(refusal, "as "+caller.Principal, caller.Listener, "Give the tenant a user of its own.")
	}
	for _, name := range h.serverNamesOf(caller) {
		if slices.Contains(t.ServerNames, strings.ToLower(name)) {
			return errcode.PolicyViolation.Errorf(refusal, "to "+name, caller.Listener, "Give the tenant a server name of its own.")
		}
	}
	return h.checkSharedListeners(t)
}

// checkSharedListeners refuses to give a tenant the last shared listener while another tenant has users and no listener of its own.
func (h *Handlers) checkSharedListeners(changed *tenant.Tenant) error {
	image := h.Image()
	taken := ""
	for _, name := range configdef.TenantListenerNames.Of(h.Node) {
		if image.Tenants().Addressed(name, "") != nil {
			continue
		}
		taken = strings.ToUpper(name)
		if !slices.Contains(changed.Listeners, taken) {
			return nil
		}
	}
	if taken == "" {
		return nil
	}
	hasPasswords := map[tenant.Prefix]bool{}
	for _, credential := range image.ScramCredentials() {
		hasPasswords[tenant.PrefixOfPrincipal(principal.User(credential.Name))] = true
	}
	for _, other := range image.Tenants().All() {
		hasClients := hasPasswords[other.Prefix] || len(other.Principals) > 0 || len(other.ServerNames) > 0
		if hasClients && len(other.Listeners) == 0 && other.Name != changed.Name {
			return errcode.PolicyViolation.Errorf("This would lock tenant %s out: the key listeners reserves %s for one tenant, and no other "+
				"shared listener is left. To share the listener, leave that key out.", other.Name, taken)
		}
	}
	return nil
}

// serverNamesOf returns the names that a client sends with TLS: that of this connection, and those that Metadata gives it.
func (h *Handlers) serverNamesOf(c *inbound.Conn) []string {
	names := []string{c.ServerName}
	for _, gateway := range h.Image().Services(metadata.Gateway) {
		e, ok := gateway.Endpoint(c.Listener)
		protocol := listener.Protocol(e.SecurityProtocol)
		if ok && (protocol == listener.SSL || protocol == listener.SASLSSL) {
			names = append(names, e.Host)
		}
	}
	return names
}

// ChangeOwnResource has the active controller change a tenant, a policy, a mirror or the balancer's state, and waits until this
// gateway's image shows it.
// The caller has checked the client's rights: controllers accept this change only from a gateway itself.
func (h *Handlers) ChangeOwnResource(ctx context.Context, q *kmsg.IncrementalAlterConfigsRequest) (*kmsg.IncrementalAlterConfigsResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, h.config.RequestTimeout)
	defer cancel()
	resp := &kmsg.IncrementalAlterConfigsResponse{Version: q.Version}
	if len(q.Resources) == 1 && h.Reports != nil {
		q = new(*q) // The audit log gets the request as it came.
		q.Resources = slices.Clone(q.Resources)
		change := &q.Resources[0]
		if err := reports.CheckShare(ctx, h.Reports, change); err != nil {
			resp.Resources = []kmsg.IncrementalAlterConfigsResponseResource{{
				ResourceType: change.ResourceType, ResourceName: change.ResourceName, ErrorCode: int16(errcode.Of(err)), ErrorMessage: new(errcode.Text(err)),
			}}
			return resp, nil
		}
	}
	reply, err := h.Controller.Handle(ctx, &commonv1.Envelope{
		ApiKey: int32(q.Key()), ApiVersion: int32(q.Version), Body: q.AppendTo(nil), MetadataOffset: h.Image().Offset(), Trusted: true,
	})
	if err == nil && (resp.ReadFrom(reply.GetBody()) != nil || len(resp.Resources) != len(q.Resources)) {
		err = wire.ErrMalformed
	}
	if err != nil {
		return nil, forwardCode(err).Errorf("The controller has not confirmed the change: %s", errcode.Text(err))
	}
	h.awaitReply(ctx, reply)
	return resp, nil
}

// checkWithoutACLs applies the admin port's rule for callers without a certificate, unless there is an authorizer to decide.
func (h *Handlers) checkWithoutACLs(r *Request) error {
	const refusal = "The cluster has no authorizer, so changing a tenant or a policy needs %s."
	switch node := h.Node; {
	case h.authorizer() != nil:
	case configdef.ClusterSSLKeystoreLocation.Of(node) != "" && mtls.Mode(configdef.ClusterSSLMode.Of(node)) == mtls.Require:
		return errcode.ClusterAuthorizationFailed.Errorf(refusal, "the admin port and an admin certificate")
	case !isLoopback(r) && !isOpenConsole(r):
		return errcode.ClusterAuthorizationFailed.Errorf(refusal, "a loopback connection: run the command on a gateway's host, with --admin")
	}
	return nil
}

func isLoopback(r *Request) bool { return hasLoopbackAddress(r) && r.Conn.SourcePort != 0 }

// isOpenConsole reports whether a request is from a console without a login, and from a browser on this host.
func isOpenConsole(r *Request) bool {
	return r.Conn.Local && r.Conn.Principal == principal.Anonymous && hasLoopbackAddress(r)
}

func hasLoopbackAddress(r *Request) bool {
	address, _ := netip.ParseAddr(strings.TrimPrefix(r.Conn.Host, "/")) // The zero address is not loopback.
	return address.IsLoopback()
}
