package gateway_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// introduce names the client's software.
func (c *client) introduce(name, version string) {
	c.t.Helper()
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version = 3
	req.ClientSoftwareName = name
	req.ClientSoftwareVersion = version
	wantCode(c.t, "ApiVersions", ask[*kmsg.ApiVersionsResponse](c, req).ErrorCode, errcode.None)
}

func TestNodesShownBehindOneAddress(t *testing.T) {
	c := fake.NewCluster(1, 2, 3)
	c.AddTopic("__consumer_offsets", 1, 2, 3)
	g := serve(t, c, nil)
	for _, x := range []struct {
		software, version string
		metadata          int16
		nodes             int
	}{
		{"", "KafkaJS", 6, 1},
		{"librdkafka", "2.0.2", 4, 1},
		{"confluent-kafka-python", "2.10.0-rdkafka-2.8.0", 12, 1},
		{"some-wrapper", "7.0", 12, 1},
		{"librdkafka", "2.10.0", 13, 3},
		{"apache-kafka-java", "2.8.2", 11, 3},
	} {
		t.Run(x.software+x.version, func(t *testing.T) {
			k := dial(t, g)
			if x.software != "" {
				k.introduce(x.software, x.version)
			}
			got := ask[*kmsg.MetadataResponse](k, metadataOf(x.metadata, "__consumer_offsets"))
			if len(got.Brokers) != x.nodes {
				t.Fatalf("got brokers %+v, want %d", got.Brokers, x.nodes)
			}
			named := []int32{got.ControllerID}
			for i, p := range got.Topics[0].Partitions {
				find := &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: strconv.Itoa(i)}
				named = append(named, p.Leader, ask[*kmsg.FindCoordinatorResponse](k, find).NodeID)
			}
			for _, id := range named {
				if !slices.ContainsFunc(got.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id }) {
					t.Errorf("got node %d as controller, leader or coordinator, want one of %+v", id, got.Brokers)
				}
			}
		})
	}
}

func TestLeaderHintsStayInAFoldedView(t *testing.T) {
	c := fake.NewCluster(1, 2)
	c.AddTopic("a", 1, 2)
	refuse(c.Node(1), 1, errcode.NotLeaderOrFollower, true)
	refuse(c.Node(2), 1, errcode.NotLeaderOrFollower, true)
	k := dial(t, serve(t, c, nil))
	k.introduce("librdkafka", "2.8.0")
	want := ask[*kmsg.MetadataResponse](k, metadataOf(12)).Brokers[0].NodeID
	for p := range int32(2) {
		got := ask[*kmsg.ProduceResponse](k, produce(10, "a", p, batchOf(t, 1, 10, -1)))
		if id := partOf(got).CurrentLeader.LeaderID; id != want || len(got.Brokers) != 1 || got.Brokers[0].NodeID != want {
			t.Errorf("partition %d: got leader %d and endpoints %+v, want node %d", p, id, got.Brokers, want)
		}
	}
}

// The test plays the Java admin client behind a load balancer that alternates between two gateways.
func TestLogDirsToolReachesEachNode(t *testing.T) {
	c := withLogDirs(1, 2, 3)
	gateways := []*gateway.Gateway{serve(t, c, nil), serve(t, c, nil)}
	conns := map[int32]*client{}
	k := &client{next: -1}
	switchTo := func(node int32) {
		next := k.next
		k = conns[node]
		if k != nil {
			k.next = next
			return
		}
		k = dial(t, gateways[len(conns)%2])
		conns[node] = k
		k.next = next
		k.fmt = kmsg.NewRequestFormatter(kmsg.FormatterClientID("log-dirs-tool"))
		k.introduce("apache-kafka-java", "4.4.0")
	}
	switchTo(-1)
	described := map[int32]bool{}
	for range 10 {
		brokers := ask[*kmsg.MetadataResponse](k, metadataOf(12)).Brokers
		if len(brokers) != 1 {
			t.Fatalf("got brokers %+v, want one at a time", brokers)
		}
		id := brokers[0].NodeID
		switchTo(id)
		if described[id] {
			continue
		}
		described[id] = true
		dirs := ask[*kmsg.DescribeLogDirsResponse](k, &kmsg.DescribeLogDirsRequest{Version: 2}).Dirs
		if want := fmt.Sprint("/data/", id); len(dirs) != 1 || dirs[0].Dir != want {
			t.Errorf("got directories %+v, want only %s", dirs, want)
		}
	}
	if len(described) != 3 {
		t.Errorf("reached nodes %v, want all three", described)
	}
}
