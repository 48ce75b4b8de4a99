package gateway_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// The producers of these tests have no sequence numbers, so only the gateway keeps their order.

func wantCodes(k *client, codes ...errcode.Code) {
	k.t.Helper()
	for _, want := range codes {
		wantCode(k.t, "produce", partOf(k.recv().(*kmsg.ProduceResponse)).ErrorCode, want)
	}
}

func wantEnd(t *testing.T, n *fake.Node, id uuid.UUID, want int64) {
	t.Helper()
	if got := n.End(id, 0); got != want {
		t.Errorf("partition 0 has %d records, want %d", got, want)
	}
}

// withPartition adds a small batch for another partition to a request.
func withPartition(t *testing.T, req *kmsg.ProduceRequest, partition int32) *kmsg.ProduceRequest {
	added := kmsg.ProduceRequestTopicPartition{Partition: partition, Records: batchOf(t, 1, 10, -1)}
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, added)
	return req
}

func TestNoBatchIsResentToOvertakeOneThatMayHaveBeenWritten(t *testing.T) {
	for name, answers := range map[string][]int{"in order": {0, 1}, "the later one first": {1, 0}} {
		t.Run(name, func(t *testing.T) {
			c := fake.NewCluster(1, 2)
			id := c.AddTopic("a", 1)
			h := holdAppends(c.Node(1))
			isFirst := true
			c.Node(1).Refuse = func(*storage.AppendRequest, *storage.PartitionAppend) storage.PartitionAppendResult {
				res := storage.PartitionAppendResult{Error: errcode.NotLeaderOrFollower, OutcomeUnknown: isFirst}
				isFirst = false
				return res
			}
			k := dial(t, serve(t, c, nil))
			both := apart(produce(9, "a", 0, batchOf(t, 1, 10, -1)), produce(9, "a", 0, batchOf(t, 1, 10, -1)))
			k.send(both...)
			h.await(t, 2)
			c.Lead("a", 0, 2)
			for _, i := range answers {
				h.finish(i)
			}
			wantCodes(k, errcode.NotLeaderOrFollower, errcode.NotLeaderOrFollower)
			wantEnd(t, c.Node(2), id, 0)
			k.send(both...)
			wantBaseOffsets(k, 0, 1)
		})
	}
}

// A request waits for a second node, so its client cannot know yet what the first has answered.
func TestNoBatchOvertakesOneWhoseAnswerHasNotLeft(t *testing.T) {
	for _, x := range []struct{ refusal, first, second errcode.Code }{
		{errcode.NotEnoughReplicas, errcode.NotEnoughReplicas, errcode.NotEnoughReplicas},
		{errcode.RequestTimedOut, errcode.RequestTimedOut, errcode.RequestTimedOut},
		{errcode.KafkaStorageError, errcode.KafkaStorageError, errcode.KafkaStorageError},
		{errcode.NotEnoughReplicasAfterAppend, errcode.NotEnoughReplicasAfterAppend, errcode.RequestTimedOut},
		{errcode.CorruptMessage, errcode.CorruptMessage, errcode.RequestTimedOut},
		// No client sends this batch again.
		{errcode.InvalidRecord, errcode.InvalidRecord, errcode.None},
		// The gateway itself sends this one again.
		{errcode.NotLeaderOrFollower, errcode.None, errcode.None},
	} {
		t.Run(x.refusal.Name(), func(t *testing.T) {
			c := fake.NewCluster(1, 2)
			id := c.AddTopic("a", 1, 2)
			refuse(c.Node(1), 1, x.refusal, false)
			h := holdAppends(c.Node(2))
			k := dial(t, serveAt(t, newClock().now, c, nil))
			for range 2 {
				k.send(withPartition(t, produce(9, "a", 0, batchOf(t, 1, 10, -1)), 1))
				h.await(t, 1)
			}
			h.finish(0)
			h.finish(1)
			written := int64(0)
			for _, want := range []errcode.Code{x.first, x.second} {
				parts := k.recv().(*kmsg.ProduceResponse).Topics[0].Partitions
				wantCode(t, "partition 0", parts[0].ErrorCode, want)
				wantCode(t, "partition 1", parts[1].ErrorCode, errcode.None)
				if want != errcode.None {
					continue
				}
				if parts[0].BaseOffset != written {
					t.Errorf("got the offset %d, want %d", parts[0].BaseOffset, written)
				}
				written++
			}
			wantEnd(t, c.Node(1), id, written)
			k.send(produce(9, "a", 0, batchOf(t, 1, 10, -1)))
			wantBaseOffsets(k, written)
		})
	}
}

func TestNoBatchOvertakesFromABacklog(t *testing.T) {
	for _, x := range []struct {
		refusal, want errcode.Code
		written       int64
	}{
		{errcode.RequestTimedOut, errcode.RequestTimedOut, 0},
		{errcode.NotLeaderOrFollower, errcode.None, 2},
	} {
		t.Run(x.refusal.Name(), func(t *testing.T) {
			c := fake.NewCluster(1, 2)
			id := addReplicatedTopic(c)
			node := c.Node(1)
			refuse(node, 1, x.refusal, false)
			// Only the appends that fill the window are held.
			held := make(chan func(), burstSentAtOnce)
			appends := 0
			node.Hold = func(finish func()) {
				appends++
				if appends > burstSentAtOnce {
					finish()
					return
				}
				held <- finish
			}
			g := serveAt(t, newClock().now, c, nil)
			k := dial(t, g)
			large := batchOf(t, 1, burstBatchBytes, -1)
			small := batchOf(t, 1, 10, -1)
			k.send(produce(9, "a", 0, large), produce(9, "a", 1, large), produce(9, "a", 1, large))
			k.send(withPartition(t, produce(9, "a", 0, small), 1))
			awaitMetric(t, g, "chancery_gateway_append_queued_bytes", float64(3*len(large)+2*len(small)))
			for range burstSentAtOnce {
				finish := <-held
				finish()
			}
			wantCodes(k, x.want, errcode.None, errcode.None)
			last := k.recv().(*kmsg.ProduceResponse).Topics[0].Partitions
			wantCode(t, "partition 0", last[0].ErrorCode, x.want)
			if last[0].BaseOffset != x.written-1 || last[1].BaseOffset != 2 {
				t.Errorf("the last request has the offsets %d and %d, want %d and 2", last[0].BaseOffset, last[1].BaseOffset, x.written-1)
			}
			wantEnd(t, node, id, x.written)
			awaitMetric(t, g, "chancery_gateway_append_queued_bytes", 0)
		})
	}
}

func TestNoBatchOvertakesOneForATopicThatCameTooLate(t *testing.T) {
	c := fake.NewCluster(1, 2)
	c.AddTopic("slow", 2)
	h := holdAppends(c.Node(2))
	at := newClock()
	g := serveAt(t, at.now, c, nil)
	k := dial(t, g)
	first := produce(9, "a", 0, batchOf(t, 1, 10, -1))
	first.Topics = append(first.Topics, produce(9, "slow", 0, batchOf(t, 1, 10, -1)).Topics...)
	k.send(first)
	h.await(t, 1)
	at.advance(inbound.UnknownTopicGrace)
	id := c.AddTopic("a", 1)
	k.send(produce(9, "a", 0, batchOf(t, 1, 10, -1)))
	awaitMetric(t, g, "chancery_gateway_requests_in_flight", 2)
	h.finish(0)
	wantCodes(k, errcode.UnknownTopicOrPartition, errcode.UnknownTopicOrPartition)
	wantEnd(t, c.Node(1), id, 0)
}
