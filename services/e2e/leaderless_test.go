package e2e_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// TestLeaderlessPartitionStallsNoOthers has a client that is shown one broker write to two partitions while the only replica of one
// is killed. The timeouts of its requests are longer than the test, so a gateway that waited for the leader would block both.
func TestLeaderlessPartitionStallsNoOthers(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, NoNodePorts: true})
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RecoveryTime/2)
	defer cancel()
	adm := testkit.AdminOf(t, p.Bootstrap)
	testkit.CreateTopics(ctx, t, adm, 2, 1, nil, "t")
	topics, err := adm.ListTopics(ctx, "t")
	if err != nil {
		t.Fatal(err)
	}
	healthy := int32(0)
	broken := int32(1)
	if topics["t"].Partitions[healthy].Leader == 2 {
		healthy, broken = broken, healthy
	}
	producer := testkit.ClientOf(t, p.Bootstrap, append(foldedView(0), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProduceRequestTimeout(time.Hour), kgo.MetadataMinAge(testkit.QuickMetadata))...)
	if shown, err := kadm.NewClient(producer).ListBrokers(ctx); err != nil || len(shown) != 1 {
		t.Fatalf("got the brokers %v and error %v, want one broker", shown, err)
	}
	for i := range 6 {
		if i == 1 {
			p.Kill("storage-2")
		}
		producer.Produce(t.Context(), &kgo.Record{Topic: "t", Partition: broken}, nil)
		stored := make(chan error, 1)
		producer.Produce(t.Context(), &kgo.Record{Topic: "t", Partition: healthy}, func(_ *kgo.Record, err error) { stored <- err })
		select {
		case err = <-stored:
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			t.Fatalf("record %d of the healthy partition: got %v, want it stored", i, err)
		}
	}
}
