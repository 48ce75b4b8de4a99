package gateway_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/storagerpc"
)

// zonedCluster has the nodes 1, 2 and 3 in the zones a, b and c, and a topic "t" on all of them that node 1 leads.
func zonedCluster(partitions int) *fake.Cluster {
	c := fake.NewCluster(1, 2, 3)
	for i, zone := range []string{"a", "b", "c"} {
		c.Apply(&metarecord.RegisterBrokerRecord{BrokerID: int32(i + 1), BrokerEpoch: int64(10 + i), IncarnationID: uuid.Random(), Rack: &zone})
	}
	c.AddTopic("t", slices.Repeat([]int32{1}, partitions)...)
	setISR(c, 1, 2, 3)
	return c
}

func setISR(c *fake.Cluster, isr ...int32) {
	topic := c.Image().TopicByName("t")
	for i, p := range topic.Partitions {
		c.Apply(&metarecord.PartitionRecord{
			PartitionID: int32(i), TopicID: topic.ID, Replicas: []int32{1, 2, 3}, ISR: isr, Leader: 1, PartitionEpoch: p.PartitionEpoch + 1,
		})
	}
}

// askedNodes returns the nodes that were asked for a partition since the last call.
func askedNodes(c *fake.Cluster) (ids []int32) {
	for id := int32(1); id <= 3; id++ {
		if c.Node(id).TakeListed() > 0 {
			ids = append(ids, id)
		}
	}
	return ids
}

func TestAGatewayReadsInItsZone(t *testing.T) {
	replicate := func(c *fake.Cluster) { c.Node(2).Copy(c.Node(1)) }
	tiered := func(code errcode.Code) func(*fake.Cluster) {
		return func(c *fake.Cluster) {
			replicate(c)
			c.Node(2).TieredBelow = 2
			c.ReadTier = func(context.Context, *tieringv1.ReadRequest) (*storagerpc.TierRead, error) { return nil, code.Err() }
		}
	}
	for _, tt := range []struct {
		name       string
		properties map[string]string
		prepare    func(*fake.Cluster)
		rack       string
		offset     int64
		asked      []int32
		want       errcode.Code
	}{
		{name: "no client setting", prepare: replicate, asked: []int32{2}},
		{name: "the client's rack is the gateway's", prepare: replicate, rack: "b", asked: []int32{2}},
		{name: "a rack that has no gateway", prepare: replicate, rack: "c", asked: []int32{2}},
		{name: "the leader's zone", properties: map[string]string{"broker.rack": "a"}, asked: []int32{1}},
		{name: "a zone without a replica", properties: map[string]string{"broker.rack": "d"}, rack: "c", asked: []int32{1}},
		{name: "switched off", properties: map[string]string{"broker.rack": "b", "fetch.in.zone.enable": "false"}, asked: []int32{1}},
		{name: "out of sync", prepare: func(c *fake.Cluster) { setISR(c, 1, 3) }, asked: []int32{1}},
		{name: "behind", offset: 1, asked: []int32{1, 2}},
		{name: "dead", prepare: func(c *fake.Cluster) { c.Node(2).FailFetch = func() error { return errors.New("refused") } }, asked: []int32{1, 2}},
		{name: "its remote records are gone", prepare: tiered(errcode.OffsetOutOfRange), asked: []int32{1, 2}},
		{name: "the store is away", prepare: tiered(errcode.KafkaStorageError), asked: []int32{1, 2}},
		{name: "really out of range", prepare: replicate, offset: 9, asked: []int32{1, 2}, want: errcode.OffsetOutOfRange},
		{name: "a leader with a selector", properties: map[string]string{"broker.rack": "a"}, prepare: func(c *fake.Cluster) { c.Node(1).Preferred = 3 }, rack: "c", asked: []int32{1}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := zonedCluster(1)
			writer := dial(t, serve(t, c, nil))
			ask[*kmsg.ProduceResponse](writer, produce(9, "t", 0, batchOf(t, 2, 10, -1)))
			if tt.prepare != nil {
				tt.prepare(c)
			}
			if tt.properties == nil {
				tt.properties = map[string]string{"broker.rack": "b"}
			}
			req := fetch(12, "t", from(0, tt.offset))
			req.Rack = tt.rack
			p := ask[*kmsg.FetchResponse](dial(t, serve(t, c, tt.properties)), req).Topics[0].Partitions[0]
			if errcode.Code(p.ErrorCode) != tt.want || (len(p.RecordBatches) > 0) != (tt.want == errcode.None) || p.PreferredReadReplica != -1 {
				t.Errorf("got %+v, want %s, records without an error, and no preferred replica", p, tt.want.Name())
			}
			if got := askedNodes(c); !slices.Equal(got, tt.asked) {
				t.Errorf("got requests to the nodes %v, want %v", got, tt.asked)
			}
		})
	}
}

func TestAGatewayTurnsToTheLeaderWhileTheTierIsSilent(t *testing.T) {
	c := zonedCluster(1)
	at := newClock()
	k := dial(t, serveAt(t, at.now, c, map[string]string{"broker.rack": "b", "remote.fetch.max.wait.ms": "10"}))
	ask[*kmsg.ProduceResponse](k, produce(9, "t", 0, batchOf(t, 2, 10, -1)))
	c.Node(2).Copy(c.Node(1))
	c.Node(2).TieredBelow = 2
	c.ReadTier = func(ctx context.Context, _ *tieringv1.ReadRequest) (*storagerpc.TierRead, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	for _, step := range []struct {
		after time.Duration
		asked int32
	}{{0, 2}, {time.Second, 2}, {time.Second, 2}, {0, 1}, {10 * time.Second, 1}, {time.Minute, 2}} {
		at.advance(step.after)
		p := ask[*kmsg.FetchResponse](k, fetch(12, "t", from(0, 0))).Topics[0].Partitions[0]
		if got := askedNodes(c); !slices.Equal(got, []int32{step.asked}) || p.ErrorCode != 0 || (len(p.RecordBatches) > 0) != (step.asked == 1) {
			t.Fatalf("%+v: got %+v from the nodes %v; want no error, and records from the leader", step, p, got)
		}
	}
}

func TestAClientIsSentToAGatewayInItsZone(t *testing.T) {
	for _, tt := range []struct {
		name  string
		hosts []string
		want  int32
	}{
		{"addresses of their own", []string{"a", "b", "c"}, 3},
		{"one address", []string{"all", "all", "all"}, -1},
		{"an address that leads to two zones", []string{"ac", "b", "ac"}, -1},
		{"no gateway in its zone", []string{"a", "b"}, -1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := zonedCluster(1)
			at := newClock()
			for i, host := range tt.hosts {
				c.AddGateway(int32(i+1), string(rune('a'+i)), metarecord.Endpoint{Name: "PLAINTEXT", Host: host, Port: 9092})
			}
			k := dial(t, serveAt(t, at.now, c, map[string]string{"broker.rack": "a"}))
			ask[*kmsg.ProduceResponse](k, produce(9, "t", 0, batchOf(t, 2, 10, -1)))
			// Version 11 without a software name gets the folded view.
			for _, version := range []int16{11, 12} {
				req := fetch(version, "t", from(0, 0))
				req.Rack = "c"
				if p := ask[*kmsg.FetchResponse](k, req).Topics[0].Partitions[0]; p.PreferredReadReplica != tt.want || (len(p.RecordBatches) > 0) != (tt.want < 0) {
					t.Errorf("version %d: got %+v, want preferred replica %d, and records only without one", version, p, tt.want)
				}
				if p := ask[*kmsg.FetchResponse](k, req).Topics[0].Partitions[0]; p.PreferredReadReplica != -1 || len(p.RecordBatches) == 0 {
					t.Errorf("version %d, when the client comes back: got %+v, want records", version, p)
				}
				at.advance(time.Minute)
			}
		})
	}
}

func TestASessionFollowsTheReplicaInItsZone(t *testing.T) {
	const partitions = 8
	c := zonedCluster(partitions)
	var dead atomic.Bool
	c.Node(1).ResetSessions(true)
	c.Node(2).ResetSessions(true)
	c.Node(2).FailFetch = func() error {
		if dead.Load() {
			return errors.New("refused")
		}
		return nil
	}
	k := dial(t, serve(t, c, map[string]string{"broker.rack": "b"}))
	var id, epoch int32
	poll := func(moved ...kmsg.FetchRequestTopicPartition) []kmsg.FetchResponseTopic {
		req := fetch(12, "t", moved...)
		req.SessionID = id
		req.SessionEpoch = epoch
		resp := ask[*kmsg.FetchResponse](k, req)
		id = resp.SessionID
		epoch++
		return resp.Topics
	}
	var all []kmsg.FetchRequestTopicPartition
	for p := range int32(partitions) {
		all = append(all, from(p, 0))
	}
	poll(all...)
	poll()
	for i, step := range []struct {
		name   string
		change func()
		asked  []int32
	}{
		{"nothing", func() {}, []int32{2}},
		{"its death", func() { dead.Store(true) }, []int32{1, 2}},
		{"its removal from the ISR", func() { setISR(c, 1, 3) }, []int32{1}},
		{"its return", func() { dead.Store(false); setISR(c, 1, 2, 3) }, []int32{2}},
	} {
		step.change()
		p := int32(i)
		ask[*kmsg.ProduceResponse](k, produce(9, "t", p, batchOf(t, 1, 10, -1)))
		c.Node(2).Copy(c.Node(1))
		askedNodes(c)
		got := poll()
		if len(got) != 1 || len(got[0].Partitions) != 1 || got[0].Partitions[0].Partition != p || len(got[0].Partitions[0].RecordBatches) == 0 {
			t.Fatalf("after %s: got %+v, want only the records of partition %d", step.name, got, p)
		}
		poll(from(p, 1))
		if got := askedNodes(c); !slices.Equal(got, step.asked) {
			t.Errorf("after %s: got requests to the nodes %v, want %v", step.name, got, step.asked)
		}
	}
}
