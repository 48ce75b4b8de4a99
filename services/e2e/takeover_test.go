package e2e_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// kafkaFiles were written by Apache Kafka 4.4 in jvm.TestClientsGoOnAfterTakeover, all in leader epoch 6: an idempotent record, a
// transaction of "checkout", and the commits of the groups "classic" and "consumer". Indexes are left out.
const kafkaFiles = "testdata/kafka"

// TestTakeover follows "Taking over Kafka's log directories" in docs/tasks/takeover.md.
func TestTakeover(t *testing.T) {
	slots.Parallel(t)
	metadataDir, err := filepath.Abs(kafkaFiles)
	if err != nil {
		t.Fatal(err)
	}
	for name, keepIDs := range map[string]bool{"with Kafka's ids": true, "with new ids": false} {
		t.Run(name, func(t *testing.T) {
			slots.Parallel(t)
			properties := map[string]string{"min.insync.replicas": "1", "offsets.retention.minutes": "2147483647"}
			if keepIDs {
				properties["takeover.metadata.log.dir"] = metadataDir
			}
			o := testkit.StartOperator(t, testkit.PlaygroundOptions{Controllers: 1, Storage: 2, Properties: properties})
			o.Stop("storage-2")
			adm := kadm.NewClient(testkit.ClientOf(t, o.Bootstrap))
			topics := []string{"orders", "__consumer_offsets", "__transaction_state"}
			testkit.CreateTopics(t.Context(), t, adm, 1, 1, map[string]*string{"retention.ms": new("-1"), "min.insync.replicas": new("1")}, topics...)
			o.Stop("coordinator-1")
			o.Stop("storage-1")
			for _, topic := range topics {
				replacePartition(t, filepath.Join(kafkaFiles, topic+"-0"), replicaDir(o, "storage-1", topic), keepIDs)
			}
			if err := os.Remove(filepath.Join(replicaDir(o, "storage-1", "orders"), "..", ".kafka_cleanshutdown")); err != nil {
				t.Fatal(err)
			}
			o.StartAll()
			checkTakenOver(t, o)
		})
	}
}

func replacePartition(t *testing.T, from, to string, keepID bool) {
	t.Helper()
	metadata := filepath.Join(to, "partition.metadata")
	ours, err := os.ReadFile(metadata)
	err = errors.Join(err, os.RemoveAll(to), os.CopyFS(to, os.DirFS(from)))
	if !keepID {
		err = errors.Join(err, os.WriteFile(metadata, ours, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
}

func checkTakenOver(t *testing.T, o *testkit.Operator) {
	ctx := testkit.RecoveryContext(t)
	plain := testkit.ClientOf(t, o.Bootstrap)
	transactional := testkit.ClientOf(t, o.Bootstrap, kgo.TransactionalID("checkout"))
	adm := kadm.NewClient(plain)
	if err := errors.Join(
		plain.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("new-idempotent")}).FirstErr(),
		transactional.BeginTransaction(),
		transactional.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("new-transactional")}).FirstErr(),
		transactional.EndTransaction(ctx, kgo.TryCommit),
	); err != nil {
		t.Fatal(err)
	}
	commits, err := adm.FetchOffsets(ctx, "consumer")
	commit, _ := commits.Lookup("orders", 0)
	if err != nil || commit.At < 2 || commit.LeaderEpoch != 6 {
		t.Fatalf("got the commit %+v, %v; want Kafka's, past two records and with leader epoch 6", commit, err)
	}
	// A Java consumer ignores metadata whose leader epoch is below that of its commit.
	testkit.AwaitPartitions(t, adm, "orders", "a leader epoch above Kafka's", func(d kadm.PartitionDetail) bool { return d.LeaderEpoch > 6 })

	o.Run("gateway-1", "chancery nodes reassign orders:0=2 --execute -b gateway:9092")
	reader := testkit.ClientOf(t, o.Bootstrap, kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	want := []string{"old-idempotent", "old-transactional", "new-idempotent", "new-transactional"}
	var got []string
	ids := map[int64]bool{}
	for len(got) < len(want) && ctx.Err() == nil {
		for _, r := range reader.PollFetches(ctx).Records() {
			got = append(got, string(r.Value))
			ids[r.ProducerID] = true
		}
	}
	if !slices.Equal(got, want) || len(ids) != 3 {
		t.Errorf("the new replica has %q from the producers %v, want %q from three", got, ids, want)
	}
}
