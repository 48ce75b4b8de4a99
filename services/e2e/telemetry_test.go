package e2e_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// subscribeToClientMetrics creates a subscription, through each gateway so that each knows it.
func subscribeToClientMetrics(t *testing.T, gateways []string, name, metrics, match string) {
	t.Helper()
	for _, address := range gateways {
		resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "metrics", Value: &metrics}, {Name: "match", Value: &match}, {Name: "interval.ms", Value: new("100")},
			},
		}}}).RequestWith(t.Context(), directlyTo(t, address, "admin"))
		if err != nil || resp.Resources[0].ErrorCode != 0 {
			t.Fatalf("subscribing: got %+v, %v, want no error", resp, err)
		}
	}
}

func directlyTo(t *testing.T, gateway, clientID string) *kgo.Broker {
	return testkit.ClientOf(t, []string{gateway}, kgo.ClientID(clientID), kgo.DisableClientMetrics()).SeedBrokers()[0]
}

func TestTelemetry(t *testing.T) {
	slots.Parallel(t)
	collector := testkit.StartCollector(t)
	properties := map[string]string{
		"otlp.endpoint": collector.URL, "trace.sample.ratio": "1", "trace.max.per.second": "100000", "offsets.topic.num.partitions": "2",
		"remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": t.TempDir(),
		"rlmm.config.remote.log.metadata.topic.replication.factor": "2",
	}
	maps.Copy(properties, tiered.Properties())
	c := testkit.StartLimitedTenant(t, "ACME", testkit.PlaygroundOptions{Storage: 2, Controllers: 1, Coordinators: 1, Tiering: 1, Properties: properties})
	t.Run("traces", func(t *testing.T) { testTraces(t, c, collector) })
	t.Run("client metrics", func(t *testing.T) { testClientMetrics(t, c, collector) })
}

func TestClientMetricsWithoutACollector(t *testing.T) {
	slots.Parallel(t)
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Storage: 1, Controllers: 1, Properties: map[string]string{
		"metric.reporters": "com.example.Reporter", "log.level": "debug",
	}})
	subscribeToClientMetrics(t, o.Bootstrap, "all", "org.apache.kafka.", "client_id=logged")
	cl := testkit.ClientOf(t, o.Bootstrap, kgo.ClientID("logged"), kgo.AllowAutoTopicCreation())
	if err := cl.ProduceSync(testkit.RecoveryContext(t), &kgo.Record{Topic: "events"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	o.Logs("gateway-1", "org.apache.kafka.producer.")
}

func testTraces(t *testing.T, c *testkit.LimitedTenant, collector *testkit.Collector) {
	tiered.CreateTopic(t, c.Bootstrap, "traced", 1, 2, map[string]*string{"local.retention.ms": new("1")})
	tiered.Fill(t, c.Bootstrap, "traced", 0, 0, 1500)
	var offsets kadm.Offsets
	offsets.AddOffset("traced", 0, 1, -1)
	if err := testkit.AdminOf(t, c.Bootstrap).CommitAllOffsets(t.Context(), "g", offsets); err != nil {
		t.Fatal(err)
	}
	const earliestLocal = -4
	tiered.AwaitOffset(t, c.Bootstrap, "traced", 0, earliestLocal, 1)
	tiered.ReadFrom(t, c.Bootstrap, "traced", 0, 0, 1500)
	for _, want := range []struct{ api, service, stages string }{
		{"CreateTopics", "controllerd", "queue decide commit respond"},
		{"Produce", "storaged", "queue write replicate"},
		{"OffsetCommit", "coordinatord", "prepare queue commit respond"},
		{"Fetch", "tiering", "queue locate read"},
	} {
		for stage := range strings.FieldsSeq(want.stages) {
			collector.Await(t, fmt.Sprintf("%s/call %s/%[1]s/%[3]s", want.api, want.service, stage), "service.name", "chancery-"+want.service)
		}
	}
	span := collector.Await(t, "Produce/call storaged/Produce/replicate", "messaging.destination.name", "traced", "client.address", "127.0.0.1")
	if span.Duration == 0 {
		t.Errorf("got %+v, want the time that the append waited for its follower", span)
	}

	// A single request, so that no other replaces its exemplar.
	if _, err := directlyTo(t, c.Bootstrap[0], "once").Request(t.Context(), kmsg.NewPtrListGroupsRequest()); err != nil {
		t.Fatal(err)
	}
	id := collector.Await(t, "ListGroups", "messaging.client.id", "once").TraceID
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.Admins[0]+"/metrics", nil)
	req.Header.Set("Accept", "application/openmetrics-text; version=1.0.0")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	wait.Within(ctx, t, "an exemplar with the id of the trace", func() (bool, error) {
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		return strings.Contains(string(body), `trace_id="`+id), err
	})
}

func testClientMetrics(t *testing.T, c *testkit.LimitedTenant, collector *testkit.Collector) {
	subscribeToClientMetrics(t, c.Bootstrap, "same-name", "operator.", "client_id=app.*,client_source_port=[0-9]+")
	subscribeToClientMetrics(t, c.OwnBootstrap, "same-name", "org.apache.kafka.", "client_id=app.*")
	for _, side := range []struct{ gateways, want []string }{
		{c.Bootstrap, []string{"operator."}}, {c.OwnBootstrap, []string{"operator.", "org.apache.kafka."}},
	} {
		got, err := kmsg.NewPtrGetTelemetrySubscriptionsRequest().RequestWith(t.Context(), directlyTo(t, side.gateways[0], "app"))
		if err != nil || !slices.Equal(got.RequestedMetrics, side.want) {
			t.Fatalf("got %+v, %v, want the metrics %q", got, err, side.want)
		}
		push := &kmsg.PushTelemetryRequest{ClientInstanceID: got.ClientInstanceID, SubscriptionID: got.SubscriptionID}
		if resp, err := push.RequestWith(t.Context(), directlyTo(t, side.gateways[1], "app")); err != nil || resp.ErrorCode != 0 {
			t.Errorf("pushing to the other gateway: got %+v, %v, want no error", resp, err)
		}
	}

	cl := testkit.ClientOf(t, c.OwnBootstrap, kgo.ClientID("app-1"), kgo.AllowAutoTopicCreation())
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	collector.Await(t, "org.apache.kafka.", "client_id", "app-1", "tenant", "acme", "principal", "User:ANONYMOUS", "client_software_name", "kgo")
	cl.Close()

	c.Run(t, "tenants delete acme --delete-topics")
	list := &kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeClientMetrics)}}
	if resp, err := list.RequestWith(t.Context(), directlyTo(t, c.Bootstrap[0], "admin")); err != nil || len(resp.ConfigResources) != 1 {
		t.Errorf("after deleting the tenant: got %+v, %v, want only the operator's subscription", resp, err)
	}
}
