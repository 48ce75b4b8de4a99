package gateway_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/gateway/internal/fake"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/rpc/transport"
	"chancery.example/chancery.git/services/testkit/wait"
)

// troubled is a gateway with 64 MiB whose peers stay silent until the test ends. Node 2 takes nothing. Node 1 works, and is reached over
// gRPC, but the followers of the topic "unreplicated" never fetch. Time stands still, so no timeout helps anybody.
type troubled struct {
	*relayed
	gateway.Coordinator
	// Tiering has the large record for whoever reads the topic "tiered".
	gateway.Tiering
	// stuck counts the requests that a silent peer has received, and the responses that a silent client has begun to read.
	stuck atomic.Int64
}

const troubledBytes, largeRecordBytes = 64 << 20, 16 << 20

func startTroubled(t *testing.T) *troubled {
	c := new(troubled)
	properties := map[string]string{"queued.max.request.bytes": fmt.Sprint(troubledBytes), "relay.timeout.ms": "60000"}
	c.relayed = startRelayed(t, properties, func(r *relayed, deps *gateway.Deps) {
		nodes := map[int32]storage.Node{1: overGRPC(t, leaderOfSilentFollowers{r.Node(1), c}), 2: hungNode{r.Node(2), c}}
		deps.Storage = func(id int32) (storage.Node, error) { return nodes[id], nil }
		deps.Relay = c
		deps.Coordinator = c
		deps.Now = newClock().now
		deps.Buffers = transport.NewBuffers()
		deps.Tiering = c
	})
	for _, name := range []string{"healthy", "large", "tiered", "unreplicated", metadata.GroupShard.Topic()} {
		c.topic(name, "", 1)
	}
	c.Apply(&metarecord.FeatureLevelRecord{Name: feature.ShareVersion, FeatureLevel: 1})
	c.topic("hung", "", 2)
	c.topic("relayed", "true", 1, 2)
	return c
}

func overGRPC(t *testing.T, node storage.Node) storage.Node {
	logger := slog.New(slog.DiscardHandler)
	server, err := transport.NewServer("127.0.0.1:0", transport.Options{}, logger)
	if err != nil {
		t.Fatal(err)
	}
	served := storagerpc.Register(server, node, storagerpc.ServerConfig{Buffers: transport.NewBuffers(), Logger: logger})
	if err := server.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	dialer := transport.NewDialer(transport.Options{}, nil)
	client, err := storagerpc.NewClient(server.Address(), storagerpc.ClientConfig{Dialer: dialer, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		client.Close()
		served.Close()
		server.Stop(context.Background())
	})
	return client
}

func (c *troubled) atEnd(f func()) {
	c.stuck.Add(1)
	context.AfterFunc(c.t.Context(), f)
}

type hungNode struct {
	*fake.Node
	c *troubled
}

func (n hungNode) Fetch(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	if req.Share != nil {
		return acquire(req), nil
	}
	return n.Node.Fetch(ctx, req)
}

func (n hungNode) Append(req *storage.AppendRequest, done func(*storage.AppendResult)) {
	n.c.atEnd(func() { n.Node.Append(req, done) })
}

type leaderOfSilentFollowers hungNode

func (n leaderOfSilentFollowers) Append(req *storage.AppendRequest, done func(*storage.AppendResult)) {
	n.Node.Append(req, func(res *storage.AppendResult) {
		if res.Partitions[0].TopicID == n.c.Image().TopicByName("unreplicated").ID {
			n.c.atEnd(func() { done(res) })
		} else {
			done(res)
		}
	})
}

// Fetch has the tiered topic's offsets, and records for every share group.
func (n leaderOfSilentFollowers) Fetch(ctx context.Context, req *storage.FetchRequest) (*storage.FetchResult, error) {
	switch {
	case req.Share != nil:
		return acquire(req), nil
	case req.Partitions[0].TopicID == n.c.Image().TopicByName("tiered").ID:
		p := storage.FetchPartitionResult{Tiered: true, LocalLogStart: 1, PreferredReadReplica: -1, Diverging: storage.NoDivergence}
		return &storage.FetchResult{Partitions: []storage.FetchPartitionResult{p}}, nil
	}
	return n.Node.Fetch(ctx, req)
}

// acquire has the large record in partition 0, if that comes first, and a small one in each other partition.
func acquire(req *storage.FetchRequest) *storage.FetchResult {
	res := &storage.FetchResult{Partitions: make([]storage.FetchPartitionResult, len(req.Partitions))}
	for i, asked := range req.Partitions {
		p := &res.Partitions[i]
		if asked.Partition > 0 && int(req.Share.GetMaxFirstBatchBytes()) < len("small") {
			p.WithheldBytes = int32(len("small"))
		} else if asked.Partition > 0 {
			p.Records.Buffers = storage.Buffers{mem.SliceBuffer("small")}
		} else if i == 0 {
			p.Records, p.WithheldBytes = largeRecord(req.Share.GetMaxFirstBatchBytes())
		}
		if p.Records.Len() > 0 {
			p.Acquired = []storage.AcquiredRange{{DeliveryCount: 1}}
		}
	}
	return res
}

func (*troubled) Read(_ context.Context, req *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
	records, withheld := largeRecord(req.GetMaxFirstBatchBytes())
	return &storagerpc.TierRead{Records: records, WithheldBytes: withheld}, nil
}

func largeRecord(maxFirstBatchBytes int32) (_ storage.Records, withheldBytes int32) {
	if maxFirstBatchBytes > 0 && maxFirstBatchBytes < largeRecordBytes {
		return storage.Records{}, largeRecordBytes
	}
	return batchOfSize(largeRecordBytes), 0
}

// batchOfSize has only the length and the magic of a batch, by which a gateway finds its end.
func batchOfSize(size int) storage.Records {
	batch := make([]byte, size)
	binary.BigEndian.PutUint32(batch[8:], uint32(size-12))
	batch[16] = 2
	return storage.Records{Buffers: storage.Buffers{mem.SliceBuffer(batch)}}
}

// Handle is the coordinator.
func (c *troubled) Handle(context.Context, metadata.ShardKind, int32, *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	c.stuck.Add(1)
	<-c.t.Context().Done()
	return nil, errcode.CoordinatorNotAvailable.Err()
}

// Upload is the store.
func (c *troubled) Upload(_ context.Context, req *storagerpc.RelayBytes) (*tieringv1.RelayUploadResponse, error) {
	defer req.Payload.Free()
	c.stuck.Add(1)
	<-c.t.Context().Done()
	return nil, errcode.RequestTimedOut.Err()
}

// flood sends a request on each of many connections, without its last withheld bytes, and never reads.
func (c *troubled) flood(connections int, req kmsg.Request, withheld int) {
	for range connections {
		client := dial(c.t, c.g)
		frame := client.frame(req)
		go client.nc.Write(frame[:len(frame)-withheld])
	}
}

func (c *troubled) metric(name string) int64 {
	metrics, err := telemetry.NewMetrics()
	if err != nil {
		c.t.Fatal(err)
	}
	defer metrics.Register(c.g.Collect)()
	value, _ := metrics.Scrape().Sum(name)
	return int64(value)
}

func patient(req *kmsg.ProduceRequest) *kmsg.ProduceRequest {
	req.TimeoutMillis = 600_000
	return req
}

func TestASilentPartyDelaysNoBystander(t *testing.T) {
	const connections = 60
	batch := batchOf(t, 1, 900_000, -1)
	waiting := func(c *troubled) int64 { return c.metric("chancery_gateway_connections_waiting_for_memory") }
	for _, party := range []struct {
		name string
		// recordBytes is the bystander's largest record. A burst may leave only an eighth of their owner's 32 MiB.
		recordBytes int
		load        func(*troubled)
		// missing is how many of the load's requests have yet to get as far as they can.
		missing func(*troubled) int64
	}{
		{
			"clients that do not finish their requests", 3 << 20,
			func(c *troubled) { c.flood(6, produce(9, "large", 0, batchOf(t, 1, 10<<20, -1)), 10<<20-1000) },
			func(c *troubled) int64 { return 4 - waiting(c) },
		},
		{
			"clients that do not read a large record", 3 << 20,
			func(c *troubled) {
				ask[*kmsg.ProduceResponse](dial(c.t, c.g), produce(9, "large", 0, batchOf(t, 1, largeRecordBytes, -1)))
				c.pollWithoutReading(8, fetch(12, "large", from(0, 0)))
			},
			func(c *troubled) int64 { return 8 - c.stuck.Load() - waiting(c) },
		},
		{
			"clients that do not read a large record of the remote tier", 3 << 20,
			func(c *troubled) { c.pollWithoutReading(8, fetch(12, "tiered", from(0, 0))) },
			func(c *troubled) int64 { return 8 - c.stuck.Load() - waiting(c) },
		},
		{
			"share groups that do not read a large record", 3 << 20,
			func(c *troubled) {
				id := c.Image().TopicByName("large").ID
				topics := []kmsg.ShareFetchRequestTopic{{TopicID: id, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}}
				for i := range 8 {
					c.pollWithoutReading(1, &kmsg.ShareFetchRequest{
						Version: 1, GroupID: new(fmt.Sprint(i)), MemberID: new("m"), Topics: topics,
						MaxBytes: 1 << 20, MaxRecords: 1, MaxWaitMillis: 60_000,
					})
				}
			},
			func(c *troubled) int64 { return 8 - c.stuck.Load() - waiting(c) },
		},
		{
			"a leader", 1 << 20,
			func(c *troubled) { c.flood(connections, patient(produce(9, "hung", 0, batch)), 0) },
			func(c *troubled) int64 { return connections - c.stuck.Load() - waiting(c) },
		},
		{
			"a follower", 3 << 20,
			func(c *troubled) { c.flood(connections, patient(produce(9, "unreplicated", 0, batch)), 0) },
			func(c *troubled) int64 { return connections - c.stuck.Load() },
		},
		{
			"a coordinator, or the last member of a group", 3 << 20,
			func(c *troubled) {
				protocols := []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, 200_000)}}
				c.flood(connections, &kmsg.JoinGroupRequest{Version: 5, Group: "g", Protocols: protocols}, 0)
			},
			func(c *troubled) int64 { return connections - c.stuck.Load() },
		},
		{
			"the store", 3 << 20,
			func(c *troubled) { c.flood(connections, patient(produce(9, "relayed", 0, batch)), 0) },
			func(c *troubled) int64 {
				return connections - c.stuck.Load() - c.Node(1).End(c.Image().TopicByName("relayed").ID, 0)
			},
		},
	} {
		t.Run(party.name, func(t *testing.T) {
			c := startTroubled(t)
			party.load(c)
			wait.Until(t, "the queues to fill", func() error {
				if n := party.missing(c); n > 0 {
					return fmt.Errorf("%d requests are missing", n)
				}
				return nil
			})
			bystander := dial(t, c.g)
			ask[*kmsg.MetadataResponse](bystander, metadataOf(12, "healthy"))
			bystander.send(produce(9, "healthy", 0, batch), produce(9, "healthy", 0, batchOf(t, 1, party.recordBytes, -1)))
			wantOffsets(bystander, 0, 1)
			got := ask[*kmsg.FetchResponse](bystander, fetch(12, "healthy", from(0, 0))).Topics[0].Partitions[0]
			if len(got.RecordBatches) != len(batch) {
				t.Errorf("the bystander has fetched %d bytes, want %d", len(got.RecordBatches), len(batch))
			}
			for _, name := range []string{"chancery_gateway_request_memory_bytes", "chancery_gateway_response_memory_bytes"} {
				if got := c.metric(name); got > troubledBytes {
					t.Errorf("%s is %d, want at most %d", name, got, troubledBytes)
				}
			}
		})
	}
}

// pollWithoutReading starts consumers that stop reading at the first response with records.
func (c *troubled) pollWithoutReading(consumers int, req kmsg.Request) {
	for range consumers {
		consumer := dial(c.t, c.g)
		poll := consumer.frame(req)
		go func() {
			var size int32
			for {
				consumer.nc.Write(poll)
				if binary.Read(consumer.nc, binary.BigEndian, &size) != nil {
					return
				}
				if size > 1<<20 {
					c.stuck.Add(1)
					return
				}
				io.CopyN(io.Discard, consumer.nc, int64(size))
			}
		}()
	}
}

// Clients rotate their partitions, and a node returns a large batch only if no records come before it.
func TestTheRoomThatAFetchHasWaitedForGoesToThePartitionThatLackedIt(t *testing.T) {
	c := startTroubled(t)
	c.AddTopic("mixed", 1, 1)
	producer := dial(t, c.g)
	consumer := dial(t, c.g)
	large := batchOf(t, 1, 2*largeRecordBytes, -1)
	ask[*kmsg.ProduceResponse](producer, produce(9, "mixed", 0, large))
	ask[*kmsg.ProduceResponse](producer, produce(9, "mixed", 1, batchOf(t, 1, 100, -1)))
	ask[*kmsg.ProduceResponse](producer, produce(9, "large", 0, large))
	slow := dial(t, c.g)
	slow.send(fetch(12, "large", from(0, 0)))
	wait.For(t, "a slow reader to hold another record", func() bool { return c.metric("chancery_gateway_response_memory_bytes") > int64(len(large)) })

	first := ask[*kmsg.FetchResponse](consumer, fetch(12, "mixed", from(0, 0), from(1, 0))).Topics[0].Partitions[0]
	slow.recv()
	second := ask[*kmsg.FetchResponse](consumer, fetch(12, "mixed", from(1, 0), from(0, 0))).Topics[0].Partitions[1]
	if len(first.RecordBatches) != 0 || len(second.RecordBatches) != len(large) || second.Partition != 0 {
		t.Errorf("got %d bytes, and then %d of partition %d; want none, and then %d of partition 0",
			len(first.RecordBatches), len(second.RecordBatches), second.Partition, len(large))
	}
}

func TestTheRoomThatAShareFetchHasWaitedForGoesToThePartitionThatLackedIt(t *testing.T) {
	c := startTroubled(t)
	consumer := dial(t, c.g)
	id := c.AddTopic("mixed", 1, 1)
	topics := []kmsg.ShareFetchRequestTopic{{TopicID: id, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}, {Partition: 1}}}}
	most := 0
	for epoch := range int32(4) {
		resp := ask[*kmsg.ShareFetchResponse](consumer, &kmsg.ShareFetchRequest{
			Version: 1, GroupID: new("g"), MemberID: new("m"), ShareSessionEpoch: epoch, Topics: topics, MaxBytes: 1 << 20, MaxRecords: 10,
		})
		for _, p := range resp.Topics[0].Partitions {
			most = max(most, len(p.Records))
		}
	}
	if most != largeRecordBytes {
		t.Errorf("the largest batch had %d bytes, want %d", most, largeRecordBytes)
	}
}

func TestOnlyTheFirstBatchOfAShareFetchExceedsItsLimit(t *testing.T) {
	c := startTroubled(t)
	consumer := dial(t, c.g)
	id := c.AddTopic("spread", 1, 1, 2)
	topics := []kmsg.ShareFetchRequestTopic{{TopicID: id, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: 1}, {Partition: 2}}}}
	for epoch, tt := range []struct{ maxBytes, want int }{{1, 5}, {9, 5}, {10, 10}} {
		resp := ask[*kmsg.ShareFetchResponse](consumer, &kmsg.ShareFetchRequest{
			Version: 1, GroupID: new("g"), MemberID: new("m"), ShareSessionEpoch: int32(epoch), Topics: topics, MaxBytes: int32(tt.maxBytes), MaxRecords: 10,
		})
		got := 0
		for _, p := range resp.Topics[0].Partitions {
			got += len(p.Records)
		}
		if got != tt.want {
			t.Errorf("got %d bytes from two nodes for a limit of %d, want %d", got, tt.maxBytes, tt.want)
		}
	}
}

func TestRequestsThatWaitForTheRelayAreNotLimitedInNumber(t *testing.T) {
	const requests = 600
	c := startTroubled(t)
	producer := dial(t, c.g)
	for range requests {
		producer.send(patient(produce(9, "relayed", 0, batchOf(t, 1, 100, -1))))
	}
	awaitMetric(t, c.g, "chancery_gateway_requests_in_flight", requests)
}

func TestTheReadersOfALargeBatchShareOneCopy(t *testing.T) {
	const gauge = "chancery_gateway_response_memory_bytes"
	c := startTroubled(t)
	large := batchOf(t, 1, 2*largeRecordBytes, -1)
	ask[*kmsg.ProduceResponse](dial(t, c.g), produce(9, "large", 0, large))
	var slow []io.Reader
	for i := range 12 {
		reader := dial(t, c.g)
		reader.send(fetch(4, "large", from(0, 0)))
		var size int32
		if err := binary.Read(reader.nc, binary.BigEndian, &size); err != nil || int(size) < len(large) {
			t.Fatalf("reader %d: got a response of %d bytes and %v, want the batch of %d", i, size, err, len(large))
		}
		slow = append(slow, io.LimitReader(reader.nc, int64(size)))
	}
	if got := c.metric(gauge); got < int64(len(large)) || got > int64(len(large))+1<<20 {
		t.Errorf("the responses take %d bytes, want one batch of %d", got, len(large))
	}
	for i, reader := range slow {
		const afterEpoch = 16
		if got, err := io.ReadAll(reader); err != nil || !bytes.HasSuffix(got, large[afterEpoch:]) {
			t.Errorf("reader %d: got other bytes than the batch's, and %v", i, err)
		}
	}
	wait.For(t, "the batch to be released", func() bool { return c.metric(gauge) == 0 })
}
