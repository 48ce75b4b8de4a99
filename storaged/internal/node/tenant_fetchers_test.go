package node_test

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func TestATenantsBacklogDoesNotDelayTheReplicationOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil)
		var sessionOf sync.Map
		c.set(func() {
			// Each fetch moves 1 MB a second.
			c.spy = func(req *storage.FetchRequest, res *storage.FetchResult) {
				for i := 0; res != nil && i < len(res.Partitions); i++ {
					if p := &res.Partitions[i]; p.Records.Len() > 0 {
						sessionOf.Store(p.TopicID, req.Session.ID)
						time.Sleep(time.Duration(p.Records.Len()) * time.Microsecond)
					}
				}
			}
		})
		for id := range int32(2) {
			c.dirs[id+1] = t.TempDir()
			c.start(id + 1)
			t.Cleanup(func() { c.stop(id + 1) })
		}
		greedy := c.topic("_t1aaaaa-t", 2, 1, 2)
		modest := c.topic("_t2aaaaa-t", 1, 1, 2)
		write := func(topic uuid.UUID, partition int32, acks int16, bytes int) time.Duration {
			began := time.Now()
			req := appendRequest(topic, acks, batch(strings.Repeat("x", bytes)))
			req.Partitions[0].Partition = partition
			if r := produce(c.node(1), req); r.Error != errcode.None {
				t.Fatalf("got %v, want no error", r.Error)
			}
			return time.Since(began)
		}

		pass(time.Second)
		for i := range int32(14) {
			write(greedy, i%2, 1, 600_000)
		}
		write(modest, 0, storage.AcksAll, 1) // This one shares a fetch with the backlog.
		if took := write(modest, 0, storage.AcksAll, 1); took > 10*time.Millisecond {
			t.Errorf("a write beside the backlog took %v, want no wait", took)
		}

		pass(2 * time.Minute)
		write(greedy, 0, storage.AcksAll, 1)
		write(modest, 0, storage.AcksAll, 1)
		first, _ := sessionOf.Load(greedy)
		second, _ := sessionOf.Load(modest)
		if first != second {
			t.Error("the tenants have separate fetchers long after the backlog, want one")
		}
	})
}
