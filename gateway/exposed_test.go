package gateway_test

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway"
	"chancery.example/chancery.git/gateway/internal/fake"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit/wait"
)

// agreeingCoordinator answers each request with an empty response.
type agreeingCoordinator struct{ gateway.Coordinator }

func (agreeingCoordinator) Handle(_ context.Context, _ metadata.ShardKind, _ int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error) {
	resp := kmsg.ResponseForKey(int16(e.GetApiKey()))
	resp.SetVersion(int16(e.GetApiVersion()))
	return &commonv1.EnvelopeReply{Body: resp.AppendTo(nil)}, nil
}

func TestOnlyLibrdkafkasSendersOfOffsetsAreExposed(t *testing.T) {
	c := fake.NewCluster(1)
	c.AddTopic("__transaction_state", 1)
	c.AddTopic("__consumer_offsets", 1)
	g := serveCoordinated(t, c, agreeingCoordinator{}, map[string]string{"listeners": "PLAINTEXT://127.0.0.1:0"})
	offsets := &kmsg.AddOffsetsToTxnRequest{TransactionalID: "copy", Group: "readers"}
	for _, x := range []struct {
		name, version string
		request       kmsg.Request
	}{
		{"confluent-kafka-python", "2.16.1-rdkafka-2.16.1", offsets},
		{"confluent-kafka-python", "2.16.1-rdkafka-2.16.1", offsets},
		{"librdkafka", "2.16.1", metadataOf(12)},
		{"librdkafka", "2.3.0", offsets},
		{"apache-kafka-java", "4.4.0", offsets},
	} {
		k := dial(t, g)
		ask[*kmsg.ApiVersionsResponse](k, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: x.name, ClientSoftwareVersion: x.version})
		ask[kmsg.Response](k, x.request)
	}
	asker, err := kgo.NewClient(kgo.SeedBrokers(dial(t, g).nc.RemoteAddr().String()))
	if err != nil {
		t.Fatal(err)
	}
	defer asker.Close()
	result, err := report.ExposedProducers.Get(wait.Context(t), asker.SeedBrokers()[0], report.Query{})
	got := lists.Map(result.Rows, func(who report.Identity) string { return who.SoftwareName })
	if want := []string{"confluent-kafka-python"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}
