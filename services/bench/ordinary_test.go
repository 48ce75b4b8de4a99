//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

// ordinaryWorks belong to one cluster, and are prepared once. None depends on another.
func ordinaryWorks(logins target) []work {
	produce := bulkLoad()
	fetch := fetchLoad{topic: "bench-history", connections: 3, partitionsPerRequest: 4}
	commits := commitLoad{topic: "bench-committed-offsets", connections: 40, inFlight: 2, offsets: 30}
	transactions := transactionLoad{topic: "bench-transactions", partitions: 10}
	queue := queueLoad{topic: "bench-queue", partitions: 6, consumers: 6, batches: 400, batchRecords: 20, batchesPerFetch: 5}
	// Each turn reads on, since the cache has what the last one has read.
	remote := fetchLoad{topic: coldTopic, connections: 1, partitionsPerRequest: 1, positions: map[int32]int64{}}
	return []work{
		{name: "fetch", prepare: filling(fetch.topic, topicPartitions, 48<<20), run: fetch.run},
		{name: "remote reads", prepare: prepareHistory, run: remote.run},
		{name: "commits", run: commits.run, warmUp: 600 * time.Millisecond},
		{name: "transactions", run: transactions.run},
		{name: "share groups", prepare: queue.prepare, run: queue.run},
		{name: "logins", prepare: filling(describedTopic, 50, 1<<10), run: loginsAt(logins)},
		{name: "new topics", run: serially(createAndDelete)},
		{name: "DeleteRecords", prepare: filling(trimmedTopic, 1, 1<<10), run: serially(appendAndTrim)},
		{name: "moves", prepare: filling(movedTopic, 1, 4<<20), run: serially(moveFollower)},
		{name: "produce", prepare: produce.prepare, run: produce.run},
	}
}

const (
	describedTopic = "bench-described"
	trimmedTopic   = "bench-trimmed"
	movedTopic     = "bench-moved"
)

func filling(topic string, partitions int32, bytes int64) func(context.Context, target) error {
	return func(ctx context.Context, to target) error {
		if err := ensurePartitions(ctx, to, topic, partitions, nil); err != nil {
			return err
		}
		fill := clientLoad{topic: topic, recordBytes: 1 << 10}.on(to)
		fill.MaxBytes = bytes
		fill.Client = append(fill.Client, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchMaxBytes(64<<10))
		return fill.Produce(ctx, ignore)
	}
}

// serially repeats an operation, whose number goes on counting from turn to turn. The last one is finished, so that it does not reach
// into the next turn.
func serially(operation func(ctx context.Context, to target, number int) error) load {
	number := 0
	return func(ctx context.Context, to target, t *tally) error {
		for ctx.Err() == nil {
			number++
			began := time.Now()
			whole, cancel := context.WithTimeout(context.WithoutCancel(ctx), startTimeout)
			err := operation(whole, to, number)
			cancel()
			if err != nil {
				return err
			}
			t.request(time.Since(began))
		}
		return nil
	}
}

// createAndDelete leaves both clusters with the same topics, however fast they are.
func createAndDelete(ctx context.Context, to target, number int) error {
	topic := fmt.Sprint("bench-new-", number)
	if err := ensurePartitions(ctx, to, topic, 6, nil); err != nil {
		return err
	}
	_, err := to.admin().DeleteTopic(ctx, topic)
	return err
}

func appendAndTrim(ctx context.Context, to target, _ int) error {
	record := &kgo.Record{Topic: trimmedTopic, Value: make([]byte, 100)}
	if err := to.client.ProduceSync(ctx, record).FirstErr(); err != nil {
		return err
	}
	var before kadm.Offsets
	before.AddOffset(trimmedTopic, 0, record.Offset, -1)
	deleted, err := to.admin().DeleteRecords(ctx, before)
	return errors.Join(err, deleted.Error())
}

// moveFollower moves a replica back and forth between the nodes 2 and 3.
func moveFollower(ctx context.Context, to target, number int) error {
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign(movedTopic, 0, []int32{1, 2 + int32(number%2)})
	begun, err := to.admin().AlterPartitionAssignments(ctx, move)
	if err := errors.Join(err, begun.Error()); err != nil {
		return err
	}
	for {
		moving, err := to.admin().ListPartitionReassignments(ctx, kadm.TopicsSet{movedTopic: {0: {}}})
		if err != nil || len(moving[movedTopic]) == 0 {
			return err
		}
		if err := pause(ctx, 5*time.Millisecond, nil); err != nil {
			return err
		}
	}
}

// loginsAt has clients connect again and again, while established ones keep the gateway busy.
func loginsAt(secure target) load {
	const arriving, established = 32, 50
	describe := frame(&kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: new(describedTopic)}}}, 0)
	keepBusy := func(_ context.Context, c *conn, _ int) (err error) {
		for err == nil {
			_, err = c.roundTrip(describe)
		}
		return err
	}
	return func(ctx context.Context, to target, t *tally) error {
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error {
			return to.onEach(ctx, slices.Repeat([]route{{address: to.bootstrap[0]}}, established), keepBusy)
		})
		for range arriving {
			g.Go(func() error { return serially(logInOnce)(ctx, secure, t) })
		}
		return g.Wait()
	}
}

// logInOnce leaves the connection to be closed with its context.
func logInOnce(ctx context.Context, to target, _ int) error {
	_, err := to.dial(ctx, to.bootstrap[0])
	return err
}
