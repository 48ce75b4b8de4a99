package crosszone

import (
	"context"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/mem"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/quota/tenantusage"
)

const prefix = "_t4k3x9q-"

var orders = uuid.UUID{1}

// withOrders has a tenant's topic, to whose partition node 4 is being added.
func withOrders(t *testing.T) *metadata.Image {
	delta, err := metadata.Empty("c").Apply(2, 1, &metarecord.TopicRecord{Name: prefix + "orders", TopicID: orders},
		&metarecord.PartitionRecord{TopicID: orders, Replicas: []int32{1, 2, 4}, ISR: []int32{1, 2}, AddingReplicas: []int32{4}, Leader: 1})
	if err != nil {
		t.Fatal(err)
	}
	return delta.Image()
}

func hundred() storage.Buffers { return storage.Buffers{mem.SliceBuffer(make([]byte, 100))} }

// node answers every read with 100 bytes.
type node struct{ storage.Node }

func (node) Append(*storage.AppendRequest, func(*storage.AppendResult)) {}

func (node) Fetch(context.Context, *storage.FetchRequest) (*storage.FetchResult, error) {
	return &storage.FetchResult{Partitions: []storage.FetchPartitionResult{{TopicID: orders, Records: storage.Records{Buffers: hundred()}}}}, nil
}

func (node) ReadSegment(context.Context, *storagev1.ReadSegmentRequest) (*storagev1.ReadSegmentResponse, error) {
	return &storagev1.ReadSegmentResponse{Data: make([]byte, 100)}, nil
}

func (node) ReadIntact(context.Context, *storagev1.ReadIntactRequest) (*storagev1.ReadIntactResponse, error) {
	return &storagev1.ReadIntactResponse{Records: make([]byte, 100)}, nil
}

func TestEachCallHasItsPurpose(t *testing.T) {
	produce := func(n storage.Node) {
		n.Append(&storage.AppendRequest{Partitions: []storage.PartitionAppend{{TopicID: orders, Records: hundred()}}}, nil)
	}
	fetch := func(req storage.FetchRequest) func(storage.Node) {
		return func(n storage.Node) { n.Fetch(t.Context(), &req) }
	}
	image := withOrders(t)
	for _, tt := range []struct {
		caller metadata.ServiceKind
		call   func(storage.Node)
		want   report.ZonePurpose
	}{
		{metadata.Gateway, produce, report.ZoneProduce},
		{metadata.Gateway, fetch(storage.FetchRequest{ReplicaID: -1}), report.ZoneConsume},
		{metadata.Gateway, fetch(storage.FetchRequest{ReplicaID: -1, Share: &storagev1.ShareFetch{}}), report.ZoneShare},
		{metadata.Storage, fetch(storage.FetchRequest{ReplicaID: 2}), report.ZoneReplication},
		{metadata.Storage, fetch(storage.FetchRequest{ReplicaID: 4}), report.ZoneMove},
		{metadata.Storage, func(n storage.Node) { n.ReadIntact(t.Context(), &storagev1.ReadIntactRequest{TopicId: orders[:]}) }, report.ZoneRepair},
		{metadata.Tiering, func(n storage.Node) { n.ReadSegment(t.Context(), &storagev1.ReadSegmentRequest{TopicId: orders[:]}) }, report.ZoneCopy},
		{metadata.Tiering, fetch(storage.FetchRequest{ReplicaID: -1}), report.ZoneInternal},
		{metadata.Coordinator, produce, report.ZoneInternal},
	} {
		m := New(Config{Self: metadata.Member{Kind: tt.caller}, Zone: "a", Image: func() metadata.Reader { return image }})
		for _, zone := range []string{"a", "b", ""} {
			tt.call(m.Node(node{}, zone))
		}
		if got, _, _ := m.totals(); !maps.Equal(got, map[labels]int64{{"b", string(tt.want)}: 100}) {
			t.Errorf("got %v, want only 100 bytes of %s with zone b", got, tt.want)
		}
	}
}

// relaying answers with references.
type relaying struct{ node }

func (relaying) Fetch(context.Context, *storage.FetchRequest) (*storage.FetchResult, error) {
	return &storage.FetchResult{Partitions: []storage.FetchPartitionResult{{TopicID: orders, Relayed: make([]storage.RelayedBatch, 2)}}}, nil
}

func TestRelayedBatchesCountAsTheirReferences(t *testing.T) {
	image := withOrders(t)
	m := New(Config{Zone: "a", Image: func() metadata.Reader { return image }})
	n := m.Node(relaying{}, "b")
	n.Append(&storage.AppendRequest{Partitions: []storage.PartitionAppend{{TopicID: orders, Reference: &storage.Reference{Length: 1 << 20}}}}, nil)
	n.Fetch(t.Context(), &storage.FetchRequest{ReplicaID: 2})
	want := map[labels]int64{{"b", "produce"}: storage.ReferenceSize, {"b", "replication"}: 2 * storage.RelayedBatchSize}
	if got, _, _ := m.totals(); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestWithoutAZoneNothingIsWrapped(t *testing.T) {
	if m := New(Config{}); m.Node(node{}, "b") != (node{}) || m.Flows(report.TopicsQuery{}) != nil {
		t.Error("got a counting node or flows, want the node itself and none")
	}
}

func TestRatesCoverTheLastMinuteAndTotalsOutliveTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		image := withOrders(t)
		m := New(Config{Zone: "a", Image: func() metadata.Reader { return image }})
		for second := 1; second <= 200; second++ {
			m.Add(report.ZoneProduce, "b", orders, 1000)
			time.Sleep(time.Second)
			if got := m.Flows(report.TopicsQuery{}); len(got) != 1 || got[0].BytesPerSecond != 1000 {
				t.Fatalf("after %d s: got %+v, want 1000 bytes a second", second, got)
			}
		}
		if got := m.Flows(report.TopicsQuery{Query: report.Query{Tenant: "_other00-"}}); got != nil {
			t.Errorf("for another tenant: got %+v, want nothing", got)
		}
		time.Sleep(report.RateWindow + report.SampleInterval)
		if got := m.Flows(report.TopicsQuery{}); got != nil {
			t.Errorf("a minute later: got %+v, want nothing", got)
		}
		delta, err := image.Apply(3, 1, &metarecord.RemoveTopicRecord{TopicID: orders})
		if err != nil {
			t.Fatal(err)
		}
		image = delta.Image()
		m.Update(delta)
		m.Add(report.ZoneProduce, "b", orders, 1)
		if zones, _, topics := m.totals(); zones[labels{"b", "produce"}] != 200_001 || len(topics) != 0 {
			t.Errorf("after the deletion: got %v and %v, want 200001 bytes and no topic", zones, topics)
		}
	})
}

func TestTenantsAreBilledForWhatTheirClientsCause(t *testing.T) {
	image := withOrders(t)
	current := func() metadata.Reader { return image }
	usage := tenantusage.NewMeter(tenantusage.Config{
		Image: current,
		Report: func(_ context.Context, req *controllerv1.ReportTenantsRequest) (*controllerv1.ReportTenantsResponse, error) {
			for _, process := range []string{"one", "another"} {
				records, err := tenantusage.BillTraffic(image, process, req.GetBatch())
				delta, again := image.Apply(image.Offset()+int64(len(records)), 1, records...)
				if err != nil || again != nil {
					t.Fatal(err, again)
				}
				image = delta.Image()
			}
			return &controllerv1.ReportTenantsResponse{}, nil
		},
	})
	m := New(Config{Zone: "a", Image: current, Usage: usage})
	usage.Start(t.Context())
	for purpose, bytes := range map[report.ZonePurpose]int{report.ZoneProduce: 1, report.ZoneColdRead: 20, report.ZoneMove: 300} {
		m.Add(purpose, "b", orders, bytes)
	}
	usage.Stop(t.Context())
	lines, err := tenantusage.BillFor(image, report.BillQuery{})
	if err != nil || len(lines) != 1 || fmt.Sprint(lines[0].CrossZoneBytes.ByPurpose()) != "map[cold_read:40 produce:2]" {
		t.Errorf("got %+v, %v; want 2 bytes of produce and 40 of remote reads from two processes", lines, err)
	}
}
