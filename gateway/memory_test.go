package gateway_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
)

var smallMemory = map[string]string{"queued.max.request.bytes": "67108864", "socket.request.max.bytes": "67108864", "connections.max.idle.ms": "-1"}

func TestAStalledHugeRequestBlocksNobody(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1)
	c.AddTopic("a", 1)
	clock := newClock()
	g := serveAt(t, clock.now, c, smallMemory)
	stalled := dial(t, g)
	other := dial(t, g)
	// This exceeds the socket buffers, so the request holds its memory when the write returns.
	stalled.write(append(size(64<<20), make([]byte, 48<<20)...))
	ask[*kmsg.MetadataResponse](other, metadataOf(12))
	ask[*kmsg.ProduceResponse](other, produce(9, "a", 0, batchOf(t, 1, 500_000, -1)))
	stalled.silent()

	go func() {
		for range time.Tick(silence) {
			clock.advance(time.Second)
			if t.Context().Err() != nil {
				return
			}
		}
	}()
	ask[*kmsg.ProduceResponse](other, produce(9, "a", 0, batchOf(t, 9, 1<<20, -1)))
	stalled.closed()
}

// The producer has no sequence numbers, so only the gateway keeps its order.
func TestBatchesThatWereNotKeptGoBackToTheClientInOrder(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1, 2)
	id := c.AddTopic("a", 1)
	held := make(chan func(), 2)
	c.Node(1).Hold = func(finish func()) { held <- finish }
	c.Node(1).Refuse = func(*storage.AppendRequest, *storage.PartitionAppend) storage.PartitionAppendResult {
		return storage.PartitionAppendResult{Error: errcode.NotLeaderOrFollower}
	}
	g := serveAt(t, newClock().now, c, smallMemory)
	// These take all the spare memory of the client's connections but 1 MiB.
	for _, bytes := range []int32{12 << 20, 2 << 20, 1 << 20} {
		dial(t, g).write(append(size(bytes), make([]byte, 1000)...))
	}
	awaitMetric(t, g, "chancery_gateway_request_memory_bytes", 15<<20)
	producer := dial(t, g)
	producer.send(produce(9, "a", 0, batchOf(t, 1, 1<<20, -1)))
	notKept := <-held
	producer.send(produce(9, "a", 0, batchOf(t, 1, 10, -1)))
	kept := <-held
	c.Lead("a", 0, 2)
	kept()
	notKept()
	for range 2 {
		wantCode(t, "produce", producer.recv().(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, errcode.NotLeaderOrFollower)
	}
	if end := c.Node(2).End(id, 0); end != 0 {
		t.Errorf("the new leader has %d records, want none before the client's retry", end)
	}
}

func TestAClientThatDoesNotReadGetsNoMoreWorkDone(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1)
	id := c.AddTopic("a", 1, 1)
	g := serveAt(t, newClock().now, c, smallMemory) // Time stands still, so the slow client is never closed as stalled.
	slow := dial(t, g)
	other := dial(t, g)
	ask[*kmsg.ProduceResponse](other, produce(9, "a", 0, batchOf(t, 1, 900_000, -1)))
	const fetches = 100
	for range fetches {
		slow.send(fetch(12, "a", from(0, 0)))
	}
	slow.send(produce(9, "a", 1, batchOf(t, 1, 10, -1)))
	for range fetches {
		ask[*kmsg.FetchResponse](other, fetch(12, "a", from(0, 0)))
	}
	if end := c.Node(1).End(id, 1); end != 0 {
		t.Errorf("the end offset is %d, want 0: the produce request is behind 90 MB of unread responses", end)
	}
	for range fetches + 1 {
		slow.recv()
	}
}

func TestMetadataFor100000PartitionsFitsASmallBudgetNoRace(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1)
	for i := range 10 {
		c.AddTopic(fmt.Sprint("topic-", i), slices.Repeat([]int32{1}, 10_000)...)
	}
	partitions := 0
	for _, topic := range ask[*kmsg.MetadataResponse](dial(t, serve(t, c, smallMemory)), &kmsg.MetadataRequest{Version: 12}).Topics {
		partitions += len(topic.Partitions)
	}
	if partitions != 100_000 {
		t.Errorf("got %d partitions, want 100000", partitions)
	}
}
