package handler

import (
	"context"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/clientmetrics"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// GetTelemetrySubscriptions (71) and PushTelemetry (72): metrics of clients (KIP-714).
//
// As in Kafka, they are served and advertised only if there is an exporter.

func (h *Handlers) getTelemetrySubscriptions(_ context.Context, r *Request, q *kmsg.GetTelemetrySubscriptionsRequest) (kmsg.Response, error) {
	img := h.Image()
	return h.ClientMetrics.Subscribe(r.Arrived, img, &r.Conn.Telemetry, metricsClient(r, img), q), nil
}

func (h *Handlers) pushTelemetry(_ context.Context, r *Request, q *kmsg.PushTelemetryRequest) (kmsg.Response, error) {
	img := h.Image()
	resp := kmsg.NewPtrPushTelemetryResponse()
	resp.ErrorCode = int16(h.ClientMetrics.Push(r.Arrived, img, &r.Conn.Telemetry, metricsClient(r, img), q))
	return resp, nil
}

func metricsClient(r *Request, img metadata.Reader) clientmetrics.Client {
	c := r.Conn
	client := clientmetrics.Client{
		ID: r.ClientIDString(), SoftwareName: c.SoftwareName, SoftwareVersion: c.SoftwareVersion, Address: strings.TrimPrefix(c.Host, "/"),
		Principal: c.Tenant.CutFromPrincipal(c.Principal), Tenant: c.Tenant, TenantName: tenantLabel(c, img),
	}
	if c.SourcePort != 0 {
		client.Port = strconv.Itoa(int(c.SourcePort))
	}
	return client
}
