//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// flowLoad is a load whose records pass between one pair of processes.
type flowLoad struct {
	name    string
	prepare func(context.Context, target) error
	run     load
	// process is the one of the pair that is called. answers means that the records are in its answers.
	process string
	answers bool
}

// The gateway is in the zone of the first node and of the first tiering instance.
const firstNode, firstInstance, secondInstance = "storage-1", "tiering-1", "tiering-2"

// flowProducers have five requests in flight, like Java's.
func flowProducers(topic string, connections, batches, batchBytes int) produceLoad {
	return produceLoad{topic: topic, connections: connections, inFlight: 5, partitionsPerRequest: batches, batchBytes: batchBytes, recordBytes: 1 << 10}
}

func flowLoads() []flowLoad {
	tiny := flowProducers("flows-tiny", 96, 1, 3<<10)
	usual := flowProducers("flows-usual", 8, 3, 16<<10)
	keyed := flowProducers("flows-keyed", 1, 24, 16<<10)
	replicated := flowProducers("flows-replicated", 8, 3, 64<<10)
	relayed := flowProducers("flows-relayed", 8, 3, 64<<10)
	relaying := placing(relayed.topic, 24, map[string]*string{"relay.enable": new("true")}, 1, 2)
	history := fetchLoad{topic: "flows-history", connections: 8, partitionsPerRequest: 1, bytesPerPartition: 256 << 10}
	return []flowLoad{
		{"appends of 3 KiB", placing(tiny.topic, 96, boundedTopic(), 1), tiny.run, firstNode, false},
		{"appends of three batches of 16 KiB", placing(usual.topic, 24, boundedTopic(), 1), usual.run, firstNode, false},
		{"appends of one producer to 24 partitions", placing(keyed.topic, 24, boundedTopic(), 1), keyed.run, firstNode, false},
		{"reads at the logs' ends", placing(endsTopic, endsPartitions, boundedTopic(), 1), readAtEnds, firstNode, true},
		{"a follower's fetches", placing(replicated.topic, 24, boundedTopic(), 1, 2), replicated.run, firstNode, true},
		{"remote reads", tiering(history.topic, 8), history.run, firstInstance, true},
		{"the relay, from a gateway", relaying, relayed.run, firstInstance, false},
		{"the relay, to a follower", relaying, relayed.run, secondInstance, true},
	}
}

const smallStep = "the small producer"

func besideBulkLoads() []flowLoad {
	beside := func(name string, small int, bulk produceLoad) flowLoad {
		const topic = "flows-small"
		prepare := func(ctx context.Context, to target) error {
			return errors.Join(placing(topic, 1, nil, 1)(ctx, to), placing(bulk.topic, 24, boundedTopic(), 1)(ctx, to))
		}
		producer := clientLoad{topic: topic, bytesPerSecond: 100 * small, recordBytes: small}
		run := func(ctx context.Context, to target, t *tally) error {
			g, ctx := errgroup.WithContext(ctx)
			g.Go(func() error { return bulk.run(ctx, to, t) })
			g.Go(func() error {
				return producer.on(to).Produce(ctx, func(_ int, latency time.Duration) { t.step(smallStep, latency) })
			})
			return g.Wait()
		}
		return flowLoad{name, prepare, run, firstNode, false}
	}
	return []flowLoad{
		beside("100 bytes beside requests of 48 KiB", 100, flowProducers("flows-usual", 8, 3, 16<<10)),
		beside("100 bytes beside requests of 192 KiB", 100, flowProducers("flows-large", 8, 3, 64<<10)),
	}
}

// placing creates a topic whose partitions all have the same replicas, unless it exists.
func placing(topic string, partitions int32, configs map[string]*string, replicas ...int32) func(context.Context, target) error {
	created := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1}
	for p := range partitions {
		created.ReplicaAssignment = append(created.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: replicas})
	}
	for name, value := range configs {
		created.Configs = append(created.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: value})
	}
	return func(ctx context.Context, to target) error {
		resp, err := (&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{created}, TimeoutMillis: 30_000}).RequestWith(ctx, to.client)
		if err != nil || resp.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
}

// tiering fills a topic, and waits until only the store has its records.
func tiering(topic string, partitions int32) func(context.Context, target) error {
	configs := map[string]*string{"remote.storage.enable": new("true"), "local.retention.ms": new("1"), "file.delete.delay.ms": new("0")}
	return func(ctx context.Context, to target) error {
		if err := placing(topic, partitions, configs, 1)(ctx, to); err != nil {
			return err
		}
		if err := filling(topic, partitions, int64(partitions)*8<<20)(ctx, to); err != nil {
			return err
		}
		return await(ctx, "the records to leave the disk", func(ctx context.Context) error {
			starts, startErr := to.admin().ListLocalLogStartOffsets(ctx, topic)
			ends, endErr := to.admin().ListEndOffsets(ctx, topic)
			for p, end := range ends[topic] {
				if start := starts[topic][p]; start.Offset < end.Offset {
					return fmt.Errorf("partition %d is local from %d to %d", p, start.Offset, end.Offset)
				}
			}
			return errors.Join(startErr, endErr, starts.Error(), ends.Error())
		})
	}
}

const endsTopic, endsPartitions = "flows-ends", 16

// readAtEnds has a consumer for each partition, whose producer stays just ahead of it. With a fixed rate, slow consumers would fall
// behind, and then read old records.
func readAtEnds(ctx context.Context, to target, t *tally) error {
	const batchBytes, ahead = 128 << 10, 4
	batch := buildBatch(batchBytes, 1<<10)
	ends, err := to.admin().ListEndOffsets(ctx, endsTopic)
	if err != nil {
		return err
	}
	routes := slices.Repeat([]route{{address: to.bootstrap[0]}}, endsPartitions)
	unread := make([]chan struct{}, endsPartitions)
	for p := range unread {
		unread[p] = make(chan struct{}, ahead)
	}
	produce := func(ctx context.Context, c *conn, p int) error {
		request := produceLoad{topic: endsTopic, partitionsPerRequest: 1}.frames(batch, []int32{int32(p)})[0]
		for {
			select {
			case unread[p] <- struct{}{}:
			case <-ctx.Done():
				return nil
			}
			answer, err := c.roundTrip(request)
			if err == nil {
				err = countProduced(answer, 0, t)
			}
			if err != nil {
				return err
			}
		}
	}
	consume := func(_ context.Context, c *conn, p int) error {
		for offset := ends[endsTopic][int32(p)].Offset; ; {
			records, err := fetchOne(c, endsTopic, int32(p), offset, t)
			if err != nil {
				return err
			}
			offset = max(offset, nextOffset(records))
			for range len(records) / len(batch) {
				<-unread[p]
			}
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return to.onEach(ctx, routes, produce) })
	g.Go(func() error { return to.onEach(ctx, routes, consume) })
	return g.Wait()
}

func fetchOne(c *conn, topic string, partition int32, offset int64, t *tally) (records []byte, _ error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = partition
	p.FetchOffset = offset
	p.PartitionMaxBytes = 1 << 20
	req := kmsg.NewPtrFetchRequest()
	req.Version = 12
	req.MaxWaitMillis = 500
	req.MinBytes = 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	var resp kmsg.FetchResponse
	if err := errors.Join(c.exchange(req, &resp), kerr.ErrorForCode(resp.ErrorCode)); err != nil {
		return nil, err
	}
	got := resp.Topics[0].Partitions[0]
	t.check(got.ErrorCode)
	return got.RecordBatches, nil
}
