package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ended tells whether an error only means that the measurement is over.
func ended(ctx context.Context, err error) error {
	if ctx.Err() == nil {
		return err
	}
	return nil
}

// produceLoad sends the same batch over and over, several requests in flight on each connection.
type produceLoad struct {
	topic                   string
	connections, inFlight   int
	batchBytes, recordBytes int
	partitionsPerRequest    int
	// codec compresses the batch; storedAs, if set, is the topic's compression.type.
	codec    kgo.CompressionCodec
	storedAs string
	// synced sets flush.messages=1.
	synced bool
}

func (l produceLoad) prepare(ctx context.Context, to target) error {
	configs := boundedTopic()
	if l.synced {
		configs["flush.messages"] = new("1")
	}
	if l.storedAs != "" {
		configs["compression.type"] = &l.storedAs
	}
	return ensureTopic(ctx, to, l.topic, configs)
}

func (l produceLoad) readBack() fetchLoad {
	return fetchLoad{topic: l.topic, connections: l.connections, partitionsPerRequest: l.partitionsPerRequest}
}

func (l produceLoad) run(ctx context.Context, to target, t *tally) error {
	plain := buildBatch(l.batchBytes, l.recordBytes)
	batch, err := compress(plain, l.codec)
	if err != nil {
		return err
	}
	routes, err := to.routes(ctx, l.topic, l.connections)
	if err != nil {
		return err
	}
	return to.onEach(ctx, routes, func(ctx context.Context, c *conn, i int) error {
		requests := pipeline{frames: l.frames(batch, routes[i].partitions), inFlight: l.inFlight}
		return requests.run(ctx, c, t, func(answer []byte) error { return countProduced(answer, len(plain), t) })
	})
}

// frames are built once: the partitions repeat after as many.
func (l produceLoad) frames(batch []byte, partitions []int32) [][]byte {
	frames := make([][]byte, len(partitions))
	next := 0
	for i := range frames {
		topic := kmsg.ProduceRequestTopic{Topic: l.topic}
		for range min(l.partitionsPerRequest, len(partitions)) {
			topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: partitions[next%len(partitions)], Records: batch})
			next++
		}
		frames[i] = frame(&kmsg.ProduceRequest{Version: produceVersion, Acks: -1, TimeoutMillis: 30000, Topics: []kmsg.ProduceRequestTopic{topic}}, 0)
	}
	return frames
}

func countProduced(answer []byte, batchBytes int, t *tally) error {
	resp := kmsg.ProduceResponse{Version: produceVersion}
	if err := resp.ReadFrom(answer[flexibleResponseHeader:]); err != nil {
		return err
	}
	if resp.ThrottleMillis > 0 {
		t.check(kerr.ThrottlingQuotaExceeded.Code)
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			t.check(p.ErrorCode)
			t.bytes.Add(int64(batchBytes))
		}
	}
	return nil
}

// fetchLoad reads a topic from its start, again and again.
type fetchLoad struct {
	topic                             string
	connections, partitionsPerRequest int
	// bytesPerPartition is the most that a request asks of each; 0 means 1 MiB, as for a consumer.
	bytesPerPartition int
	// positions, if set, lets a load of one connection go on where its last run has ended.
	positions map[int32]int64
}

func (l fetchLoad) run(ctx context.Context, to target, t *tally) error {
	routes, err := to.routes(ctx, l.topic, l.connections)
	if err != nil {
		return err
	}
	return to.onEach(ctx, routes, func(_ context.Context, c *conn, i int) error { return l.read(c, routes[i].partitions, t) })
}

func (l fetchLoad) read(c *conn, partitions []int32, t *tally) error {
	offsets := l.positions
	if offsets == nil {
		offsets = map[int32]int64{}
	}
	for round := 0; ; round++ {
		req := kmsg.NewPtrFetchRequest()
		req.Version = 12
		req.ReplicaID = -1
		req.MaxWaitMillis = 500
		req.MinBytes = 1
		req.MaxBytes = 50 << 20
		topic := kmsg.FetchRequestTopic{Topic: l.topic}
		for j := range min(l.partitionsPerRequest, len(partitions)) {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition = partitions[(round*l.partitionsPerRequest+j)%len(partitions)]
			p.CurrentLeaderEpoch = -1
			p.FetchOffset = offsets[p.Partition]
			p.PartitionMaxBytes = int32(cmp.Or(l.bytesPerPartition, 1<<20))
			topic.Partitions = append(topic.Partitions, p)
		}
		req.Topics = append(req.Topics, topic)
		var resp kmsg.FetchResponse
		start := time.Now()
		if err := c.exchange(req, &resp); err != nil {
			return err
		}
		t.request(time.Since(start))
		t.check(resp.ErrorCode)
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				if p.ErrorCode == kerr.OffsetOutOfRange.Code {
					offsets[p.Partition] += 1000 // Retention has moved the start, and the error does not say where.
					continue
				}
				t.check(p.ErrorCode)
				if p.ErrorCode != 0 {
					continue
				}
				t.bytes.Add(int64(len(p.RecordBatches)))
				offsets[p.Partition] = max(offsets[p.Partition], nextOffset(p.RecordBatches)) // A response may be empty.
				if offsets[p.Partition] >= p.HighWatermark {
					offsets[p.Partition] = p.LogStartOffset
				}
			}
		}
	}
}

// nextOffset is the offset after the last whole batch, or 0 if there is none.
func nextOffset(batches []byte) int64 {
	var next int64
	for len(batches) >= batchHeaderBytes {
		n := int(binary.BigEndian.Uint32(batches[8:])) + 12
		if n > len(batches) {
			break
		}
		next = int64(binary.BigEndian.Uint64(batches)) + int64(binary.BigEndian.Uint32(batches[23:])) + 1
		batches = batches[n:]
	}
	return next
}
