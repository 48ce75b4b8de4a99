package node_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/storaged/internal/sharewindow"
)

// deadLetterTopic creates dlq.a with configs, given as names and values in turn.
func (q *queue) deadLetterTopic(configs ...string) uuid.UUID {
	for c := range slices.Chunk(append(configs, "errors.deadletterqueue.group.enable", "true"), 2) {
		q.commit(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: "dlq.a", Name: c[0], Value: &c[1]})
	}
	return q.topic("dlq.a", 1, 1)
}

// deadLetters returns a line for each record of a topic.
func (q *queue) deadLetters(t *testing.T, topic uuid.UUID) string {
	read := fetch(t, q.node(1), fetchRequest(topic, 0))
	defer read.Records.Release()
	data, _ := read.Records.ReadAll()
	shown := func(field []byte) []byte {
		if field != nil && len(field) == 0 {
			return []byte("(empty)")
		}
		return field
	}
	var got strings.Builder
	for batches := recordbatch.Iterate(data); batches.Next(); {
		for records := recordbatch.NewCodecs().Records(batches.Bytes(), 1<<20); records.Next(); {
			fmt.Fprintf(&got, "\n%s=%.10s", shown(records.Record().Key), shown(records.Record().Value))
			for _, h := range records.Record().Headers() {
				fmt.Fprintf(&got, " %s:%s", strings.TrimPrefix(h.Key, "__dlq.errors."), h.Value)
			}
		}
	}
	return got.String()
}

// rejectAll sends records, and rejects them into dlq.a with their keys and values.
func (q *queue) rejectAll(values ...string) {
	q.groupConfig("errors.deadletterqueue.topic.name", "dlq.a")
	q.groupConfig("errors.deadletterqueue.copy.record.enable", "true")
	q.send(values...)
	q.run(q.t.Context(), q.request("x", 100))
	q.acks("x", 0, int64(len(values)-1), sharewindow.Reject, errcode.None)
}

func TestShareDeadLettersWaitForTheirTopic(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.groupConfig("errors.deadletterqueue.topic.name", "dlq.a")
		q.groupConfig("errors.deadletterqueue.copy.record.enable", "true")
		q.groupConfig("share.delivery.count.limit", "2")
		q.send("bad", strings.Repeat("huge", 200), "stuck")
		q.receives("x", `[{0 2 1}] ["bad" "hugehu" "stuck"]`)
		q.acks("x", 0, 1, sharewindow.Reject, errcode.None)
		q.acks("x", 2, 2, sharewindow.Release, errcode.None)
		q.receives("x", `[{2 2 2}] ["bad" "hugehu" "stuck"]`)
		pass(time.Minute)
		q.want("pending", q.metric("chancery_share_pending_dead_letters"), "3")
		q.moveLeader()
		q.receives("x", "")
		dlq := q.deadLetterTopic("max.message.bytes", "600")
		pass(time.Minute)
		q.want("dead letters", q.deadLetters(t, dlq), `
k=bad topic:a partition:0 offset:0 group:g delivery.count:1 message:Offset rejected by client.
= topic:a partition:0 offset:1 group:g delivery.count:1 message:Offset rejected by client. copy.error:The record exceeds max.message.bytes of the dead-letter topic.
k=stuck topic:a partition:0 offset:2 group:g delivery.count:2 message:Offset delivery count exceeded the threshold.`)
		q.want("in flight", q.metric("chancery_share_in_flight_records"), "0")
	})
}

func TestADeadLetterKeepsItsHeaders(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		dlq := q.deadLetterTopic()
		b := recordbatch.NewBuilder(nil, recordbatch.NewOptions())
		b.Append(time.Now().UnixMilli(), []byte("k"), []byte("v"),
			recordbatch.RecordHeader{Key: "trace", Value: []byte("1")}, recordbatch.RecordHeader{Key: "__value_schema_id", Value: []byte("guid")},
			recordbatch.RecordHeader{Key: "__dlq.errors.offset", Value: []byte("7")}, recordbatch.RecordHeader{Key: "__dlq.errors.copy.error", Value: []byte("old")})
		data, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		q.append(appendRequest(q.id, storage.AcksAll, buffersOf(data)))
		q.rejectAll("next")
		pass(time.Second)
		q.want("dead letters", q.deadLetters(t, dlq), `
k=v trace:1 __value_schema_id:guid topic:a partition:0 offset:0 group:g delivery.count:1 message:Offset rejected by client.`)
	})
}

// Random bytes grow when the topic compresses them, so that only its leader can tell that the letter is too large.
func TestShareDeadLetterThatGrowsPastTheLimit(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		noise := make([]byte, 199_730)
		_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
		dlq := q.deadLetterTopic("max.message.bytes", "200000", "compression.type", "snappy")
		q.rejectAll("", string(noise), "after")
		pass(time.Second)
		q.want("dead letters", q.deadLetters(t, dlq), `
k=(empty) topic:a partition:0 offset:0 group:g delivery.count:1 message:Offset rejected by client.
= topic:a partition:0 offset:1 group:g delivery.count:1 message:Offset rejected by client. copy.error:The record exceeds max.message.bytes of the dead-letter topic.
k=after topic:a partition:0 offset:2 group:g delivery.count:1 message:Offset rejected by client.`)
	})
}

func TestShareDeadLetterWithoutRoomForTheReason(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		dlq := q.deadLetterTopic("max.message.bytes", "300")
		q.rejectAll(strings.Repeat("huge", 200), "after")
		pass(time.Second)
		q.want("dead letters", q.deadLetters(t, dlq), `
= topic:a partition:0 offset:0 group:g delivery.count:1 message:Offset rejected by client.
k=after topic:a partition:0 offset:1 group:g delivery.count:1 message:Offset rejected by client.`)
	})
}

func TestShareDeadLettersThatNeverFitAreDroppedAndCounted(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.deadLetterTopic("max.message.bytes", "100")
		q.rejectAll("a", "b", "c")
		pass(4 * time.Minute)
		q.want("pending while an operator may still raise the limit", q.metric("chancery_share_pending_dead_letters"), "3")
		pass(2 * time.Minute)
		q.want("pending", q.metric("chancery_share_pending_dead_letters"), "0")
		q.want("dropped", q.metric("chancery_share_dropped_dead_letters_total"), "3")
	})
}

func TestShareDeadLetterWhoseRecordStaysUnreadable(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		q.tierFirstRecord(t)
		q.groupConfig("errors.deadletterqueue.topic.name", "dlq.a")
		q.groupConfig("errors.deadletterqueue.copy.record.enable", "true")
		dlq := q.deadLetterTopic()
		q.receives("x", `[{0 0 1}] ["remote"]`)
		q.receives("x", `[{1 1 1}] ["b"]`)
		q.locked(func() { q.remoteErr = errcode.KafkaStorageError.Err() })
		q.acks("x", 0, 1, sharewindow.Reject, errcode.None)
		pass(4 * time.Minute)
		q.want("while the store may come back", q.deadLetters(t, dlq), "")
		pass(2 * time.Minute)
		q.want("dead letters", q.deadLetters(t, dlq), `
= topic:tiered partition:0 offset:0 group:g delivery.count:1 message:Offset rejected by client. copy.error:The record cannot be read from the log.
k=b topic:tiered partition:0 offset:1 group:g delivery.count:1 message:Offset rejected by client.`)
	})
}
