package e2e_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// A replica that is made after a transaction's first records were deleted does not know the producer, and refuses its next batch.
// Told where the log starts, franz-go would abort the transaction unasked, send that batch again, and report a commit of the rest.
func TestATransactionThatALeaderHasForgottenFails(t *testing.T) {
	slots.Parallel(t)
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Controllers: 1})
	client := testkit.NewClient(t, kgo.SeedBrokers(o.Bootstrap...), kgo.TransactionalID("long"), kgo.DefaultProduceTopic("t"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	admin := kadm.NewClient(client)
	testkit.CreateTopic(t.Context(), t, admin, "t", 2, 1)
	o.Run("gateway-1", "chancery nodes reassign t:1=1 --execute -b gateway:9092")

	testkit.Must(t, client.BeginTransaction())
	testkit.Must(t, client.ProduceSync(t.Context(), &kgo.Record{Partition: 0}, &kgo.Record{Partition: 1}).FirstErr())
	other := testkit.NewClient(t, kgo.SeedBrokers(o.Bootstrap...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testkit.Must(t, other.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: 1}).FirstErr())
	var trim kadm.Offsets
	trim.AddOffset("t", 1, 2, -1)
	trimmed, err := admin.DeleteRecords(t.Context(), trim)
	testkit.Must(t, errors.Join(err, trimmed.Error()))
	o.Run("gateway-1", "chancery nodes reassign t:1=2 --execute -b gateway:9092")

	if err := client.ProduceSync(t.Context(), &kgo.Record{Partition: 1}).FirstErr(); !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
		t.Errorf("the next record of the transaction: got %v, want %v", err, kerr.OutOfOrderSequenceNumber)
	}
	if client.EndTransaction(t.Context(), kgo.TryCommit) == nil {
		t.Error("the commit has succeeded, although the record in partition 0 is aborted")
	}
	testkit.Must(t, client.EndTransaction(t.Context(), kgo.TryAbort))
}
