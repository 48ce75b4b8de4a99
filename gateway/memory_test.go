package gateway_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
)

var smallMemory = map[string]string{"queued.max.request.bytes": "67108864", "socket.request.max.bytes": "67108864", "connections.max.idle.ms": "-1"}

func TestAStalledHugeRequestBlocksNobody(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1)
	c.AddTopic("a", 1)
	clock := newClock()
	g := serveAt(t, clock.now, c, smallMemory)
	stalled, other := dial(t, g), dial(t, g)
	// This exceeds the socket buffers, so the request holds its memory when the write returns.
	stalled.write(append(size(64<<20), make([]byte, 48<<20)...))
	ask[*kmsg.MetadataResponse](other, metadataOf(12))
	ask[*kmsg.ProduceResponse](other, produce(9, "a", 0, batchOf(t, 1, 500_000, -1)))
	stalled.silent()

	go func() {
		for range time.Tick(silence) {
			if clock.advance(time.Second); t.Context().Err() != nil {
				return
			}
		}
	}()
	ask[*kmsg.ProduceResponse](other, produce(9, "a", 0, batchOf(t, 3, 1<<20, -1)))
	stalled.closed()
}

func TestAClientThatDoesNotReadGetsNoMoreWorkDone(t *testing.T) {
	t.Parallel()
	c := fake.NewCluster(1)
	id := c.AddTopic("a", 1, 1)
	g := serveAt(t, newClock().now, c, smallMemory) // Time stands still, so the slow client is never closed as stalled.
	slow, other := dial(t, g), dial(t, g)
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

func TestMetadataFor100000PartitionsFitsASmallBudget(t *testing.T) {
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
