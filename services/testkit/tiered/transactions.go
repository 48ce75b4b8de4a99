package tiered

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

// ReadValues reads a partition from an offset on until it has as many records as wanted, whatever errors come in between, and
// compares the values.
func ReadValues(t *testing.T, bootstrap []string, topic string, from int64, want [][]byte, opts ...kgo.Opt) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	defer cancel()
	opts = append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(from)}}), kgo.KeepRetryableFetchErrors())
	cl := testkit.ClientOf(t, bootstrap, opts...)
	defer cl.Close()
	for i := 0; i < len(want); {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("record %d of %d has not come: %v", i, len(want), fetches.Err())
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if i >= len(want) || !bytes.Equal(r.Value, want[i]) {
				t.Fatalf("record %d: offset %d has %.20q", i, r.Offset, r.Value)
			}
			i++
		})
	}
}

// TransactionsOverTheBorder checks what readers see of transactions whose records and markers lie in different tiers.
func TransactionsOverTheBorder(t *testing.T, b []string) {
	const topic = "transactions-over-the-border"
	CreateTopic(t, b, topic, 1, 1, nil)
	manual := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression())}
	plain := testkit.ClientOf(t, b, manual...)
	var committed [][]byte
	seq := int64(0)
	// write writes a segment's worth beside the transactions.
	write := func(n int) {
		t.Helper()
		for range n {
			var records []*kgo.Record
			for range 50 {
				records = append(records, &kgo.Record{Topic: topic, Value: Value(seq)})
				committed = append(committed, Value(seq))
				seq++
			}
			if err := plain.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for round := range 4 {
		txn := testkit.ClientOf(t, b, append(manual, kgo.TransactionalID(fmt.Sprint("over-", round)))...)
		if err := txn.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		commit := round%2 == 1
		value := fmt.Appendf(nil, "transaction %d", round)
		for range 3 {
			if err := txn.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: value}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if commit {
				committed = append(committed, value)
			}
			write(15) // the transaction is longer than a segment
		}
		if err := txn.EndTransaction(t.Context(), kgo.TransactionEndTry(commit)); err != nil {
			t.Fatal(err)
		}
		write(2)
		if round < 3 {
			AwaitOffset(t, b, topic, 0, EarliestLocal, int64(len(committed))-1500)
		}
		ReadValues(t, b, topic, 0, committed, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	write(25)
	AwaitOffset(t, b, topic, 0, EarliestLocal, int64(len(committed))-1200)
	ReadValues(t, b, topic, 0, committed, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}
