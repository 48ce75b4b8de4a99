package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// Frequent tasks visit only the replicas that have changed lately, so each step here follows a long rest.
func TestIdleReplicasAreStillCountedAndReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, map[string]string{"producer.id.expiration.ms": "600000"})
		first := c.topic("_t4k3x9q-a", 1, 1)
		second := c.topic("_t4k3x9q-b", 1, 1)
		set := c.node(1).Replicas()
		want := func(when string, producers int64, reports int) {
			t.Helper()
			for _, rest := range []time.Duration{0, 20 * time.Second} {
				pass(rest)
				synctest.Wait()
				var counted int64
				set.CountProducers(func(_ string, n int64) { counted += n })
				if got := len(set.LogReports()); counted != producers || got != reports {
					t.Errorf("%v after %s: got %d producers and %d reports, want %d and %d", rest, when, counted, got, producers, reports)
				}
			}
		}
		want("the start", 0, 0)
		for i, req := range []*storage.AppendRequest{
			appendRequest(first, storage.AcksAll, producerBatch(1, 0, "x")),
			appendRequest(first, storage.AcksAll, producerBatch(2, 0, "y")),
			appendRequest(second, storage.AcksAll, producerBatch(1, 0, "z")),
		} {
			if r := produce(c.node(1), req); r.Error != errcode.None {
				t.Fatalf("got %+v, want no error", r)
			}
			want("a write", int64(i+1), 0)
		}
		c.elect(first, metadata.NoLeader, 1)
		want("the loss of a leader", 1, 1)
		c.elect(first, 1, 1)
		want("an election", 3, 0)
		c.commit(&metarecord.RemoveTopicRecord{TopicID: second})
		want("a deletion", 2, 0)
		pass(30 * time.Minute)
		want("the expiration", 0, 0)
	})
}
