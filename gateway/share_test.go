package gateway_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/gateway/internal/load"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/testkit/wait"
)

// queueNode leads one share-partition, and delivers all its bytes as one record.
type queueNode struct {
	storage.Node
	bytes    atomic.Int32
	appended chan struct{}
	// old is set for a release that does not say how many bytes it has.
	old            bool
	locked, spared atomic.Bool
	checks         atomic.Int32
	// maxBytes is the limit of the last fetch that has acquired a record.
	maxBytes atomic.Int32
}

func (n *queueNode) add(bytes int32) {
	n.bytes.Add(bytes)
	n.appended <- struct{}{}
}

func (n *queueNode) Fetch(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	for req.MaxWaitMs > 0 && n.bytes.Load() < req.MinBytes && ctx.Err() == nil {
		select {
		case <-n.appended:
		case <-ctx.Done():
		}
	}
	var p storage.FetchPartitionResult
	if req.Share.GetMaxRecords() > 0 && n.bytes.Load() > 0 {
		p.Records.Buffers = storage.Buffers{make(mem.SliceBuffer, n.bytes.Swap(0))}
		p.Acquired = []storage.AcquiredRange{{DeliveryCount: 1}}
		n.locked.Store(true)
		n.maxBytes.Store(req.MaxBytes)
	} else if !n.old {
		p.AvailableBytes = n.bytes.Load()
	}
	return &storage.FetchResult{Partitions: []storage.FetchPartitionResult{p}}, nil
}

func (n *queueNode) ShareAcknowledge(_ context.Context, req *storagev1.ShareAcknowledgeRequest) (*storagev1.ShareAcknowledgeResponse, error) {
	n.checks.Add(1)
	if req.GetCloseSession() {
		n.spared.Store(req.GetClosedByGateway())
		n.locked.Store(false)
	}
	return &storagev1.ShareAcknowledgeResponse{HoldsLocks: n.locked.Load()}, nil
}

// worker is a share consumer of two partitions on two nodes.
type worker struct {
	*client
	*clock
	g       *gateway.Gateway
	cluster *fake.Cluster
	nodes   [2]*queueNode
	next    kmsg.ShareFetchRequest
}

func startWorker(t *testing.T, old bool) *worker {
	w := &worker{clock: newClock()}
	r := startRelayed(t, map[string]string{"connection.max.age.ms": "5000", "shutdown.delay.ms": "1"}, func(r *relayed, deps *gateway.Deps) {
		for i := range w.nodes {
			w.nodes[i] = &queueNode{Node: r.Node(int32(i + 1)), appended: make(chan struct{}, 10), old: old}
		}
		deps.Storage = func(id int32) (storage.Node, error) { return w.nodes[id-1], nil }
		deps.Now = w.now
	})
	r.Apply(&metarecord.FeatureLevelRecord{Name: feature.ShareVersion, FeatureLevel: 1})
	topic := kmsg.ShareFetchRequestTopic{TopicID: r.AddTopic("jobs", 1, 2), Partitions: []kmsg.ShareFetchRequestTopicPartition{{}, {Partition: 1}}}
	w.next = kmsg.ShareFetchRequest{
		Version: 1, GroupID: new("g"), MemberID: new("m"), Topics: []kmsg.ShareFetchRequestTopic{topic},
		MaxWaitMillis: 600_000, MaxBytes: 1 << 20, MaxRecords: 10,
	}
	w.g = r.g
	w.cluster = r.Cluster
	w.client = dial(t, r.g)
	return w
}

func (w *worker) asksFor(minBytes int32) {
	w.next.MinBytes = minBytes
	w.send(new(w.next))
	w.next.ShareSessionEpoch++
}

func (w *worker) receives(want int) {
	w.t.Helper()
	got := 0
	for _, topic := range w.recv().(*kmsg.ShareFetchResponse).Topics {
		for _, p := range topic.Partitions {
			got += len(p.Records)
		}
	}
	if got != want {
		w.t.Fatalf("got %d bytes, want %d", got, want)
	}
}

func (w *worker) takesAJob() {
	w.nodes[0].add(10)
	w.asksFor(1)
	w.receives(10)
}

func TestAShareFetchForANegativeNumberOfRecordsIsRefused(t *testing.T) {
	w := startWorker(t, false)
	w.next.MaxRecords = -1
	w.next.MaxWaitMillis = 0
	w.asksFor(1)
	if code := errcode.Code(w.recv().(*kmsg.ShareFetchResponse).ErrorCode); code != errcode.InvalidRequest {
		t.Errorf("got %s, want INVALID_REQUEST", code.Name())
	}
}

func TestAShareFetchWaitsForTheBytesOfAllNodesTogether(t *testing.T) {
	w := startWorker(t, false)
	w.nodes[0].add(30)
	w.asksFor(100)
	w.silent()
	w.nodes[1].add(69)
	w.silent()
	w.nodes[0].add(1)
	w.receives(100)
}

func TestAShareFetchDoesNotWaitOnNodesThatCountNoBytes(t *testing.T) {
	w := startWorker(t, true)
	w.nodes[1].add(100)
	w.asksFor(100)
	w.receives(100)
}

func TestABusyShareSessionTakesTurnsBesideTenants(t *testing.T) {
	w := startWorker(t, false)
	w.next.MaxBytes = 4 << 20
	w.next.Topics[0].Partitions = w.next.Topics[0].Partitions[:1]
	wantLimit := func(when string, jobBytes, want int32) {
		t.Helper()
		w.nodes[0].add(jobBytes)
		w.asksFor(1)
		w.receives(int(jobBytes))
		if got := w.nodes[0].maxBytes.Load(); got != want {
			t.Errorf("%s: the node was asked for %d bytes, want %d", when, got, want)
		}
	}
	wantLimit("at first, without tenants", load.BulkBytes, w.next.MaxBytes)
	wantLimit("after a large job, without tenants", 10, w.next.MaxBytes)
	w.cluster.Apply(&metarecord.ConfigRecord{
		ResourceType: int8(tenant.ResourceType), ResourceName: "acme", Name: tenant.PrefixKey, Value: new("_t4k3x9q-"),
	})
	const withoutTurn, firstWindow = 256 << 10, 1 << 20
	wantLimit("after a small job", load.BulkBytes, withoutTurn)
	wantLimit("after a large job", load.BulkBytes, firstWindow)

	w.asksFor(1)
	w.silent()
	w.nodes[0].add(10)
	w.receives(10)
}

func TestAnOldConnectionKeepsItsLocks(t *testing.T) {
	w := startWorker(t, false)
	w.takesAJob()
	crowd(t, w.g)
	w.cluster.AddGateway(7, "", listening("PLAINTEXT"))
	awaitMetric(t, w.g, spreadingMetric, 1)
	w.advance(6 * time.Second)
	wait.For(t, "the gateway to ask for the locks", func() bool { return w.nodes[0].checks.Load() > 0 })

	w.nodes[1].add(10)
	wait.For(t, "another job beside the long one", func() bool {
		w.asksFor(1)
		w.recv()
		return w.nodes[1].locked.Load()
	})
	w.nodes[0].locked.Store(false)
	w.nodes[1].locked.Store(false)
	w.advance(6 * time.Second)
	w.closed()
}

func TestTheLeaderLearnsWhoClosedAConnection(t *testing.T) {
	for _, byGateway := range []bool{false, true} {
		w := startWorker(t, false)
		w.takesAJob()
		if byGateway {
			w.g.Stop(t.Context())
		} else {
			w.nc.Close()
		}
		wait.For(t, "the release", func() bool { return !w.nodes[0].locked.Load() })
		if got := w.nodes[0].spared.Load(); got != byGateway {
			t.Errorf("closed_by_gateway is %v, want %v", got, byGateway)
		}
	}
}

func TestAGatewayThatStopsLetsAJobFinish(t *testing.T) {
	w := startWorker(t, false)
	w.takesAJob()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	stopped := make(chan error)
	go func() { stopped <- w.g.Stop(ctx) }()
	wait.For(t, "the gateway to ask for the locks", func() bool { return w.nodes[0].checks.Load() > 3 })
	w.nodes[1].add(10)
	w.asksFor(1)
	w.receives(0)
	w.nodes[0].locked.Store(false)
	w.closed()
	w.nc.Close()
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}
