package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	generator "chancery.example/chancery.git/services/admin/load"
)

const (
	queueRecordBytes = 1 << 10
	acceptType       = 1
	batchHeaderBytes = 61
)

// queueLoad consumes a topic of one broker through share groups. Consumers do not join a group: each takes a fixed part of the
// partitions, and starts over under a new group when it has drained them.
type queueLoad struct {
	topic                 string
	partitions, consumers int
	// Each partition is filled with this many batches beforehand, and a fetch takes batchesPerFetch from each.
	batches, batchRecords, batchesPerFetch int
	// bytesPerSecond instead produces during the run. Latency is then from when a record was due until its delivery.
	bytesPerSecond int
	// ackEach sends a ShareAcknowledge for each record and waits for it. Otherwise the next ShareFetch has a type for each record.
	ackEach bool

	topicID [16]byte
}

func queueWorks() []work {
	ten := queueLoad{topic: "bench-queue", partitions: 10, consumers: 10, batches: 2000, batchRecords: 20, batchesPerFetch: 25}
	live := queueLoad{topic: "bench-queue-live", partitions: 10, consumers: 10, batchRecords: 500, batchesPerFetch: 1, bytesPerSecond: 2 << 20}
	wide := queueLoad{topic: "bench-queue-wide", partitions: 100, consumers: 1, batches: 1000, batchRecords: 2, batchesPerFetch: 1}
	each := ten
	each.ackEach = true
	plain := fetchLoad{topic: wide.topic, connections: 1, partitionsPerRequest: wide.partitions, bytesPerPartition: len(wide.batch())}
	return []work{
		{name: "queue of 10 consumers, a request to acknowledge each record", prepare: each.prepare, run: each.run},
		{name: "queue of 10 consumers, each record acknowledged with the next fetch", prepare: ten.prepare, run: ten.run},
		{name: "queue of 10 consumers, produce to delivery at 2 MiB/s", prepare: live.prepare, run: live.run},
		{name: wideFetchWork, prepare: wide.prepare, run: plain.run},
		{name: wideShareWork, prepare: wide.prepare, run: wide.run},
	}
}

func (l *queueLoad) batch() []byte {
	return buildBatch(l.batchRecords*(queueRecordBytes+16), queueRecordBytes)
}

// prepare creates and fills the topic, and has the coordinators' topics created.
func (l *queueLoad) prepare(ctx context.Context, to target) error {
	adm := to.admin()
	if _, err := adm.CreateTopic(ctx, int32(l.partitions), 1, nil, l.topic); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return err
	}
	var ends kadm.ListedOffsets
	err := await(ctx, "the shards of share groups", func(ctx context.Context) (err error) {
		_, groupErr := l.newGroup(ctx, adm, []int32{0})
		_, loadErr := adm.ListGroups(ctx) // Later groups land on other shards, which may still be loading.
		ends, err = adm.ListEndOffsets(ctx, l.topic)
		return errors.Join(groupErr, loadErr, err, ends.Error())
	})
	if err != nil {
		return err
	}
	topics, err := adm.ListTopics(ctx, l.topic)
	if err != nil {
		return err
	}
	l.topicID = topics[l.topic].ID
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{Topic: l.topic, TopicID: l.topicID}}}
	for p := range int32(l.partitions) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: l.batch()})
	}
	for range l.batches - int(ends[l.topic][0].Offset)/l.batchRecords {
		resp, err := req.RequestWith(ctx, to.client)
		if err != nil {
			return err
		}
		for _, p := range resp.Topics[0].Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("fill partition %d: %w", p.Partition, err)
			}
		}
	}
	return nil
}

// newGroup creates a share group that starts at offset 0 of some partitions.
func (l *queueLoad) newGroup(ctx context.Context, adm *kadm.Client, partitions []int32) (string, error) {
	group := fmt.Sprint("bench-", rand.Uint64())
	offsets := kadm.Offsets{}
	for _, p := range partitions {
		offsets.AddOffset(l.topic, p, 0, -1)
	}
	results, err := adm.AlterShareGroupOffsets(ctx, group, offsets)
	return group, errors.Join(err, results.Error())
}

func (l *queueLoad) run(ctx context.Context, to target, t *tally) error {
	g, ctx := errgroup.WithContext(ctx)
	if l.bytesPerSecond > 0 {
		live := clientLoad{topic: l.topic, bytesPerSecond: l.bytesPerSecond, recordBytes: queueRecordBytes}.on(to)
		live.Client = append(live.Client, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		g.Go(func() error { return live.Produce(ctx, ignore) })
	}
	for i := range l.consumers {
		c := &queueConsumer{queueLoad: l, tally: t, bytesPerPartition: l.batchesPerFetch * len(l.batch())}
		for p := i; p < l.partitions; p += l.consumers {
			c.own = append(c.own, int32(p))
		}
		g.Go(func() error {
			for {
				if err := c.drain(ctx, to, to.bootstrap[i%len(to.bootstrap)]); err != nil {
					return ended(ctx, err)
				}
			}
		})
	}
	return g.Wait()
}

type queueConsumer struct {
	*queueLoad
	tally             *tally
	own               []int32
	bytesPerPartition int

	conn  *conn
	fetch *kmsg.ShareFetchRequest
}

// drain reads the consumer's partitions once.
func (c *queueConsumer) drain(ctx context.Context, to target, address string) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.conn, err = to.dial(ctx, address)
	if err != nil {
		return err
	}
	group, err := c.newGroup(ctx, to.admin(), c.own)
	if err != nil {
		return err
	}
	maxRecords := int32(len(c.own) * c.batchesPerFetch * c.batchRecords)
	c.fetch = &kmsg.ShareFetchRequest{
		Version: 2, GroupID: &group, MemberID: new("bench"), MaxWaitMillis: 500, MinBytes: 1, MaxBytes: int32(len(c.own) * c.bytesPerPartition),
		MaxRecords: maxRecords, BatchSize: maxRecords, Topics: []kmsg.ShareFetchRequestTopic{{TopicID: c.topicID}},
	}
	for _, p := range c.own {
		c.fetch.Topics[0].Partitions = append(c.fetch.Topics[0].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
	}
	left := int64(len(c.own) * c.batches * c.batchRecords)
	if c.bytesPerSecond > 0 {
		left = math.MaxInt64
	}
	for left > 0 && err == nil {
		var n int64
		n, err = c.shareFetch()
		left -= n
	}
	return err
}

// call sends a request and decodes its response, whose bytes are valid until the next call.
func (c *queueConsumer) call(req kmsg.Request, resp kmsg.Response) error {
	began := time.Now()
	err := c.conn.exchange(req, resp)
	c.tally.requests.Add(1)
	if c.bytesPerSecond == 0 {
		c.tally.step("", time.Since(began))
	}
	return err
}

func (c *queueConsumer) shareFetch() (records int64, err error) {
	var resp kmsg.ShareFetchResponse
	if err := c.call(c.fetch, &resp); err != nil {
		return 0, err
	}
	c.fetch.ShareSessionEpoch++
	next := &c.fetch.Topics[0]
	next.Partitions = next.Partitions[:0]
	if len(resp.Topics) == 0 {
		return 0, kerr.ErrorForCode(resp.ErrorCode)
	}
	for _, p := range resp.Topics[0].Partitions {
		c.tally.check(p.ErrorCode, p.AcknowledgeErrorCode)
		if c.bytesPerSecond > 0 {
			err = errors.Join(err, c.noteDelays(p.Records))
		}
		acks := kmsg.ShareFetchRequestTopicPartition{Partition: p.Partition}
		for _, a := range p.AcquiredRecords {
			n := a.LastOffset - a.FirstOffset + 1
			records += n
			if c.ackEach {
				err = errors.Join(err, c.acknowledgeEach(p.Partition, a.FirstOffset, a.LastOffset))
				continue
			}
			c.tally.bytes.Add(n * queueRecordBytes)
			acks.AcknowledgementBatches = append(acks.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
				FirstOffset: a.FirstOffset, LastOffset: a.LastOffset, AcknowledgeTypes: slices.Repeat([]int8{acceptType}, int(n)),
			})
		}
		if !c.ackEach {
			next.Partitions = append(next.Partitions, acks)
		}
	}
	return records, err
}

func (c *queueConsumer) acknowledgeEach(partition int32, first, last int64) error {
	batch := []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{AcknowledgeTypes: []int8{acceptType}}}
	req := &kmsg.ShareAcknowledgeRequest{Version: 2, GroupID: c.fetch.GroupID, MemberID: c.fetch.MemberID, Topics: []kmsg.ShareAcknowledgeRequestTopic{{
		TopicID: c.topicID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{Partition: partition, AcknowledgementBatches: batch}},
	}}}
	for offset := first; offset <= last; offset++ {
		batch[0].FirstOffset = offset
		batch[0].LastOffset = offset
		req.ShareSessionEpoch = c.fetch.ShareSessionEpoch
		c.fetch.ShareSessionEpoch++
		var resp kmsg.ShareAcknowledgeResponse
		if err := c.call(req, &resp); err != nil || resp.ErrorCode != 0 {
			return errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
		}
		c.tally.check(resp.Topics[0].Partitions[0].ErrorCode)
		c.tally.bytes.Add(queueRecordBytes)
	}
	return nil
}

// noteDelays reads the due time at the start of each value.
func (c *queueConsumer) noteDelays(batches []byte) error {
	fetched := &kmsg.FetchResponseTopicPartition{RecordBatches: batches}
	decoded, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, fetched, kgo.DefaultDecompressor(), nil)
	for _, r := range decoded.Records {
		c.tally.step("", generator.Age(r.Value))
	}
	return decoded.Err
}
