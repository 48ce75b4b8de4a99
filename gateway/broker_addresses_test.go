package gateway_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/testkit/ports"
)

// withLogDirs returns a cluster in which each node has the log directory /data/ID.
func withLogDirs(nodes ...int32) *fake.Cluster {
	c := fake.NewCluster(nodes...)
	for _, id := range nodes {
		c.Node(id).HandleFunc = func(context.Context, *storagev1.HandleRequest) (*storagev1.HandleResponse, error) {
			resp := kmsg.DescribeLogDirsResponse{Version: 2, Dirs: []kmsg.DescribeLogDirsResponseDir{{Dir: fmt.Sprint("/data/", id)}}}
			return &storagev1.HandleResponse{Reply: &commonv1.EnvelopeReply{Body: resp.AppendTo(nil)}}, nil
		}
	}
	return c
}

func TestEachBrokerAnswersForItselfOnItsPort(t *testing.T) {
	c := withLogDirs(7, 101, 1001)
	c.AddTopic("a", 7, 101, 1001)
	first, err := ports.FreeRun(2)
	if err != nil {
		t.Fatal(err)
	}
	g := serve(t, c, map[string]string{"broker.ports": fmt.Sprintf("plaintext:%d-%d", first, first+1)})
	c.Apply(metadata.PortIndexRecord(1001, new(int32(0))), metadata.PortIndexRecord(101, new(int32(1))))
	// Node 7 is alone at the listener's own port, so even a client that keys by address can be shown all three.
	got := ask[*kmsg.MetadataResponse](dial(t, g), metadataOf(1, "a"))
	var addresses []string
	for i, b := range got.Brokers {
		address := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		addresses = append(addresses, address)
		dirs := ask[*kmsg.DescribeLogDirsResponse](dialAt(t, address), &kmsg.DescribeLogDirsRequest{Version: 2}).Dirs
		if want := fmt.Sprint("/data/", b.NodeID); len(dirs) != 1 || dirs[0].Dir != want {
			t.Errorf("node %d: got the directories %+v, want only %s", b.NodeID, dirs, want)
		}
		if leader := got.Topics[0].Partitions[i].Leader; leader != b.NodeID {
			t.Errorf("partition %d: got the leader %d, want %d", i, leader, b.NodeID)
		}
	}
	want := []string{g.Addresses()["PLAINTEXT"], fmt.Sprint("127.0.0.1:", first+1), fmt.Sprint("127.0.0.1:", first)}
	if !slices.Equal(addresses, want) {
		t.Errorf("got the addresses %v, want %v", addresses, want)
	}
}

func TestALookupFailsOnlyForAnAddressThatHasGone(t *testing.T) {
	c := fake.NewCluster(1)
	c.AddTopic("__consumer_offsets", 1)
	c.AddTopic("__transaction_state", 1)
	g := serve(t, c, nil)
	librdkafka := dial(t, g)
	java := dial(t, g)
	librdkafka.introduce("confluent-kafka-python", "2.11.0-rdkafka-2.11.0")
	java.introduce("apache-kafka-java", "4.4.0")
	const group, transaction = 0, 1
	looksUp := func(k *client, kind int8, first errcode.Code) {
		t.Helper()
		for _, want := range []errcode.Code{first, errcode.None, errcode.None, errcode.None, errcode.None, errcode.None} {
			got := ask[*kmsg.FindCoordinatorResponse](k, &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorType: kind, CoordinatorKey: "k"})
			wantCode(t, "FindCoordinator", got.ErrorCode, want)
		}
	}
	c.Apply(metadata.ListenerAddressRecord(metadata.Client{Listener: "PLAINTEXT"}, "gw2:9092", new(int64)), metadata.ListenerAddressRecord(metadata.Client{Listener: "OTHER"}, "gw2:9093", new(int64(5))))
	looksUp(librdkafka, group, errcode.None)
	for _, offset := range []int64{10, 20} {
		c.Apply(metadata.ListenerAddressRecord(metadata.Client{Listener: "PLAINTEXT"}, "gw2:9092", &offset))
		looksUp(java, group, errcode.None)
		looksUp(librdkafka, group, errcode.CoordinatorNotAvailable)
		looksUp(librdkafka, transaction, errcode.CoordinatorNotAvailable)
	}
}

func TestProducersAreDescribedByTheAskedReplica(t *testing.T) {
	c := fake.NewCluster(1, 2)
	c.AddTopic("a", 1)
	c.Lead("a", 0, 2)
	for _, id := range []int32{1, 2} {
		c.Node(id).HandleFunc = func(context.Context, *storagev1.HandleRequest) (*storagev1.HandleResponse, error) {
			resp := kmsg.DescribeProducersResponse{Topics: []kmsg.DescribeProducersResponseTopic{{
				Topic: "a", Partitions: []kmsg.DescribeProducersResponseTopicPartition{{
					ActiveProducers: []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{{ProducerID: int64(id)}},
				}},
			}}}
			return &storagev1.HandleResponse{Reply: &commonv1.EnvelopeReply{Body: resp.AppendTo(nil)}}, nil
		}
	}
	g := serve(t, c, nil)
	req := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "a", Partitions: []int32{0}}}}
	for want, k := range map[int64]*client{1: dialNode(t, g, 1), 2: dial(t, g)} {
		got := ask[*kmsg.DescribeProducersResponse](k, req).Topics[0].Partitions[0]
		if len(got.ActiveProducers) != 1 || got.ActiveProducers[0].ProducerID != want {
			t.Errorf("got %+v, want the producer of node %d", got, want)
		}
	}
}
