package node_test

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/vfs/vfstest"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// slowSyncs records the syncs of a topic's files, and lets each wait for a permit once it is armed.
type slowSyncs struct {
	mu      sync.Mutex
	names   []string
	permits chan struct{}
}

func (s *slowSyncs) inject(op vfstest.Op, name string) error {
	if op != vfstest.OpSync || !strings.Contains(name, "synced-0") {
		return nil
	}
	s.mu.Lock()
	s.names = append(s.names, filepath.Base(name))
	permits := s.permits
	s.mu.Unlock()
	if permits != nil {
		<-permits
	}
	return nil
}

func (s *slowSyncs) arm() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.names = nil
	s.permits = make(chan struct{})
}

func (s *slowSyncs) begun() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.names)
}

func TestReplicasSyncTogetherBeforeTheAnswer(t *testing.T) {
	for _, slowest := range []int32{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 0, map[string]string{"log.flush.interval.messages": "1"})
			disks := map[int32]*slowSyncs{1: {}, 2: {}}
			for _, id := range []int32{1, 2} {
				c.dirs[id] = t.TempDir()
				c.disks[id] = vfstest.Faulty{FS: vfs.OS{}, Inject: disks[id].inject}
				c.start(id)
				t.Cleanup(func() { c.stop(id) })
			}
			topic := c.topic("synced", 1, 1, 2)
			produce(c.node(1), appendRequest(topic, storage.AcksAll, batch("first")))
			for _, d := range disks {
				if got := d.begun(); !slices.Contains(got, "synced-0") {
					t.Errorf("got syncs of %v for the first record, want one of the directory", got)
				}
				d.arm()
			}
			answers := map[int16]chan errcode.Code{storage.AcksAll: make(chan errcode.Code, 9), storage.AcksLeader: make(chan errcode.Code, 9)}
			for _, acks := range []int16{storage.AcksAll, storage.AcksAll, storage.AcksLeader, storage.AcksAll} {
				c.node(1).Append(appendRequest(topic, acks, batch("x")), func(r *storage.AppendResult) { answers[acks] <- r.Partitions[0].Error })
				synctest.Wait()
			}
			eventually(t, "both replicas sync", func() bool { return len(disks[1].begun()) == 1 && len(disks[2].begun()) == 1 })
			close(disks[3-slowest].permits)
			synctest.Wait()
			all := len(answers[storage.AcksAll])
			leader := len(answers[storage.AcksLeader])
			read := values(t, fetch(t, c.node(1), fetchRequest(topic, 0)))
			if want := int(slowest) - 1; all != 0 || leader != want || len(read) != 1 {
				t.Errorf("while node %d syncs: got %d answers to acks=all, %d to acks=1 and the records %v; want 0, %d and the first",
					slowest, all, leader, read, want)
			}
			close(disks[slowest].permits)
			for _, acks := range []int16{storage.AcksAll, storage.AcksAll, storage.AcksLeader, storage.AcksAll} {
				if code := <-answers[acks]; code != errcode.None {
					t.Errorf("got %s, want no error", code.Name())
				}
			}
			const segment = "00000000000000000000.log"
			if got := disks[1].begun(); !slices.Equal(got, []string{segment, segment}) {
				t.Errorf("got the leader's syncs %v, want one of the segment for the first append, and one for the rest", got)
			}
		})
	}
}
