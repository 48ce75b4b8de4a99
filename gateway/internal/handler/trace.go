package handler

import (
	"strconv"
	"strings"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/trace"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// DescribeForTrace says what a request was and who sent it. Later requests may be running, so it reads only what the login fixed.
func (h *Handlers) DescribeForTrace(r *Request) trace.Request {
	img := h.Image()
	c := r.Conn
	return trace.Request{API: h.byKey[r.Key].Name, ClusterID: img.ClusterID(), Arrived: r.Arrived, Attributes: []string{
		"messaging.system", "kafka", "messaging.client.id", r.ClientIDString(), "client.address", strings.TrimPrefix(c.Host, "/"),
		"chancery.api.version", strconv.Itoa(int(r.Version)), "chancery.correlation.id", strconv.Itoa(int(r.CorrelationID)),
		"chancery.listener", c.Listener, "chancery.principal", c.Tenant.CutFromPrincipal(c.Principal), "chancery.tenant", tenantLabel(c, img),
	}}
}

// tenantLabel is the name of the connection's tenant, or its prefix once it is deleted.
func tenantLabel(c *inbound.Conn, img metadata.Reader) string {
	if t := img.Tenants().Get(c.Tenant); t != nil {
		return t.Name
	}
	return string(c.Tenant)
}
