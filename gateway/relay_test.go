package gateway_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/gateway/internal/fake"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/rpc/transport"
)

// relayed is a gateway in zone a, its relay, and nodes that resolve references. Node 1 is in zone a, node 2 in b, and node 3 in c
// is of an older release.
type relayed struct {
	*fake.Cluster
	t       *testing.T
	g       *gateway.Gateway
	uploads chan pendingUpload

	mu      sync.Mutex
	objects [][]byte
	broken  map[uint64]bool
	// forms says how each batch has come to a node.
	forms []string
}

// pendingUpload waits for the test to say what becomes of it: stored, lost after it was stored, skipped or failed.
type pendingUpload struct {
	zones   []string
	outcome chan string
}

func startRelayed(t *testing.T, properties map[string]string, edits ...func(*relayed, *gateway.Deps)) *relayed {
	r := &relayed{Cluster: fake.NewCluster(1, 2, 3), t: t, uploads: make(chan pendingUpload, 100), broken: map[uint64]bool{}}
	for i, zone := range []string{"a", "b", "c"} {
		record := &metarecord.RegisterBrokerRecord{BrokerID: int32(i + 1), BrokerEpoch: 10, IncarnationID: uuid.Random(), Rack: &zone}
		if zone != "c" {
			record.EndPoints = []metarecord.Endpoint{{Name: string(metadata.Relays)}}
		}
		r.Apply(record)
	}
	all := map[string]string{"listeners": "PLAINTEXT://127.0.0.1:0", "broker.rack": "a"}
	for key, value := range properties {
		all[key] = value
	}
	deps := gateway.Deps{
		Image: r.Image, Await: r.Await, Controller: r.Cluster, Relay: r, Buffers: transport.NewDebugBuffers(), Logger: slog.New(slog.DiscardHandler),
		Storage: func(id int32) (storage.Node, error) { return resolvingNode{r.Node(id), r}, nil },
	}
	for _, edit := range edits {
		edit(r, &deps)
	}
	var err error
	r.g, err = gateway.New(gateway.Config{NodeID: 1, Properties: all, Version: "test"}, deps)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.g.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.g.Stop(t.Context()) })
	return r
}

// topic creates a topic with one partition, of which the first replica leads; relay is its relay.enable unless it is empty.
func (r *relayed) topic(name, relay string, replicas ...int32) uuid.UUID {
	id := r.AddTopic(name, replicas[0])
	r.Apply(&metarecord.PartitionRecord{TopicID: id, Replicas: replicas, ISR: replicas, Leader: replicas[0]})
	if relay != "" {
		r.Apply(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: name, Name: "relay.enable", Value: &relay})
	}
	return id
}

func (*relayed) Serves(metadata.Reader, string) bool { return true }

func (r *relayed) Upload(ctx context.Context, req *storagerpc.RelayBytes) (*tieringv1.RelayUploadResponse, error) {
	const position = 7
	data := append(make([]byte, position), req.Payload.Materialize()...)
	req.Payload.Free()
	u := pendingUpload{req.Zones, make(chan string, 1)}
	r.uploads <- u
	size := int32(len(data))
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case outcome := <-u.outcome:
		switch outcome {
		case "failed":
			return nil, errors.New("failed")
		case "skipped":
			return &tieringv1.RelayUploadResponse{Outcome: tieringv1.RelayOutcome_RELAY_OUTCOME_LOW_TRAFFIC}, nil
		case "lost":
			clear(data)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.objects = append(r.objects, data)
	object := storage.RelayObject{Random: uint64(len(r.objects) - 1), Bytes: size}
	return &tieringv1.RelayUploadResponse{Outcome: tieringv1.RelayOutcome_RELAY_OUTCOME_STORED, Object: object.Append(nil), Position: position}, nil
}

func (r *relayed) wantForms(want ...string) {
	r.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.forms, want) {
		r.t.Errorf("the nodes got %q, want %q", r.forms, want)
	}
	r.forms = nil
}

type resolvingNode struct {
	*fake.Node
	r *relayed
}

// Append takes appends of one partition.
func (n resolvingNode) Append(req *storage.AppendRequest, done func(*storage.AppendResult)) {
	r := n.r
	p := &req.Partitions[0]
	form := "bytes"
	r.mu.Lock()
	if reference := p.Reference; p.Unresolved() {
		form = "reference"
		p.Records = storage.Buffers{mem.SliceBuffer(r.objects[reference.Object.Random][reference.Position:][:reference.Length])}
		r.broken[req.Chain] = r.broken[req.Chain] || reference.Check(p.Records) != nil
	} else if reference != nil {
		form = "both"
	}
	r.forms = append(r.forms, form)
	refused := r.broken[req.Chain]
	r.mu.Unlock()
	if !refused {
		n.Node.Append(req, done)
		return
	}
	p.Records.Free()
	// The answer is slow, so that later appends are on their way by then.
	n.Hold(func() {
		done(&storage.AppendResult{Partitions: []storage.PartitionAppendResult{{Error: errcode.NotLeaderOrFollower, Unresolved: true}}})
	})
}

func (r *relayed) send(c *client, topic string) {
	c.send(produce(9, topic, 0, batchOf(r.t, 1, 100, -1)))
}

func wantOffsets(c *client, offsets ...int64) {
	c.t.Helper()
	for _, want := range offsets {
		if p := c.recv().(*kmsg.ProduceResponse).Topics[0].Partitions[0]; p.ErrorCode != 0 || p.BaseOffset != want {
			c.t.Errorf("got the error %d and the offset %d, want the offset %d", p.ErrorCode, p.BaseOffset, want)
		}
	}
}

func TestWhatIsRelayed(t *testing.T) {
	r := startRelayed(t, map[string]string{"log.relay.enable": "true"})
	c := dial(t, r.g)
	for i, test := range []struct {
		relay    string
		replicas []int32
		zones    []string
		form     string
	}{
		{"true", []int32{2, 1, 3}, []string{"b"}, "reference"},
		{"", []int32{2}, []string{"b"}, "reference"},
		{"true", []int32{1, 2}, []string{"b"}, "both"},
		{"false", []int32{2, 1}, nil, "bytes"},
		{"true", []int32{1}, nil, "bytes"},
		{"true", []int32{3, 1, 2}, nil, "bytes"},
		{"true", []int32{1, 3}, nil, "bytes"},
	} {
		name := "topic-" + strconv.Itoa(i)
		r.topic(name, test.relay, test.replicas...)
		r.send(c, name)
		if test.zones != nil {
			u := <-r.uploads
			u.outcome <- "stored"
			if !slices.Equal(u.zones, test.zones) {
				t.Errorf("%+v: got the zones %v", test, u.zones)
			}
		}
		wantOffsets(c, 0)
		r.wantForms(test.form)
	}
	r.Apply(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceBroker), Name: "log.relay.enable", Value: new("false")})
	r.send(c, "topic-1")
	wantOffsets(c, 1)
	impatient := produce(9, "topic-0", 0, batchOf(t, 1, 100, -1))
	impatient.TimeoutMillis = 1000
	c.send(impatient)
	wantOffsets(c, 1)
	r.wantForms("bytes", "bytes")
	if len(r.uploads) > 0 {
		t.Errorf("got %d uploads too many", len(r.uploads))
	}
}

func TestRefusedBatchesAreNotUploaded(t *testing.T) {
	r := startRelayed(t, map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"})
	r.topic("t", "true", 2)
	c := dial(t, r.g)
	r.send(c, "t")
	wantCode(t, "produce", c.recv().(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, errcode.TopicAuthorizationFailed)
	if len(r.uploads) > 0 {
		t.Error("the batch was uploaded")
	}
}

// The producer has no sequence numbers, so only the gateway keeps its order.
func TestRelayedRequestsKeepTheirOrder(t *testing.T) {
	r := startRelayed(t, nil)
	r.topic("t", "true", 2)
	c := dial(t, r.g)
	var uploads []pendingUpload
	for range 4 {
		r.send(c, "t")
		uploads = append(uploads, <-r.uploads)
	}
	r.Apply(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: "t", Name: "relay.enable"})
	r.send(c, "t")
	for i, outcome := range []string{"stored", "skipped", "failed"} {
		uploads[3-i].outcome <- outcome
	}
	c.silent()
	r.wantForms()
	uploads[0].outcome <- "stored"
	wantOffsets(c, 0, 1, 2, 3, 4)
	r.wantForms("reference", "bytes", "bytes", "reference", "bytes")
}

func TestUnresolvedBatchesAreSentAgainInOrder(t *testing.T) {
	r := startRelayed(t, nil)
	r.topic("t", "true", 2)
	held := make(chan func(), 100)
	r.Node(2).Hold = func(finish func()) { held <- finish }
	c := dial(t, r.g)
	var answers []func()
	for _, outcome := range []string{"stored", "lost", "skipped", "stored"} {
		r.send(c, "t")
		(<-r.uploads).outcome <- outcome
		answers = append(answers, <-held)
	}
	r.wantForms("reference", "reference", "bytes", "reference")
	for _, finish := range answers {
		finish()
	}
	for range 3 {
		(<-held)()
	}
	wantOffsets(c, 0, 1, 2, 3)
	r.wantForms("bytes", "bytes", "bytes")
}

func TestRequestsThatWaitForTheRelayLeaveRoom(t *testing.T) {
	r := startRelayed(t, map[string]string{"queued.max.request.bytes": "10485760"})
	r.topic("t", "true", 2)
	// This client's connections have 2.5 MiB of spare memory.
	var waiting []pendingUpload
	var clients []*client
	for i := range 3 {
		c := dial(t, r.g)
		c.send(produce(9, "t", 0, batchOf(t, 1, 900<<10, -1)))
		if i == 2 {
			wantOffsets(c, 0)
			r.wantForms("bytes")
		} else {
			waiting = append(waiting, <-r.uploads)
			clients = append(clients, c)
		}
	}
	for i, u := range waiting {
		u.outcome <- "stored"
		wantOffsets(clients[i], int64(i+1))
	}
}

func TestAConnectionThatSendsMoreThanMayWaitBypassesTheRelay(t *testing.T) {
	clock := newClock()
	r := startRelayed(t, map[string]string{"queued.max.request.bytes": "16777216"}, func(_ *relayed, deps *gateway.Deps) { deps.Now = clock.now })
	r.topic("t", "true", 2)
	// A connection may have 1 MiB unanswered.
	c := dial(t, r.g)
	large := produce(9, "t", 0, batchOf(t, 1, 600<<10, -1))
	c.send(large)
	first := <-r.uploads
	go c.nc.Write(c.frame(large))
	c.sent = append(c.sent, large)
	c.ids = append(c.ids, c.next)
	awaitMetric(t, r.g, "chancery_gateway_connections_waiting_for_memory", 1)
	first.outcome <- "stored"
	wantOffsets(c, 0, 1)
	clock.advance(time.Minute)
	r.send(c, "t")
	(<-r.uploads).outcome <- "stored"
	wantOffsets(c, 2)
	r.wantForms("reference", "bytes", "reference")
}
