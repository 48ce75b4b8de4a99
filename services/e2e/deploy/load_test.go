//go:build deploy && linux

package deploy

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	roundTripTopic = "round-trip"
	loadPartitions = 6
)

func newClient(t *testing.T, common []kgo.Opt, own ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(slices.Concat(common, own)...)
	check(t, err)
	t.Cleanup(client.Close)
	return client
}

// roundTrip writes a record in a transaction and reads it in a group, which involves every service but tiering.
func roundTrip(t *testing.T, options ...kgo.Opt) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	producer := newClient(t, options, kgo.TransactionalID("round-trip"), kgo.DefaultProduceTopic(roundTripTopic))
	defer producer.Close()
	_, err := kadm.NewClient(producer).CreateTopic(ctx, -1, -1, nil, roundTripTopic)
	check(t, err)
	check(t, producer.BeginTransaction())
	check(t, producer.ProduceSync(ctx, kgo.StringRecord("hello")).FirstErr())
	check(t, producer.EndTransaction(ctx, kgo.TryCommit))
	consumer := newClient(t, options, kgo.ConsumerGroup("round-trip"), kgo.ConsumeTopics(roundTripTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer consumer.Close()
	fetches := consumer.PollFetches(ctx)
	check(t, fetches.Err())
	if records := fetches.Records(); len(records) != 1 || string(records[0].Value) != "hello" {
		t.Fatalf("got %v, want the one record", records)
	}
	check(t, consumer.CommitUncommittedOffsets(ctx))
}

// awaitTiering fills segments of a tiered topic and waits for one in the store's directory.
func awaitTiering(t *testing.T, store string, options ...kgo.Opt) {
	t.Helper()
	client := newClient(t, options, kgo.DefaultProduceTopic("tiered"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, -1, map[string]*string{"remote.storage.enable": new("true"), "segment.bytes": new("1048576")}, "tiered")
	check(t, err)
	for range 3 {
		check(t, client.ProduceSync(t.Context(), kgo.SliceRecord(make([]byte, 700<<10))).FirstErr())
	}
	wait.Until(t, "a segment in the store", func() error {
		found, _ := exec.Command("find", store, "-type", "f", "-size", "+600k").Output()
		return expect(len(found) > 0, "%s has none", store)
	})
}

// underLoad calls disturb while clients produce with acks=all and consume in a group. No write may be refused, no client may
// get an error, and every record must arrive at exactly one offset.
func underLoad(t *testing.T, options []kgo.Opt, disturb func()) {
	t.Helper()
	topic := "load-" + rand.Text()
	log, err := os.Create(t.ArtifactDir() + "/" + topic + ".log")
	check(t, err)
	defer log.Close()
	producer := newClient(t, options, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.WithLogger(kgo.BasicLogger(log, kgo.LogLevelInfo, func() string { return time.Now().Format(time.StampMilli) })))
	defer producer.Close()
	created, err := kadm.NewClient(producer).CreateTopic(t.Context(), loadPartitions, 3, map[string]*string{"min.insync.replicas": new("2")}, topic)
	check(t, err)
	consumer := newClient(t, options, kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic))
	prober := newClient(t, options)
	defer consumer.Close()
	defer prober.Close()

	var (
		mu          sync.Mutex
		sent, acked int
		slowest     time.Duration
		offsets     = map[string]int64{}
		problems    = map[string]int{}
	)
	note := func(what string, err error) {
		if err != nil && !errors.Is(err, context.Canceled) {
			problems[what+": "+err.Error()]++
		}
	}
	stopProducing := every(100*time.Millisecond, func(context.Context) {
		for range 50 {
			sent++
			begin := time.Now()
			producer.Produce(t.Context(), kgo.KeySliceRecord(fmt.Append(nil, sent), make([]byte, 1024)), func(_ *kgo.Record, err error) {
				mu.Lock()
				defer mu.Unlock()
				note("produce", err)
				if took := time.Since(begin); took > max(slowest+100*time.Millisecond, time.Second) {
					t.Logf("a record sent at %s took %s", begin.Format(time.StampMilli), took)
				}
				acked++
				slowest = max(slowest, time.Since(begin))
			})
		}
	})
	defer stopProducing()
	stopProbing := every(100*time.Millisecond, func(ctx context.Context) {
		err := refusal(ctx, prober, created)
		mu.Lock()
		defer mu.Unlock()
		note("write refused", err)
	})
	defer stopProbing()
	stopConsuming := every(100*time.Millisecond, func(ctx context.Context) {
		fetches := consumer.PollFetches(ctx)
		err := consumer.CommitUncommittedOffsets(ctx)
		mu.Lock()
		defer mu.Unlock()
		note("fetch", fetches.Err())
		note("commit", err)
		for r := range fetches.RecordsAll() {
			if r.Key != nil {
				earlier, seen := offsets[string(r.Key)]
				note("fetch", expect(!seen || earlier == r.Offset, "a record was written twice"))
				offsets[string(r.Key)] = r.Offset
			}
		}
	})
	defer stopConsuming()
	awaitRecords := func(want int) {
		wait.Until(t, "the records", func() error {
			mu.Lock()
			defer mu.Unlock()
			return expect(min(acked, len(offsets)) >= want, "%d acknowledged and %d read, want %d; errors: %v", acked, len(offsets), want, problems)
		})
	}

	awaitRecords(1)
	disturb()
	stopProducing()
	stopProbing()
	awaitRecords(sent)
	stopConsuming()
	if len(problems) > 0 {
		t.Errorf("got errors, want none: %v", problems)
	}
	t.Logf("%d records, the slowest took %v", sent, slowest.Round(time.Millisecond))
}

// refusal writes a record without a key to each partition, and returns any error code that a producer's retries would hide.
// Closed connections and redirections to a new leader are not refusals.
func refusal(ctx context.Context, client *kgo.Client, topic kadm.CreateTopicResponse) error {
	record := (&kmsg.Record{Length: 6}).AppendTo(nil)
	now := time.Now().UnixMilli()
	batch := (&kmsg.RecordBatch{
		Length: int32(49 + len(record)), Magic: 2, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: 1, Records: record,
	}).AppendTo(nil)
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
	req := kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30000, Topics: []kmsg.ProduceRequestTopic{{Topic: topic.Topic, TopicID: topic.ID}}}
	for p := range int32(loadPartitions) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: batch})
	}
	resp, err := req.RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		return nil
	}
	for _, p := range resp.Topics[0].Partitions {
		if p.ErrorCode != 0 && p.ErrorCode != kerr.NotLeaderForPartition.Code {
			return kerr.ErrorForCode(p.ErrorCode)
		}
	}
	return nil
}

// every calls step periodically until stop is called.
func every(interval time.Duration, step func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(interval); ctx.Err() == nil; <-tick {
			step(ctx)
		}
	})
	return func() { cancel(); running.Wait() }
}
