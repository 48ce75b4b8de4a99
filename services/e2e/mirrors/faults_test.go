package mirrors

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestFaultsWhileCopying kills and pauses leaders, instances and controllers, CHANCERY_E2E_ROUNDS times each. Then it fails over
// without a leader, and lets a local producer write under a mirrored producer's id.
func TestFaultsWhileCopying(t *testing.T) {
	slots.Parallel(t)
	const topic = "struck"
	source := startOne(t, nil)
	c := startProcesses(t, testkit.PlaygroundOptions{Gateways: 1, Coordinators: 1, Mirroring: 2, Properties: map[string]string{
		"broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "500", "replica.lag.time.max.ms": "3000",
	}})
	source.CreateTopic(topic, 3, -1)
	c.Runf("links create old --source %s --topics %s -r 3 -c min.insync.replicas=2", source.address, topic)
	writer := source.NewClient(kgo.TransactionalID("writer"), kgo.TransactionTimeout(10*time.Minute))
	stop := keepTransacting(t, writer, topic)
	rounds, _ := strconv.Atoi(os.Getenv("CHANCERY_E2E_ROUNDS"))
	for round := range max(rounds, 1) {
		p := c.playground
		c.AwaitInSync(topic)
		leader := c.leaderOf(topic, int32(round%3))
		p.Kill(leader)
		p.Kill("mirroring-1")
		c.awaitProgress(source, topic)
		p.Restart(leader)
		p.Restart("mirroring-1")
		c.AwaitInSync(topic)
		leader = c.leaderOf(topic, int32((round+1)%3))
		controller := c.activeController()
		p.Pause(leader)
		p.Pause("mirroring-2")
		p.Kill(controller)
		c.awaitProgress(source, topic)
		p.Resume(leader)
		p.Resume("mirroring-2")
		p.Restart(controller)
	}
	stop()
	must(t, writer.BeginTransaction())
	writeWith(t, writer, topic, 0, "open")
	idempotent := source.NewClient()
	writeWith(t, idempotent, topic, 0, "theirs")
	c.awaitCopy(source, topic)
	c.AwaitInSync(topic)
	c.awaitIdenticalReplicas(topic, 3)
	c.Runf("mirrors verify %s", topic)

	leader := c.leaderOf(topic, 0)
	c.playground.Kill(leader)
	c.Runf("mirrors failover %s --execute", topic)
	c.awaitState(topic, mirror.FailedOver)
	c.playground.Restart(leader)
	id, epoch, err := idempotent.ProducerID(wait.Context(t))
	must(t, err)
	c.produceAs(id, epoch, topic, "ours")
	must(t, writer.EndTransaction(wait.Context(t), kgo.TryAbort))
	source.write(topic, 0, "ours")
	if got, want := c.committedUpTo(topic, "ours"), source.committedUpTo(topic, "ours"); !slices.Equal(got, want) {
		t.Errorf("the former mirror has %d committed records, which end with %q; want %d and %q", len(got), got[len(got)-2:], len(want), want[len(want)-2:])
	}
	c.awaitIdenticalReplicas(topic, 3)
}

// keepTransacting writes to three partitions, and aborts every third transaction, until the result is called.
func keepTransacting(t *testing.T, writer *kgo.Client, topic string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		ticks := time.NewTicker(20 * time.Millisecond)
		defer ticks.Stop()
		var err error
		for n := 0; err == nil && ctx.Err() == nil; n++ {
			<-ticks.C
			err = writer.BeginTransaction()
			for partition := range int32(3) {
				writer.Produce(t.Context(), &kgo.Record{Topic: topic, Partition: partition, Value: []byte(strconv.Itoa(n))}, nil)
			}
			err = errors.Join(err, writer.Flush(t.Context()), writer.EndTransaction(t.Context(), n%3 != 0))
		}
		done <- err
	}()
	return func() {
		cancel()
		must(t, <-done)
	}
}

// awaitProgress waits until every partition has what the source has now.
func (c *linkSide) awaitProgress(source *linkSide, topic string) {
	c.t.Helper()
	want, err := source.EndOffsets(topic)
	must(c.t, err)
	wait.Until(c.t, "the copy to go on", func() error {
		got, err := c.EndOffsets(topic)
		for i := range want {
			if err != nil || len(got) != len(want) || got[i] <= want[i] {
				return fmt.Errorf("it ends at %v (%w), want more than %v", got, err, want)
			}
		}
		return nil
	})
}

func (c *linkSide) leaderOf(topic string, partition int32) string {
	topics, err := c.AdminClient.ListTopics(wait.Context(c.t), topic)
	must(c.t, err)
	return fmt.Sprintf("storage-%d", topics[topic].Partitions[partition].Leader)
}

func (c *linkSide) activeController() string {
	const controllerIDs = 1000 // The playground adds it to a controller's number.
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	resp, err := req.RequestWith(wait.Context(c.t), c.Client)
	must(c.t, err)
	return fmt.Sprintf("controller-%d", resp.Topics[0].Partitions[0].LeaderID-controllerIDs)
}

// awaitIdenticalReplicas compares the segment files of the three storage nodes.
func (c *linkSide) awaitIdenticalReplicas(topic string, partitions int) {
	c.t.Helper()
	for partition := range partitions {
		wait.Until(c.t, fmt.Sprintf("identical replicas of partition %d", partition), func() (err error) {
			var logs [3][]byte
			for i := range logs {
				names, _ := filepath.Glob(filepath.Join(c.playground.Dir(), fmt.Sprintf("storage-%d/data/%s-%d/*.log", i+1, topic, partition)))
				for _, name := range names {
					data, readErr := os.ReadFile(name)
					logs[i] = append(logs[i], data...)
					err = errors.Join(err, readErr)
				}
			}
			if err != nil || len(logs[0]) == 0 || !bytes.Equal(logs[0], logs[1]) || !bytes.Equal(logs[0], logs[2]) {
				return fmt.Errorf("they have %d, %d and %d bytes (%w)", len(logs[0]), len(logs[1]), len(logs[2]), err)
			}
			return nil
		})
	}
}

// produceAs writes a new producer's first batch to partition 0, and retries as a client does.
func (c *linkSide) produceAs(id int64, epoch int16, topic, value string) {
	c.t.Helper()
	o := recordbatch.NewOptions()
	o.ProducerID = id
	o.ProducerEpoch = epoch
	o.BaseSequence = 0
	builder := recordbatch.NewBuilder(nil, o)
	builder.Append(time.Now().UnixMilli(), nil, []byte(value))
	batch, err := builder.Build()
	must(c.t, err)
	wait.Until(c.t, "the leader to take the batch", func() error {
		topics, err := c.AdminClient.ListTopics(wait.Context(c.t), topic)
		if err != nil {
			return err
		}
		req := kmsg.NewPtrProduceRequest()
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: topics[topic].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
		resp, err := req.RequestWith(wait.Context(c.t), c.Client.Broker(int(topics[topic].Partitions[0].Leader)))
		if err != nil {
			return err
		}
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		if err != nil && !kerr.IsRetriable(err) {
			c.t.Fatal(err)
		}
		return err
	})
}

// committedUpTo reads the committed values of partition 0, from its start through one of them.
func (c *linkSide) committedUpTo(topic, last string) (values []string) {
	c.t.Helper()
	reader := c.NewClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	defer reader.Close()
	for ctx := wait.Context(c.t); len(values) == 0 || values[len(values)-1] != last; {
		fetches := reader.PollFetches(ctx)
		must(c.t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

// TestTieredMirrorOutlastsItsSource reads a mirror back from the object store, after the source has deleted the records.
func TestTieredMirrorOutlastsItsSource(t *testing.T) {
	slots.Parallel(t)
	const topic = "archived"
	source := startOne(t, nil)
	c := startProcesses(t, testkit.PlaygroundOptions{Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Tiering: 1, Properties: map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": "200",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "1", "rlmm.config.remote.log.metadata.topic.min.isr": "1",
	}})
	source.CreateTopic(topic, 1, -1, "segment.bytes=1048576")
	deleteAll := func() int64 {
		ends, err := source.AdminClient.ListEndOffsets(wait.Context(t), topic)
		must(t, err)
		deleted, err := source.AdminClient.DeleteRecords(wait.Context(t), ends.Offsets())
		must(t, errors.Join(err, deleted.Error()))
		return ends[topic][0].Offset
	}
	source.write(topic, 0, "gone", "before", "the link")
	start := deleteAll()
	writer := source.NewClient(kgo.TransactionalID("writer"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	var want []string
	for n := range 40 {
		value := strconv.Itoa(n) + strings.Repeat("v", 50<<10)
		must(t, writer.BeginTransaction())
		writeWith(t, writer, topic, 0, value)
		must(t, writer.EndTransaction(wait.Context(t), n%4 != 0))
		if n%4 != 0 {
			want = append(want, value)
		}
	}
	source.write(topic, 0, "last")
	c.Runf("links create old --source %s --topics %s -r 2 -c remote.storage.enable=true -c retention.ms=-1 -c local.retention.ms=1", source.address, topic)
	c.awaitCopy(source, topic)
	end := deleteAll()
	source.write(topic, 0, "after")
	c.awaitCopy(source, topic)
	wait.Until(t, "the records to leave the storage nodes", func() error {
		local, err := c.LocalStartOffsets(topic)
		if err != nil || local[0] < end {
			return fmt.Errorf("the local log starts at %v (%w), want %d", local, err, end)
		}
		return nil
	})
	if starts, err := c.StartOffsets(topic); err != nil || starts[0] != start {
		t.Errorf("the mirror starts at %v (%v), want %d", starts, err, start)
	}
	want = append(want, "last", "after")
	if got := c.committedUpTo(topic, "after"); !slices.Equal(got, want) {
		t.Errorf("the mirror has %d committed records, want %d", len(got), len(want))
	}
	c.Runf("mirrors failover %s --execute", topic)
	c.awaitState(topic, mirror.FailedOver)
	c.write(topic, 0, "ours")
	if got := c.committedUpTo(topic, "ours"); !slices.Equal(got, append(want, "ours")) {
		t.Errorf("after the failover the topic has %d committed records, want %d", len(got), len(want)+1)
	}
}
