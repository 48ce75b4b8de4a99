//go:build links && linux

package reachability_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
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
	liveTopic, ledgerTopic, coldTopic = "live", "ledger", "cold"
	partitions                        = 3
	// warmUpTime lets the internal topics settle, and each process send a heartbeat after the last has started.
	warmUpTime = 3 * time.Second
	// workInterval is the pause of each client between two operations.
	workInterval = 250 * time.Millisecond
)

// clients are franz-go clients with default timeouts, each of which does one kind of work, so that none can hide another's outage.
type clients struct {
	t         *testing.T
	bootstrap []string
	login     []kgo.Opt
	ctx       context.Context
	stop      context.CancelFunc
	running   sync.WaitGroup

	mu sync.Mutex
	// last is each client's last success, and longest the longest time between two.
	last    map[string]time.Time
	longest map[string]time.Duration
	lastErr map[string]error
	// failures are the errors that an application would have seen.
	failures []error
	// acked has the acknowledged values of liveTopic.
	acked []string
}

func startClients(t *testing.T, bootstrap []string, tiered bool, login ...kgo.Opt) *clients {
	c := &clients{t: t, bootstrap: bootstrap, login: login, last: map[string]time.Time{}, longest: map[string]time.Duration{}, lastErr: map[string]error{}}
	c.ctx, c.stop = context.WithCancel(t.Context())
	t.Cleanup(c.running.Wait)
	admin := kadm.NewClient(c.dial("setup"))
	created, err := admin.CreateTopics(c.ctx, partitions, 3, nil, liveTopic, ledgerTopic)
	if errors.Join(err, created.Error()) != nil {
		t.Fatal(errors.Join(err, created.Error()))
	}
	if tiered {
		c.fillColdTopic(admin)
	}
	for i := range 2 * partitions {
		c.produce(fmt.Sprint("producer-", i), int32(i%partitions))
		c.commit(fmt.Sprint("committer-", i), created[liveTopic].ID)
	}
	for i := range int32(partitions) {
		c.consume(fmt.Sprint("consumer-", i), liveTopic, i)
		c.transact(fmt.Sprint("transactor-", i), i)
		if tiered {
			c.consume(fmt.Sprint("cold-reader-", i), coldTopic, i)
		}
	}
	c.awaitServed(time.Now().Add(warmUpTime))
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.longest)
	return c
}

func (c *clients) dial(id string, options ...kgo.Opt) *kgo.Client {
	// By default franz-go pauses up to 5 s between two attempts, and as long between two requests for metadata. Those pauses would add to
	// an outage by chance. Java's client and librdkafka pause for at most a second.
	options = append(options, kgo.RetryBackoffFn(func(int) time.Duration { return time.Second }), kgo.MetadataMinAge(time.Second))
	options = append(options, c.login...)
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.bootstrap...), kgo.ClientID(id), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(client.Close)
	return client
}

// fillColdTopic writes until the start of each partition is only in the remote tier.
func (c *clients) fillColdTopic(admin *kadm.Client) {
	configs := map[string]*string{"remote.storage.enable": new("true"), "segment.bytes": new("1048576"), "local.retention.ms": new("1")}
	if _, err := admin.CreateTopic(c.ctx, partitions, 3, configs, coldTopic); err != nil {
		c.t.Fatal(err)
	}
	client := c.dial("filler")
	value := make([]byte, 30_000)
	_, _ = rand.Read(value) // It never fails.
	for i := range int32(40 * partitions) {
		if err := client.ProduceSync(c.ctx, &kgo.Record{Topic: coldTopic, Partition: i % partitions, Value: value}).FirstErr(); err != nil {
			c.t.Fatal(err)
		}
	}
	wait.Until(c.t, "the first segments to be only remote", func() error {
		starts, err := admin.ListLocalLogStartOffsets(c.ctx, coldTopic)
		starts.Each(func(o kadm.ListedOffset) {
			if o.Offset <= 0 {
				err = fmt.Errorf("partition %d starts locally at %d: %w", o.Partition, o.Offset, errors.Join(o.Err, err))
			}
		})
		return err
	})
}

// repeat does a client's work until the test ends, and notes each success.
func (c *clients) repeat(name string, work func() error) {
	c.mu.Lock()
	c.last[name] = time.Now()
	c.mu.Unlock()
	c.running.Go(func() {
		for ; c.ctx.Err() == nil; pace(c.ctx, workInterval) {
			err := work()
			c.mu.Lock()
			if err == nil {
				c.longest[name] = max(c.longest[name], time.Since(c.last[name]))
				c.last[name] = time.Now()
			}
			if err != nil && c.ctx.Err() == nil {
				c.failures = append(c.failures, fmt.Errorf("%s at %s: %w", name, time.Now().Format(time.TimeOnly), err))
			}
			c.lastErr[name] = err
			c.mu.Unlock()
		}
	})
}

func (c *clients) produce(name string, partition int32) {
	client := c.dial(name)
	sequence := 0
	c.repeat(name, func() error {
		sequence++
		value := name + " " + strconv.Itoa(sequence)
		err := client.ProduceSync(c.ctx, &kgo.Record{Topic: liveTopic, Partition: partition, Value: []byte(value)}).FirstErr()
		if err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.acked = append(c.acked, value)
		}
		return err
	})
}

// commit knows the topic's id, as a consumer does. kadm would look it up each time, and report a closed connection as an unknown topic.
func (c *clients) commit(group string, topicID kadm.TopicID) {
	client := c.dial(group)
	c.repeat(group, func() error {
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group = group
		req.Topics = []kmsg.OffsetCommitRequestTopic{
			{Topic: liveTopic, TopicID: topicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{kmsg.NewOffsetCommitRequestTopicPartition()}},
		}
		resp, err := req.RequestWith(c.ctx, client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}

// consume follows the live topic, or reads the start of the cold one again and again.
func (c *clients) consume(name, topic string, partition int32) {
	start := map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().At(0)}}
	options := []kgo.Opt{kgo.ConsumePartitions(start)}
	if topic == coldTopic {
		options = append(options, kgo.FetchMaxPartitionBytes(1))
	}
	client := c.dial(name, options...)
	c.repeat(name, func() error {
		fetches := client.PollFetches(c.ctx)
		if fetches.NumRecords() == 0 {
			return fmt.Errorf("no records: %w", fetches.Err())
		}
		if topic == coldTopic {
			client.SetOffsets(map[string]map[int32]kgo.EpochOffset{topic: {partition: {Epoch: -1}}})
		}
		return nil
	})
}

func (c *clients) transact(name string, partition int32) {
	client := c.dial(name, kgo.TransactionalID(name))
	c.repeat(name, func() error {
		if err := client.BeginTransaction(); err != nil {
			return errors.Join(err, client.EndTransaction(c.ctx, kgo.TryAbort))
		}
		err := client.ProduceSync(c.ctx, &kgo.Record{Topic: ledgerTopic, Partition: partition}).FirstErr()
		return errors.Join(err, client.EndTransaction(c.ctx, kgo.TransactionEndTry(err == nil)))
	})
}

// awaitServed waits until each client has had a success after some time.
func (c *clients) awaitServed(after time.Time) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.ctx, 90*time.Second)
	defer cancel()
	wait.Within(ctx, c.t, "all clients to be served", func() (bool, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		var stuck []error
		for name, at := range c.last {
			if !at.After(after) {
				stuck = append(stuck, fmt.Errorf("%s (%s)", name, fmt.Sprint(c.lastErr[name])))
			}
		}
		return len(stuck) == 0, errors.Join(stuck...)
	})
}

// longestOutage returns the client that has gone longest without a success, now or earlier.
func (c *clients) longestOutage() (client string, outage time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, at := range c.last {
		if d := max(c.longest[name], time.Since(at)); d > outage {
			client = name
			outage = d
		}
	}
	return client, outage.Round(100 * time.Millisecond)
}

// finish stops the work, and checks that each acknowledged record is in the log once.
func (c *clients) finish() {
	c.stop()
	c.running.Wait()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	reader := c.dial("checker", kgo.ConsumeTopics(liveTopic))
	ends, err := kadm.NewClient(reader).ListEndOffsets(ctx, liveTopic)
	err = errors.Join(err, ends.Error())
	if err != nil {
		c.t.Fatal(err)
	}
	left := int64(0)
	copies := map[string]int{}
	ends.Each(func(o kadm.ListedOffset) { left += o.Offset })
	for left > 0 && ctx.Err() == nil {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			copies[string(r.Value)]++
			left--
		})
	}
	for _, value := range c.acked {
		if copies[value] != 1 {
			c.t.Fatalf("the acknowledged record %q is in the log %d times, want once", value, copies[value])
		}
	}
}
