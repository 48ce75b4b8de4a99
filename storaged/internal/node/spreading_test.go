package node_test

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/mem"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/flows"
)

func TestABusyFollowerFetchesInSeveralSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0, nil)
		var sessionOf [2]sync.Map
		c.set(func() {
			// Each fetch moves 1 MB a second, in buffers as from another host.
			c.spy = func(req *storage.FetchRequest, res *storage.FetchResult) {
				for i := 0; res != nil && i < len(res.Partitions); i++ {
					p := &res.Partitions[i]
					if records, err := p.Records.ReadAll(); err == nil && len(records) > 0 {
						p.Records.Release()
						p.Records.Buffers = storage.Buffers{mem.SliceBuffer(records)}
						sessionOf[p.Partition].Store(req.Session.ID, true)
						time.Sleep(time.Duration(len(records)) * time.Microsecond)
					}
				}
			}
		})
		for id := range int32(2) {
			c.dirs[id+1] = t.TempDir()
			c.start(id + 1)
			t.Cleanup(func() { c.stop(id + 1) })
		}
		topic := c.topic("t", 2, 1, 2)
		write := func(acks int16, bytes int) {
			for partition := range int32(2) {
				req := appendRequest(topic, acks, batch(strings.Repeat("x", bytes)))
				req.Partitions[0].Partition = partition
				if r := produce(c.node(1), req); r.Error != errcode.None {
					t.Fatalf("got %v, want no error", r.Error)
				}
			}
		}
		shareASession := func() (shared bool) {
			write(storage.AcksAll, 1)
			sessionOf[0].Clear()
			sessionOf[1].Clear()
			write(storage.AcksAll, 1)
			for id := range sessionOf[0].Range {
				_, shared = sessionOf[1].Load(id)
			}
			return shared
		}

		if !shareASession() {
			t.Error("a light load has two sessions, want one")
		}
		for range 6 {
			write(storage.AcksLeader, 600_000)
		}
		if shareASession() {
			t.Error("two busy partitions have one session, want two")
		}
		pass(2 * flows.Linger)
		if !shareASession() {
			t.Error("there are two sessions long after the load, want one")
		}
	})
}
