package crosszone

import (
	"context"
	"testing"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

func TestALinkOfWholeTenantsIsInNoBill(t *testing.T) {
	copied := &mirror.Topic{State: mirror.Mirroring, Link: "east", WithTenant: true}
	for _, c := range []struct {
		what    string
		state   *mirror.Topic
		kind    metadata.ServiceKind
		ctx     context.Context //nolint:containedctx // It has the reader.
		purpose report.ZonePurpose
		billed  bool
	}{
		{"the link's read", nil, metadata.Gateway, WithReader(t.Context(), ""), report.ZoneConsume, false},
		{"its remote read", nil, metadata.Gateway, WithReader(t.Context(), ""), report.ZoneColdRead, false},
		{"its append", copied, metadata.Mirroring, t.Context(), report.ZoneProduce, false},
		{"the replication of that", copied, metadata.Storage, t.Context(), report.ZoneReplication, false},
		{"the tenant's read in the standby", copied, metadata.Gateway, t.Context(), report.ZoneConsume, true},
		{"replication after a failover", &mirror.Topic{State: mirror.FailedOver, WithTenant: true}, metadata.Storage, t.Context(), report.ZoneReplication, true},
		{"an append of a link into the tenant", &mirror.Topic{State: mirror.Mirroring}, metadata.Mirroring, t.Context(), report.ZoneProduce, true},
	} {
		image := withOrders(t)
		if c.state != nil {
			delta, err := image.Apply(3, 1, &metarecord.ConfigRecord{
				ResourceType: mirror.ResourceType, ResourceName: mirror.TopicResource(orders), Name: mirror.ValueKey, Value: new(mirror.Encode(c.state)),
			})
			if err != nil {
				t.Fatal(err)
			}
			image = delta.Image()
		}
		billed := false
		current := func() metadata.Reader { return image }
		usage := tenantusage.NewMeter(tenantusage.Config{
			Image: current,
			Report: func(_ context.Context, req *controllerv1.ReportTenantsRequest) (*controllerv1.ReportTenantsResponse, error) {
				records, err := tenantusage.BillTraffic(image, "one", req.GetBatch())
				billed = billed || len(records) > 0
				return &controllerv1.ReportTenantsResponse{}, err
			},
		})
		m := New(Config{Self: metadata.Member{Kind: c.kind}, Zone: "a", Image: current, Usage: usage})
		usage.Start(t.Context())
		m.AddRead(c.ctx, c.purpose, "b", orders, 100)
		usage.Stop(t.Context())
		if flows := m.Flows(report.TopicsQuery{}); billed != c.billed || len(flows) != 1 {
			t.Errorf("%s: got billed=%v and the flows %+v, want %v and one flow", c.what, billed, flows, c.billed)
		}
	}
}
