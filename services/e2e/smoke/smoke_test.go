package smoke

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestSeparateServices(t *testing.T) {
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Tiering: 1, NoNodePorts: true, Properties: map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": "200",
		"log.initial.task.delay.ms": "0", "log.retention.check.interval.ms": "200",
		"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2", "rlmm.config.remote.log.metadata.topic.num.partitions": "2",
	}})
	ctx, cancel := context.WithTimeout(t.Context(), wait.DefaultLimit)
	defer cancel()
	check := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	client := func(options ...kgo.Opt) *kgo.Client {
		c, err := kgo.NewClient(append(options, kgo.SeedBrokers(p.Bootstrap...), kgo.DefaultProduceTopic("orders"), kgo.MetadataMinAge(100*time.Millisecond))...)
		check("create a client", err)
		t.Cleanup(c.Close)
		return c
	}
	admin := kadm.NewClient(client())
	_, err := admin.CreateTopic(ctx, 1, 3, map[string]*string{"remote.storage.enable": new("true"), "local.retention.ms": new("500")}, "orders")
	check("create a topic", err)

	plain := client()
	transactional := client(kgo.TransactionalID("shop"))
	check("produce", plain.ProduceSync(ctx, kgo.StringRecord("first")).FirstErr())
	for _, value := range []string{"aborted", "committed"} {
		check("begin a transaction", transactional.BeginTransaction())
		check("produce in a transaction", transactional.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
		check("end a transaction", transactional.EndTransaction(ctx, value == "committed"))
	}
	last, err := plain.ProduceSync(ctx, kgo.StringRecord("last")).First()
	check("produce", err)

	wait.Until(t, "the records to be only in the remote tier", func() error {
		listed, err := admin.ListLocalLogStartOffsets(ctx, "orders")
		if start, _ := listed.Lookup("orders", 0); start.Offset <= last.Offset {
			return errors.Join(err, fmt.Errorf("the local log starts at offset %d", start.Offset))
		}
		return err
	})
	consumer := client(kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"), kgo.DisableAutoCommit(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var got []string
	for !slices.Contains(got, "last") {
		fetches := consumer.PollFetches(ctx)
		check(fmt.Sprintf("consume after %q", got), fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if want := []string{"first", "committed", "last"}; !slices.Equal(got, want) {
		t.Errorf("got the records %q, want %q", got, want)
	}
	check("commit", consumer.CommitUncommittedOffsets(ctx))
	offsets, err := admin.FetchOffsets(ctx, "billing")
	check("fetch the offsets", err)
	if committed, _ := offsets.Lookup("orders", 0); committed.At <= last.Offset {
		t.Errorf("got the committed offset %d, want one after %d", committed.At, last.Offset)
	}
}
