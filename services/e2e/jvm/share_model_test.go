//go:build jvm

package jvm

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/fetchmodel"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestShareFetchLimitsAreKafkas holds Apache Kafka and Chancery to the same model.
func TestShareFetchLimitsAreKafkas(t *testing.T) {
	t.Run("Kafka", func(t *testing.T) {
		reference := newKafka(t, installTools(t), "offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
			"share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1")
		reference.start(t)
		newLimitedQueue(t, reference.bootstrap).checkFetches(shareRules{oneNode: true})
	})
	for name, nodes := range map[string]int{"one node": 1, "three nodes": 3} {
		t.Run(name, func(t *testing.T) {
			p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Storage: nodes, Gateways: 1, Controllers: 1, Coordinators: 1, Tiering: 1,
				Properties: map[string]string{
					"remote.log.storage.system.enable":    "true",
					"remote.log.manager.task.interval.ms": "100", "log.retention.check.interval.ms": "100", "log.initial.task.delay.ms": "0",
				}})
			q := newLimitedQueue(t, p.Bootstrap[0])
			q.checkFetches(shareRules{oneNode: nodes == 1, strict: true})
			q.checkTieredFetches(admin(t, p.Bootstrap...))
		})
	}
}

// shareRules chooses among the model's rules. Kafka has no fetch from several nodes, which may divide its limit unevenly.
type shareRules struct{ oneNode, strict bool }

// checkFetches writes and fetches in turns.
func (q *limitedQueue) checkFetches(rules shareRules) {
	t := q.t
	random := rand.New(rand.NewPCG(1, 0))
	waits := 0
	for n := range 200 {
		partitions := 1 + random.IntN(len(q.next))
		for range random.IntN(5) {
			q.write(random.IntN(partitions), fetchmodel.Size(random, 14))
		}
		if n%20 < 2 { // These begin new segments.
			q.write(0, 600_000)
		}
		f := fetchmodel.ShareFetch{MaxRecords: 1 + random.IntN(10), Strict: rules.strict}
		f.Partitions = q.available(partitions)
		f.MinBytes = fetchmodel.Size(random, 16)
		f.MaxBytes = partitions + fetchmodel.Size(random, 17)
		got := q.fetch(f)
		err := f.CheckLimits(got.Batches)
		if rules.oneNode {
			err = errors.Join(err, f.CheckShares(got.Batches))
		}
		if got.Waits && !f.MayWait() || !got.Waits && f.MustWait() {
			err = errors.Join(err, errors.New("the wait is wrong"))
		}
		if err != nil {
			t.Fatalf("fetch %d, %+v, is answered with %+v: %v", n, f, got, err)
		}
		if f.MustWait() {
			waits++
		}
	}
	if waits == 0 {
		t.Error("no fetch had to wait")
	}
}

// checkTieredFetches works off a backlog that is in the remote tier for two partitions, and local for the third.
func (q *limitedQueue) checkTieredFetches(admin *kadm.Client) {
	t := q.t
	random := rand.New(rand.NewPCG(2, 0))
	for range 300 {
		q.write(random.IntN(len(q.next)), fetchmodel.Size(random, 14))
	}
	for _, partition := range []int{0, 0, 1, 1} {
		q.write(partition, 600_000)
	}
	// The sizes are read while all is local. A fetch can go on from a chunk of the tier into the next segment.
	first := q.next
	var sizes [3][]int
	for q.next != q.ends {
		for i, p := range q.available(len(q.next)) {
			sizes[i] = append(sizes[i], p.Batches...)
			q.next[i] += int64(len(p.Batches))
		}
	}
	q.next = first
	altered, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
		{Name: "remote.storage.enable", Value: new("true")}, {Name: "local.retention.bytes", Value: new("1")},
	}, "limits")
	testkit.Must(t, err)
	testkit.Must(t, altered[0].Err)
	wait.For(t, "the backlog to leave the disks", func() bool {
		local, _ := admin.ListLocalLogStartOffsets(t.Context(), "limits")
		return local["limits"][0].Offset >= q.ends[0]-1 && local["limits"][1].Offset >= q.ends[1]-1
	})
	for q.next[0] < q.ends[0]-1 || q.next[1] < q.ends[1]-1 {
		f := fetchmodel.ShareFetch{MaxRecords: 1 + random.IntN(10), Strict: true}
		for i := range sizes {
			f.Partitions = append(f.Partitions, fetchmodel.Partition{Batches: sizes[i][q.next[i]-first[i]:], InOlderSegment: i < 2})
		}
		f.MinBytes = fetchmodel.Size(random, 18)
		f.MaxBytes = len(sizes) + fetchmodel.Size(random, 17)
		got := q.fetch(f)
		if err := f.CheckLimits(got.Batches); err != nil || got.Waits {
			t.Fatalf("%+v is answered from the remote tier with %+v: %v", f, got, err)
		}
	}
}

// limitedQueue is the producer and the only share consumer of the topic "limits".
type limitedQueue struct {
	movedGroups
	client *kgo.Client
	// next has the first offset of each partition that is yet to be accepted.
	next, ends [3]int64
}

func newLimitedQueue(t *testing.T, bootstrap string) *limitedQueue {
	q := &limitedQueue{movedGroups: movedGroups{t: t}}
	makeTopic(t, bootstrap, "limits", int32(len(q.next)), 1, map[string]string{"segment.bytes": "1048576"})
	q.connect(bootstrap)
	q.client = testkit.NewClient(t, kgo.SeedBrokers(bootstrap), kgo.MaxVersions(kversion.V3_0_0()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	q.send(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "queue",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}})
	wait.For(t, "a share assignment", func() bool {
		q.send(&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"queue"}})
		resp := q.send(&kmsg.ShareGroupHeartbeatRequest{GroupID: "queue", MemberID: "worker", SubscribedTopicNames: []string{"limits"}})
		a := resp.(*kmsg.ShareGroupHeartbeatResponse).Assignment
		if a == nil || len(a.TopicPartitions) == 0 {
			return false
		}
		q.jobs = a.TopicPartitions[0].TopicID
		return true
	})
	for partition := range q.next {
		q.write(partition, 1)
	}
	wait.For(t, "each partition to have loaded its state", func() bool {
		q.fetch(fetchmodel.ShareFetch{MaxRecords: 10, Fetch: fetchmodel.Fetch{MinBytes: 1, MaxBytes: 1 << 20, Partitions: q.available(len(q.next))}})
		return q.next == q.ends
	})
	return q
}

func (q *limitedQueue) write(partition, size int) {
	record := &kgo.Record{Topic: "limits", Partition: int32(partition), Value: make([]byte, size)}
	testkit.Must(q.t, q.client.ProduceSync(q.t.Context(), record).FirstErr())
	q.ends[partition]++
}

// available returns what the first partitions have for the consumer.
func (q *limitedQueue) available(partitions int) []fetchmodel.Partition {
	all := make([]fetchmodel.Partition, partitions)
	for i := range all {
		all[i].MaxBytes = 2 << 20
	}
	for i, sizes := range fetchSizes(q.t, q.client, fetchmodel.Fetch{MaxBytes: 16 << 20, Partitions: all}, q.next[:partitions], 0) {
		all[i] = fetchmodel.Partition{Batches: sizes, InOlderSegment: q.next[i]+int64(len(sizes)) < q.ends[i]}
	}
	return all
}

// fetch opens a new session, fetches once, and accepts all records.
func (q *limitedQueue) fetch(f fetchmodel.ShareFetch) fetchmodel.Answer {
	longest := 20 * time.Second // A slow machine does not make a prompt answer look like a wait.
	if f.MayWait() {
		longest = 50 * time.Millisecond
	}
	topic := kmsg.ShareFetchRequestTopic{TopicID: q.jobs}
	for i := range f.Partitions {
		topic.Partitions = append(topic.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: int32(i)})
	}
	began := time.Now()
	resp := q.send(&kmsg.ShareFetchRequest{
		GroupID: new("queue"), MemberID: new("worker"), MaxWaitMillis: int32(longest.Milliseconds()), MinBytes: int32(f.MinBytes),
		MaxBytes: int32(f.MaxBytes), MaxRecords: int32(f.MaxRecords), BatchSize: int32(f.MaxRecords), Topics: []kmsg.ShareFetchRequestTopic{topic},
	}).(*kmsg.ShareFetchResponse)
	got := fetchmodel.Answer{Batches: make([]int, len(f.Partitions)), Waits: time.Since(began) >= longest*9/10}
	testkit.Must(q.t, kerr.ErrorForCode(resp.ErrorCode))
	for _, answered := range resp.Topics {
		for _, p := range answered.Partitions {
			for _, acquired := range p.AcquiredRecords {
				got.Batches[p.Partition] += int(acquired.LastOffset - acquired.FirstOffset + 1)
			}
		}
	}
	q.accept(got.Batches)
	return got
}

func (q *limitedQueue) accept(records []int) {
	topic := kmsg.ShareAcknowledgeRequestTopic{TopicID: q.jobs}
	for i, count := range records {
		if count == 0 {
			continue
		}
		batches := []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
			{FirstOffset: q.next[i], LastOffset: q.next[i] + int64(count) - 1, AcknowledgeTypes: []int8{int8(kgo.AckAccept)}},
		}
		topic.Partitions = append(topic.Partitions, kmsg.ShareAcknowledgeRequestTopicPartition{Partition: int32(i), AcknowledgementBatches: batches})
		q.next[i] += int64(count)
	}
	resp := q.send(&kmsg.ShareAcknowledgeRequest{
		GroupID: new("queue"), MemberID: new("worker"), ShareSessionEpoch: 1, Topics: []kmsg.ShareAcknowledgeRequestTopic{topic},
	}).(*kmsg.ShareAcknowledgeResponse)
	testkit.Must(q.t, kerr.ErrorForCode(resp.ErrorCode))
	for _, answered := range resp.Topics {
		for _, p := range answered.Partitions {
			testkit.Must(q.t, kerr.ErrorForCode(p.ErrorCode))
		}
	}
}
