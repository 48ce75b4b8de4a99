package tenantlimits

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	limitBytes = 4 << 20
	// slackBytes is more than the largest batch of these tests.
	slackBytes = 600 << 10
)

// startOnDisk makes harmful configs the cluster's defaults, which no rule keeps from a tenant.
func startOnDisk(t *testing.T, defaults map[string]string) *limitedTenant {
	return start(t, defaults, "max.local.bytes=4MiB")
}

// fill produces until that is refused.
func (c *limitedTenant) fill(next func(i int) kmsg.Request) {
	c.t.Helper()
	var err error
	for i := 0; err == nil && c.onDisk() < 2*limitBytes; i++ {
		err = c.ask(next(i))
	}
	if !errors.Is(err, kerr.PolicyViolation) || !strings.Contains(err.Error(), "max.local.bytes") {
		c.t.Errorf("got %v, want POLICY_VIOLATION that names max.local.bytes", err)
	}
	c.wantWithinLimit()
}

func (c *limitedTenant) wantWithinLimit() {
	c.t.Helper()
	if got := c.onDisk(); got > limitBytes+slackBytes {
		c.t.Errorf("got %d bytes on disk, want about %d at most", got, limitBytes)
	}
}

// awaitMeasured waits until the tenant is charged what is on disk, which still changes after the last write has been answered.
func (c *limitedTenant) awaitMeasured() {
	c.t.Helper()
	wait.Until(c.t, "the disk to be measured", func() error {
		if got, want := c.usage("max.local.bytes").Used, c.onDisk(); got != want {
			return fmt.Errorf("got a use of %d bytes, want %d", got, want)
		}
		return nil
	})
}

func (c *limitedTenant) awaitRoom(topic string) {
	c.t.Helper()
	wait.Until(c.t, "room for a record", func() error { return c.ask(produce(topic, 1, nil)) })
}

func TestPreallocationAndTinySegments(t *testing.T) {
	c := startOnDisk(t, map[string]string{"log.preallocate": "true", "log.segment.bytes": "16777216", "log.roll.ms": "1"})
	c.CreateTopic("tiny", 1, 1)
	c.wantWithinLimit()
	c.fill(func(i int) kmsg.Request {
		return produce("tiny", 1, func(b *kmsg.RecordBatch) {
			b.FirstTimestamp += int64(2 * i)
			b.MaxTimestamp = b.FirstTimestamp
		})
	})
	c.Stop()
	c.Start()
	c.awaitMeasured()
}

func TestFullTenantFreesSpace(t *testing.T) {
	c := startOnDisk(t, map[string]string{"log.segment.delete.delay.ms": "604800000"})
	c.CreateTopic("probe", 1, 1)
	large := func(int) kmsg.Request { return produce("orders", 500_000, nil) }
	c.CreateTopic("orders", 1, 1)
	for _, free := range []func(){
		func() { c.DeleteRecords("orders", 5) },
		func() { c.DeleteRecords("orders", -1) },
		func() { c.Must(c.ask(configure(kmsg.ConfigResourceTypeTopic, "orders", "retention.bytes", "1"))) },
	} {
		c.fill(large)
		c.Must(c.ask(commit("group")))
		free()
		c.awaitRoom("probe")
	}
	c.fill(large)
	c.Must(c.ask(&kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("orders")}}}))
	c.awaitRoom("probe")
}

func TestRetryOfAStoredBatchIsAnsweredAtTheLimit(t *testing.T) {
	c := startOnDisk(t, nil)
	c.CreateTopic("orders", 1, 1)
	numbered := func(sequence int32) kmsg.Request {
		return produce("orders", 1, func(b *kmsg.RecordBatch) {
			b.ProducerID = 7
			b.ProducerEpoch = 0
			b.FirstSequence = sequence
		})
	}
	c.Must(c.ask(numbered(0)))
	// A first refusal is not enough: writes count for more until they are measured, and then there may be room again.
	wait.Until(t, "the disk to be full", func() error {
		if err := c.ask(produce("orders", 500_000, nil)); c.onDisk() < limitBytes {
			return fmt.Errorf("got %d bytes on disk, and %w", c.onDisk(), err)
		}
		return nil
	})
	c.awaitMeasured()
	c.Must(c.ask(numbered(0)))
	if err := c.ask(numbered(1)); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("got %v for a new batch, want POLICY_VIOLATION", err)
	}
}

func TestFilesThatWaitForDeletionCount(t *testing.T) {
	c := start(t, map[string]string{"log.segment.delete.delay.ms": "604800000"}, "")
	c.CreateTopic("orders", 1, 1)
	c.Must(c.ask(produce("orders", 500_000, nil)))
	_, err := c.AdminClient.DeleteTopic(t.Context(), "orders")
	c.Must(err)
	c.CreateTopic("later", 1, 1) // The node has applied the deletion by now.
	c.awaitMeasured()
	if c.onDisk() < 500_000 {
		t.Errorf("got %d bytes on disk, want the deleted topic's", c.onDisk())
	}
	c.run("tenants delete acme --delete-topics")
	wait.For(t, "the files of a deleted tenant to go", func() bool { return c.onDisk() == 0 })
}

func TestRecompressedBatchMustFit(t *testing.T) {
	c := startOnDisk(t, map[string]string{"compression.type": "uncompressed", "message.max.bytes": "100000000"})
	c.CreateTopic("plain", 1, 1)
	encoder, err := zstd.NewWriter(nil)
	c.Must(err)
	compressed := func(bytes int) kmsg.Request {
		return produce("plain", bytes, func(b *kmsg.RecordBatch) {
			b.Attributes = 4
			b.Records = encoder.EncodeAll(b.Records, nil)
		})
	}
	c.Must(c.ask(compressed(1 << 20)))
	c.fill(func(int) kmsg.Request { return compressed(8 << 20) })
	c.awaitUsed("max.local.bytes", 1<<20, 1<<20+slackBytes)
}

func TestDeadLettersWaitForRoom(t *testing.T) {
	c := startOnDisk(t, map[string]string{"group.share.min.heartbeat.interval.ms": "200", "group.share.heartbeat.interval.ms": "200"})
	c.CreateTopic("orders", 1, 1)
	c.CreateTopic("dlq.orders", 1, 1, "errors.deadletterqueue.group.enable=true")
	c.Must(c.ask(produce("orders", 500_000, nil)))
	for key, value := range map[string]string{
		"share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": "dlq.orders", "errors.deadletterqueue.copy.record.enable": "true",
	} {
		c.Must(c.ask(configure(kmsg.ConfigResourceTypeGroupConfig, "queue", key, value)))
	}
	// The consumer rejects its own dead letters too, so one record is copied without end.
	consumer := c.NewClient(kgo.ShareGroup("queue"), kgo.ConsumeTopics("orders", "dlq.orders"), kgo.FetchMaxWait(50*time.Millisecond))
	rejectUntil := func(what string, met func() bool) {
		wait.For(t, what, func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { consumer.MarkAcks(kgo.AckReject, r) })
			return met()
		})
	}
	rejectUntil("a refused dead letter", func() bool {
		return c.onDisk() > 2*limitBytes || !strings.Contains(c.metrics(), `chancery_tenant_refusals_total{limit="max.local.bytes",tenant="acme"} 0`)
	})
	c.wantWithinLimit()
	c.run("tenants alter acme max.local.bytes=8MiB")
	rejectUntil("the dead letter that waited", func() bool { return c.onDisk() > limitBytes+slackBytes })
}

func TestInternalTopicsCountButNeverFill(t *testing.T) {
	c := startOnDisk(t, nil)
	c.CreateTopic("orders", 1, 1)
	var err error
	for i := 0; err == nil && i < 200; i++ {
		err = c.ask(initProducer(fmt.Sprint(i, strings.Repeat("x", 30_000))))
	}
	if !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("got %v, want POLICY_VIOLATION", err)
	}
	c.awaitUsed("max.local.bytes", limitBytes/2-50_000, limitBytes/2+50_000)
	c.Must(c.ask(produce("orders", 1, nil)))
}

func TestFullTenantWritesNoMarkers(t *testing.T) {
	c := startOnDisk(t, nil)
	c.CreateTopic("orders", 1, 1)
	producer := c.NewClient(kgo.TransactionalID("checkout"))
	id, epoch, err := producer.ProducerID(t.Context())
	c.Must(err)
	c.fill(func(int) kmsg.Request { return produce("orders", 500_000, nil) })
	add := &kmsg.AddPartitionsToTxnRequest{
		TransactionalID: "checkout", ProducerID: id, ProducerEpoch: epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "orders", Partitions: []int32{0}}},
	}
	if err := c.ask(add); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("got %v, want POLICY_VIOLATION", err)
	}
}
