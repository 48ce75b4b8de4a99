// Package tiered fills tiered topics with records whose values follow from their offsets, and checks both tiers and the store.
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

// Properties switch tiered storage on, with passes that come quickly.
func Properties() map[string]string {
	return map[string]string{
		"remote.log.storage.system.enable":                     "true",
		"remote.log.manager.task.interval.ms":                  "200",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "8",
		"rlmm.config.remote.log.metadata.topic.min.isr":        "1",
		"log.flush.start.offset.checkpoint.interval.ms":        "1000",
		"remote.log.manager.task.retry.backoff.max.ms":         "500",
		"rlmm.config.remote.log.metadata.topic.retention.ms":   "-1",
	}
}

// CreateTopic makes a topic whose closed segments of 1 MiB leave the storage nodes as soon as they are remote.
func CreateTopic(t *testing.T, bootstrap []string, name string, partitions int32, replicas int16, more map[string]*string) {
	t.Helper()
	configs := map[string]*string{
		"remote.storage.enable": new("true"), "local.retention.ms": new("1000"), "segment.bytes": new("1048576"), "file.delete.delay.ms": new("1000"),
	}
	for k, v := range more {
		configs[k] = v
	}
	testkit.CreateTopics(t.Context(), t, testkit.AdminOf(t, bootstrap), partitions, replicas, configs, name)
}

// Value is the value of the record at an offset: 1 KiB.
func Value(offset int64) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "%015d|", offset), 64)
}

// Fill writes records in batches of 50, so that offsets and values go together.
func Fill(t *testing.T, bootstrap []string, topic string, partition int32, from, to int64) {
	t.Helper()
	cl := testkit.ClientOf(t, bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for at := from; at < to; {
		var records []*kgo.Record
		for ; at < to && len(records) < 50; at++ {
			records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: Value(at)})
		}
		if err := cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if last := records[len(records)-1]; last.Offset != at-1 {
			t.Fatalf("record %d is at offset %d", at-1, last.Offset)
		}
	}
}

// ReadFrom reads the records from one offset up to another and compares each byte.
func ReadFrom(t *testing.T, bootstrap []string, topic string, partition int32, from, to int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	defer cancel()
	cl := testkit.ClientOf(t, bootstrap, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().At(from)}}))
	defer cl.Close()
	for at := from; at < to; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("at offset %d: %v", at, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset != at || !bytes.Equal(r.Value, Value(at)) {
				t.Fatalf("offset %d: got offset %d, value %.20q", at, r.Offset, r.Value)
			}
			at++
		})
	}
}
