//go:build deploy && linux

package deploy

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/wait"
)

const numberedTopicName = "orders"

// numberedTopic has one partition, in which each record's value is its offset. A producer and a group use it until stop is called.
type numberedTopic struct {
	t          *testing.T
	admin      *kadm.Client
	id         kadm.TopicID
	sent, read atomic.Int64
	stop       func()
}

func startNumberedTopic(t *testing.T, options []kgo.Opt) *numberedTopic {
	// Without this, franz-go takes a gateway that is killed during a login for a wrong password.
	options = append(slices.Clip(options), kgo.AlwaysRetryEOF())
	producer := newClient(t, options, kgo.DefaultProduceTopic(numberedTopicName))
	n := &numberedTopic{t: t, admin: kadm.NewClient(producer)}
	created, err := n.admin.CreateTopic(t.Context(), 1, 1, nil, numberedTopicName)
	check(t, err)
	n.id = created.ID
	consumer := newClient(t, options, kgo.ConsumerGroup("readers"), kgo.ConsumeTopics(numberedTopicName))
	// The emulated node has little time to spare.
	stopProducing := every(time.Second, func(ctx context.Context) { n.produce(ctx, producer) })
	stopConsuming := every(time.Second, func(ctx context.Context) { n.consume(ctx, consumer) })
	t.Cleanup(stopProducing)
	t.Cleanup(stopConsuming)
	n.stop = func() {
		stopProducing()
		stopConsuming()
		consumer.Close()
		producer.Close()
		t.Logf("read %d records in order", n.read.Load())
	}
	n.awaitNewRecords()
	return n
}

func (n *numberedTopic) produce(ctx context.Context, producer *kgo.Client) {
	for range 20 {
		value := strconv.FormatInt(n.sent.Add(1)-1, 10)
		producer.Produce(ctx, kgo.StringRecord(value), func(_ *kgo.Record, err error) {
			if err != nil && ctx.Err() == nil {
				n.t.Errorf("record %s: %v", value, err)
			}
		})
	}
}

// consume allows errors and repeats, because each service has a single instance during some step, and the group may lose its session.
func (n *numberedTopic) consume(ctx context.Context, consumer *kgo.Client) {
	fetches := consumer.PollFetches(ctx)
	if err := fetches.Err(); err != nil && ctx.Err() == nil {
		n.t.Logf("the consumer goes on after: %v", err)
	}
	for r := range fetches.RecordsAll() {
		next := n.read.Load()
		if string(r.Value) != strconv.FormatInt(r.Offset, 10) || r.Offset > next {
			n.t.Errorf("got record %s at offset %d, want each at its own offset, and none beyond %d", r.Value, r.Offset, next)
		}
		n.read.Store(max(next, r.Offset+1))
	}
}

// during runs a step, and waits until all that was sent meanwhile has been read.
func (n *numberedTopic) during(what string, step func()) {
	n.t.Helper()
	sent := n.sent.Load()
	read := n.read.Load()
	step()
	n.t.Logf("during %s, %d records were sent and %d read", what, n.sent.Load()-sent, n.read.Load()-read)
	n.awaitNewRecords()
}

func (n *numberedTopic) awaitNewRecords() {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), guestPatience)
	defer cancel()
	sent := n.sent.Load()
	wait.Within(ctx, n.t, "the records", func() (bool, error) {
		if n.t.Failed() {
			n.t.FailNow()
		}
		err := expect(n.read.Load() > sent, "%d were read, want more than %d", n.read.Load(), sent)
		return err == nil, err
	})
}

// wantPorts compares the brokers' ports, in the order of their ids.
func (n *numberedTopic) wantPorts(want ...int32) {
	wait.Until(n.t, "the brokers' ports", func() error {
		brokers, err := n.admin.ListBrokers(n.t.Context())
		var got []int32
		for _, b := range brokers {
			got = append(got, b.Port)
		}
		return expect(slices.Equal(got, want), "got %v and %v, want %v", got, err, want)
	})
}

// moveToNode finds the topic by its id, because the operator sees it under another name than its tenant does.
func (n *numberedTopic) moveToNode(operator []kgo.Opt, node int32) {
	t := n.t
	admin := kadm.NewClient(newClient(t, operator, kgo.MetadataMinAge(time.Second)))
	defer admin.Close()
	describe := func() kadm.TopicDetail {
		topics, err := admin.ListTopics(t.Context())
		check(t, err)
		for _, topic := range topics {
			if topic.ID == n.id {
				return topic
			}
		}
		t.Fatalf("the operator sees %q, want the tenant's topic among them", topics.Names())
		return kadm.TopicDetail{}
	}
	want := []int32{node}
	moves, err := admin.AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{describe().Topic: {0: want}})
	check(t, err)
	check(t, moves.Error())
	wait.Until(t, "the move", func() error {
		got := describe().Partitions[0].Replicas
		return expect(slices.Equal(got, want), "the replicas are %v, want %v", got, want)
	})
}
