package main

import (
	"context"
	"encoding/binary"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	hugeRecordWork    = "50 consumers read one record of 50 MB, at 10 MB/s each"
	hugeRecordBytes   = 50_000_000
	hugeRecordReaders = 50
)

// hugeRecord counts it as one request when all readers have the record.
func hugeRecord() work {
	const topic = "bench-huge"
	prepare := func(ctx context.Context, to target) error {
		fill := clientLoad{topic: topic, recordBytes: hugeRecordBytes}.on(to)
		fill.MaxBytes = hugeRecordBytes
		fill.Client = append(fill.Client, kgo.ProducerBatchMaxBytes(2*hugeRecordBytes))
		return createFilled(ctx, to, fill, map[string]*string{"max.message.bytes": new("100000000")})
	}
	run := func(ctx context.Context, to target, t *tally) error {
		routes, err := to.routes(ctx, topic, 1)
		for err == nil && ctx.Err() == nil {
			began := time.Now()
			err = to.onEach(ctx, slices.Repeat(routes, hugeRecordReaders), func(ctx context.Context, c *conn, _ int) error {
				return readHugeRecord(ctx, c, topic, 0, 0)
			})
			t.record(hugeRecordReaders*hugeRecordBytes, time.Since(began))
		}
		return err
	}
	return work{name: hugeRecordWork, prepare: prepare, run: run, leastTime: 12 * time.Second}
}

// readHugeRecord polls with a consumer's default limits until it has the record.
func readHugeRecord(ctx context.Context, c *conn, topic string, partition int32, offset int64) (err error) {
	partitions := []kmsg.FetchRequestTopicPartition{{Partition: partition, FetchOffset: offset, PartitionMaxBytes: 1 << 20}}
	poll := frame(&kmsg.FetchRequest{
		Version: 4, ReplicaID: -1, MaxWaitMillis: 500, MinBytes: 1, MaxBytes: 50 << 20,
		Topics: []kmsg.FetchRequestTopic{{Topic: topic, Partitions: partitions}},
	}, 0)
	for size := int64(0); size < hugeRecordBytes && err == nil; {
		size, err = readSlowly(ctx, c, poll)
	}
	return err
}

func readSlowly(ctx context.Context, c *conn, request []byte) (int64, error) {
	if _, err := c.Write(request); err != nil {
		return 0, err
	}
	var size int32
	if err := binary.Read(c.in, binary.BigEndian, &size); err != nil {
		return 0, err
	}
	return int64(size), copyAt(ctx, io.Discard, c.in, int64(size), 10_000_000)
}

// copyAt copies so many bytes, a tenth of a second's worth at a time.
func copyAt(ctx context.Context, to io.Writer, from io.Reader, left, perSecond int64) error {
	for ; left > perSecond/10; left -= perSecond / 10 {
		if _, err := io.CopyN(to, from, perSecond/10); err != nil {
			return err
		}
		if err := pause(ctx, 100*time.Millisecond, nil); err != nil {
			return err
		}
	}
	_, err := io.CopyN(to, from, left)
	return err
}
