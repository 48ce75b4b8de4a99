package gateway_test

import (
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	// Of batches of burstBatchBytes, a connection's first is no burst yet, and two more fit into a window that knows no rate.
	burstBatchBytes = 900_000
	burstSentAtOnce = 3
	// Three more fill the connection's backlog, and the rest stay in the socket.
	burstReadAtOnce = 6
)

// addReplicatedTopic creates the topic a, whose partitions node 1 leads and node 2 follows.
func addReplicatedTopic(c *fake.Cluster) uuid.UUID {
	id := c.AddTopic("a", 2, 2)
	c.Lead("a", 0, 1)
	c.Lead("a", 1, 1)
	return id
}

func TestOnlyABurstThatWaitsForFollowersIsHeldBack(t *testing.T) {
	const batches = 8
	for name, x := range map[string]struct {
		topic                  string
		acks                   int16
		sentAtOnce, readAtOnce int
	}{
		"acks=all":     {"a", storage.AcksAll, burstSentAtOnce, burstReadAtOnce},
		"acks=1":       {"a", storage.AcksLeader, batches, batches},
		"no followers": {"lone", storage.AcksAll, batches, batches},
	} {
		t.Run(name, func(t *testing.T) {
			c := fake.NewCluster(1, 2)
			addReplicatedTopic(c)
			c.AddTopic("lone", 1)
			h := holdAppends(c.Node(1))
			g := serve(t, c, nil)
			t.Cleanup(h.open)
			burst := dial(t, g)
			records := batchOf(t, 1, burstBatchBytes, -1)
			req := produce(9, x.topic, 0, records)
			req.Acks = x.acks
			var sending sync.WaitGroup
			sending.Go(func() {
				for range batches {
					burst.send(req)
				}
			})
			awaitMetric(t, g, "chancery_gateway_append_queued_bytes", float64(x.readAtOnce*len(records)))
			h.await(t, x.sentAtOnce)

			other := dial(t, g)
			other.send(produce(9, x.topic, 0, batchOf(t, 1, 10, -1)))
			h.await(t, 1)
			for i := range batches + 1 {
				if i > x.sentAtOnce {
					h.await(t, 1)
				}
				h.finish(i)
			}
			if got := partOf(other.recv().(*kmsg.ProduceResponse)).BaseOffset; got != int64(x.sentAtOnce) {
				t.Fatalf("another producer's record follows %d batches of the burst, want %d", got, x.sentAtOnce)
			}
			sending.Wait()
			for offset := range batches + 1 {
				if offset != x.sentAtOnce {
					wantBaseOffsets(burst, int64(offset))
				}
			}
		})
	}
}
