//go:build linux

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	tableKeyBytes = 20
	// tablePartitions keep tiering's default threads busy.
	tablePartitions = 2
	// keyStride is a prime above any number of keys, so its multiples visit each key once.
	keyStride  = 2_654_435_761
	noiseBytes = 1 << 20
)

// keyedTable is a topic in which each version gives all keys a new value.
type keyedTable struct {
	topic                      string
	keys, valueBytes, versions int
	// noise has the bytes of all values, which cannot be compressed.
	noise []byte
}

func newKeyedTable(topic string, keys, valueBytes int) *keyedTable {
	t := &keyedTable{topic: topic, keys: keys, valueBytes: valueBytes, noise: make([]byte, noiseBytes+valueBytes)}
	rand.Read(t.noise)
	return t
}

// bytes is the size of all keys with one value each.
func (t *keyedTable) bytes() int { return t.keys * (tableKeyBytes + t.valueBytes) }

// value returns that of the newest version.
func (t *keyedTable) value(key int) []byte {
	return t.noise[(key*tableKeyBytes+t.versions)%noiseBytes:][:t.valueBytes]
}

// writeVersion takes the keys in another order each time, so that a part of it replaces records in all segments.
func (t *keyedTable) writeVersion(ctx context.Context, to target) error {
	producer, err := kgo.NewClient(to.options(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedRecords(100_000))...)
	if err != nil {
		return err
	}
	defer producer.Close()
	t.versions++
	stride := 1
	for range t.versions {
		stride = stride * keyStride % t.keys
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	acknowledged := func(_ *kgo.Record, err error) {
		if err != nil {
			fail(err)
		}
	}
	for i := range t.keys {
		key := i * stride % t.keys
		record := &kgo.Record{Topic: t.topic, Partition: int32(key % tablePartitions), Key: make([]byte, tableKeyBytes), Value: t.value(key)}
		binary.BigEndian.PutUint64(record.Key, uint64(key))
		producer.Produce(ctx, record, acknowledged)
	}
	err = producer.Flush(ctx)
	return errors.Join(err, context.Cause(ctx))
}

// read is a new consumer. It fails unless the last record of each key has the newest value.
func (t *keyedTable) read(ctx context.Context, to target) (records int, _ error) {
	ends, err := to.admin().ListEndOffsets(ctx, t.topic)
	if err := errors.Join(err, ends.Error()); err != nil {
		return 0, err
	}
	consumer, err := kgo.NewClient(to.options(kgo.ConsumeTopics(t.topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return 0, err
	}
	defer consumer.Close()
	isNewest := make([]bool, t.keys)
	for unfinished := tablePartitions; unfinished > 0; {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, fmt.Errorf("read %s after %d records: %w", t.topic, records, err)
		}
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			for _, record := range p.Records {
				key := int(binary.BigEndian.Uint64(record.Key))
				isNewest[key] = bytes.Equal(record.Value, t.value(key))
			}
			records += len(p.Records)
			if len(p.Records) > 0 && p.Records[len(p.Records)-1].Offset == ends[t.topic][p.Partition].Offset-1 {
				unfinished--
			}
		})
	}
	if key := slices.Index(isNewest, false); key >= 0 {
		return 0, fmt.Errorf("key %d of %s is missing or has an old value, want that of version %d", key, t.topic, t.versions)
	}
	return records, nil
}
