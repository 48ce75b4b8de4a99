package clientmetrics

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"chancery.example/chancery.git/gateway/internal/otlp"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
)

type image struct {
	metadata.Reader
	offset  int64
	configs map[string]map[string]string
}

func (i image) Offset() int64     { return i.offset }
func (i image) ClusterID() string { return "cluster" }
func (i image) ConfigResources(metadata.ResourceType) []string {
	return slices.Sorted(maps.Keys(i.configs))
}
func (i image) Config(_ metadata.ResourceType, name string) map[string]string { return i.configs[name] }

func TestMatching(t *testing.T) {
	img := image{configs: map[string]map[string]string{
		"a":            {"metrics": "x.,y.", "interval.ms": "5000", "match": "client_id=app.*"},
		"b":            {"metrics": "y.,z.", "interval.ms": "1000", "match": "client_id=app-1,client_software_name=kgo"},
		"c":            {"metrics": "*", "match": "client_id=(?<!java)only"},
		"_t4k3x9q-all": {"metrics": "*", "interval.ms": "3600000"},
	}}
	for c, want := range map[Client]string{
		{ID: "my-app"}:                     "[] 300000",
		{ID: "app-1"}:                      "[x. y.] 5000",
		{ID: "app-1", SoftwareName: "kgo"}: "[x. y. z.] 1000",
		{ID: "app-1", Tenant: "_t4k3x9q-"}: "[*] 5000",
		{Tenant: "_t4k3x9q-"}:              "[*] 300000",
		{Tenant: "_t0other-"}:              "[] 300000",
	} {
		if w := new(subscriptions).of(img, c, uuid.UUID{1}); fmt.Sprint(w.metrics, w.intervalMs) != want {
			t.Errorf("%+v: got %+v, want %s", c, w, want)
		}
	}
}

func TestDialogue(t *testing.T) {
	type push = kmsg.PushTelemetryRequest
	r := New(Config{MaxBytes: 4, Logger: slog.New(slog.DiscardHandler)})
	conn := new(Conn)
	img := image{configs: map[string]map[string]string{}}
	now := time.Now()
	id := uuid.UUID{1}
	subscriptionID := int32(0)
	for i, step := range []struct {
		afterMs int
		metrics string // changes the subscription
		push    *push  // nil subscribes
		want    errcode.Code
	}{
		{metrics: "a"},
		{want: errcode.ThrottlingQuotaExceeded},
		{push: &push{}},
		{afterMs: 99, push: &push{}, want: errcode.ThrottlingQuotaExceeded},
		{afterMs: 1, push: &push{Metrics: []byte("junk")}},
		{afterMs: 100, push: &push{Metrics: []byte("large")}, want: errcode.TelemetryTooLarge},
		{afterMs: 100, push: &push{CompressionType: 5}, want: errcode.UnsupportedCompressionType},
		{},
		{metrics: "b", push: &push{}, want: errcode.UnknownSubscriptionId},
		{},
		{push: &push{}},
		{push: &push{Terminating: true}},
		{afterMs: 100, push: &push{}, want: errcode.InvalidRequest},
	} {
		now = now.Add(time.Duration(step.afterMs) * time.Millisecond)
		if step.metrics != "" {
			img.offset++
			img.configs["s"] = map[string]string{"metrics": step.metrics, "interval.ms": "100"}
		}
		var got errcode.Code
		if q := step.push; q != nil {
			q.ClientInstanceID = id
			q.SubscriptionID = subscriptionID
			got = r.Push(now, img, conn, Client{}, q)
		} else {
			resp := r.Subscribe(now, img, conn, Client{}, &kmsg.GetTelemetrySubscriptionsRequest{ClientInstanceID: id})
			got = errcode.Code(resp.ErrorCode)
			if got == errcode.None {
				subscriptionID = resp.SubscriptionID
			}
		}
		if got != step.want {
			t.Fatalf("step %d: got %s, want %s", i, got.Name(), step.want.Name())
		}
	}
	if got := r.unreadable.Load(); got != 1 {
		t.Errorf("counted %d unreadable pushes, want 1", got)
	}
}

// payload encodes one resource with several scopes.
func payload(scopes int, attributes ...string) []byte {
	b, _ := proto.Marshal(&metricspb.MetricsData{ResourceMetrics: []*metricspb.ResourceMetrics{{
		Resource:     &resourcepb.Resource{Attributes: otlp.Attributes(attributes...)},
		ScopeMetrics: slices.Repeat([]*metricspb.ScopeMetrics{{Metrics: []*metricspb.Metric{{Name: "m"}}}}, scopes),
	}}})
	return b
}

func TestClientsCannotChooseTheirLabels(t *testing.T) {
	sent := bytes.Repeat(payload(1, "tenant", "other", "group_id", "g", "principal", "User:admin"), 100)
	want := payload(100, "group_id", "g", "principal", "User:alice")
	for codec := range recordbatch.Zstd + 1 {
		var got []byte
		r := New(Config{Export: func(b []byte) { got = b }})
		q := &kmsg.PushTelemetryRequest{CompressionType: int8(codec), Metrics: sent}
		if codec != recordbatch.None {
			q.Metrics, _ = r.codecs.Compress(nil, codec, 1, sent)
		}
		if err := r.forward(q, "", []string{"principal", "User:alice", "tenant", ""}); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: got %.80q, %v, want %.80q", codec, got, err, want)
		}
	}
}

func TestPayloadLimits(t *testing.T) {
	var resources []byte
	for i := range maxResources + 1 {
		resources = append(resources, payload(1, "n", fmt.Sprint(i))...)
	}
	r := New(Config{})
	for want, sent := range map[string][]byte{
		"different resources": resources, "protobuf messages": payload(maxMessages / 2), "once decompressed": make([]byte, maxPayloadBytes+1),
	} {
		q := &kmsg.PushTelemetryRequest{CompressionType: int8(recordbatch.Zstd)}
		q.Metrics, _ = r.codecs.Compress(nil, recordbatch.Zstd, 1, sent)
		if err := r.forward(q, "", nil); err == nil || !bytes.Contains([]byte(err.Error()), []byte(want)) {
			t.Errorf("got %v, want an error about %q", err, want)
		}
	}
}

func FuzzRelabel(f *testing.F) {
	f.Add(payload(2, "client_id", "x"), "app")
	f.Fuzz(func(t *testing.T, sent []byte, clientID string) {
		if out, err := relabel(sent, []string{"client_id", clientID}); err == nil {
			if err := proto.Unmarshal(out, new(metricspb.MetricsData)); err != nil {
				t.Errorf("forwarded what a collector cannot decode: %v", err)
			}
		}
	})
}

func TestEachClientIsAServiceInstance(t *testing.T) {
	var data metricspb.MetricsData
	r := New(Config{MaxBytes: 1000, Export: func(b []byte) { proto.Unmarshal(b, &data) }})
	img := metadata.Empty("c")
	conn := &Conn{}
	client := Client{ID: "checkout", TenantName: "acme"}
	s := r.Subscribe(time.Now(), img, conn, client, &kmsg.GetTelemetrySubscriptionsRequest{})
	r.Push(time.Now(), img, conn, client, &kmsg.PushTelemetryRequest{
		ClientInstanceID: s.ClientInstanceID, SubscriptionID: s.SubscriptionID, Metrics: payload(1, "service.name", "another"),
	})
	var got []string
	for _, a := range data.GetResourceMetrics()[0].GetResource().GetAttributes() {
		if strings.HasPrefix(a.GetKey(), "service.") {
			got = append(got, a.GetKey()+"="+a.GetValue().GetStringValue())
		}
	}
	want := []string{"service.namespace=acme", "service.name=checkout", "service.instance.id=" + uuid.UUID(s.ClientInstanceID).String()}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
