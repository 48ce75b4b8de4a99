package node_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/base/vfs/vfstest"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// hangingDisk is one of two log directories of node 1.
type hangingDisk struct {
	*cluster
	// stuck and other are topics in that directory and in the other one, which node 2 has too.
	stuck, other uuid.UUID
	answer       func()
}

// hangDisk makes some operations on a directory block until answer is called; all of them if op is empty.
func hangDisk(t *testing.T, op vfstest.Op, replicas ...int32) hangingDisk {
	c := newCluster(t, 0, map[string]string{"log.dir.io.timeout.ms": "8000"})
	c.wrapDisks = true
	c.dirs[1] = t.TempDir()
	c.more[1] = []string{t.TempDir()}
	c.dirs[2] = t.TempDir()
	var hung atomic.Bool
	answers := make(chan struct{})
	c.disks[1] = vfstest.Faulty{FS: vfs.OS{}, Inject: func(o vfstest.Op, name string) error {
		if hung.Load() && (op == "" || o == op) && strings.HasPrefix(name, c.dirs[1]) {
			<-answers
		}
		return nil
	}}
	c.start(1)
	c.start(2)
	h := hangingDisk{cluster: c, stuck: c.topic("stuck", 1, replicas...), other: c.topic("other", 1, replicas...)}
	h.answer = func() {
		if hung.Swap(false) {
			close(answers)
		}
	}
	t.Cleanup(func() {
		h.answer()
		c.stop(1)
		c.stop(2)
	})
	for _, topic := range []uuid.UUID{h.stuck, h.other} {
		h.mustProduce(t, replicas[0], topic)
	}
	hung.Store(true)
	return h
}

func (h hangingDisk) mustProduce(t *testing.T, node int32, topic uuid.UUID) {
	t.Helper()
	if r := produce(h.node(node), appendRequest(topic, storage.AcksAll, batch("x"))); r.Error != errcode.None {
		t.Fatalf("produce on node %d: got %s, want no error", node, r.Error.Name())
	}
}

func (h hangingDisk) send(node int32, acks int16) <-chan storage.PartitionAppendResult {
	done := make(chan storage.PartitionAppendResult, 1)
	req := appendRequest(h.stuck, acks, batch("x"))
	req.TimeoutMs = 25_000
	h.node(node).Append(req, func(r *storage.AppendResult) { done <- r.Partitions[0] })
	return done
}

func (h hangingDisk) awaitHung(t *testing.T) {
	t.Helper()
	eventually(t, "the directory is reported", func() bool { return len(h.node(1).Replicas().Disks().Hung) == 1 })
}

func TestIdleDirectoryIsSeenToHang(t *testing.T) {
	for _, op := range []vfstest.Op{vfstest.OpOpen, vfstest.OpRead, vfstest.OpWrite, vfstest.OpSync} {
		t.Run(string(op), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := hangDisk(t, op, 1, 2)
				h.awaitHung(t)
				if err := h.node(1).Replicas().Hung(); err == nil || !strings.Contains(err.Error(), h.dirs[1]) {
					t.Errorf("got %v, want the name of %s", err, h.dirs[1])
				}
				h.answer()
				eventually(t, "the directory is trusted", func() bool { return h.node(1).Replicas().Hung() == nil })
			})
		})
	}
}

func TestHungLeaderSendsItsProducersOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hangDisk(t, vfstest.OpWrite, 1, 2)
		waiting := []<-chan storage.PartitionAppendResult{h.send(1, storage.AcksAll), h.send(1, storage.AcksLeader)}
		h.awaitHung(t)
		h.elect(h.stuck, 2, 2)
		for _, result := range waiting {
			if r := <-result; r.Error != errcode.NotLeaderOrFollower || r.Leader.ID != 2 {
				t.Errorf("got %s and leader %d, want NOT_LEADER_OR_FOLLOWER and 2", r.Error.Name(), r.Leader.ID)
			}
		}
		h.mustProduce(t, 2, h.stuck)
		h.mustProduce(t, 1, h.other)
		h.answer()
		eventually(t, "the replica is back in the ISR", func() bool { return sameSet(h.partition(h.stuck).ISR, 1, 2) })
	})
}

func TestHungFollowerHoldsUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hangDisk(t, vfstest.OpWrite, 2, 1)
		waiting := h.send(2, storage.AcksAll)
		pass(time.Second)
		h.mustProduce(t, 2, h.other) // It shares a fetcher with the replica that is stuck.
		h.awaitHung(t)
		shrink := metarecord.NewPartitionChange(h.stuck, 0)
		shrink.ISR = []int32{2}
		h.set(func() { h.refuse = errcode.IneligibleReplica }) // As the controller does while the disk hangs.
		h.commit(shrink)
		if r := <-waiting; r.Error != errcode.None {
			t.Errorf("got %s, want an acknowledgement before replica.lag.time.max.ms", r.Error.Name())
		}
		h.set(func() { h.refuse = errcode.None })
		h.answer()
		eventually(t, "the replica is back in the ISR", func() bool { return sameSet(h.partition(h.stuck).ISR, 1, 2) })
	})
}

func TestNodeGoesOnBesideAHungDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hangDisk(t, "", 1, 2)
		early := h.topic("early", 1, 1) // It is placed in the directory before that is known to hang.
		h.commit(&metarecord.RemoveTopicRecord{TopicID: h.stuck})
		again := h.topic("stuck", 1, 1)
		h.mustProduce(t, 1, h.topic("late", 1, 1))
		h.answer()
		for _, topic := range []uuid.UUID{early, again} {
			eventually(t, "the new replica serves", func() bool {
				return produce(h.node(1), appendRequest(topic, storage.AcksAll, batch("x"))).Error == errcode.None
			})
		}
	})
}

func TestNodeStopsBesideAHungDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hangDisk(t, "", 1, 2)
		h.send(1, storage.AcksAll)
		dirs := h.node(1).Replicas().Dirs()
		h.stop(1)
		if dirs[0].Err() == nil || dirs[1].Err() != nil {
			t.Errorf("got %v and %v, want only the first directory left without a clean shutdown", dirs[0].Err(), dirs[1].Err())
		}
	})
}
