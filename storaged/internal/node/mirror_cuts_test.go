package node_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
)

// cutAndConfirm cuts the log, and lets the copying go on.
func (m *mirrored) cutAndConfirm(offset int64) {
	m.cutAt(offset)
	m.enter(mirror.Mirroring, mirror.Partition{})
	synctest.Wait()
}

func (m *mirrored) configure(name, value string) {
	m.commit(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: "a", Name: name, Value: &value})
}

// crash restarts a node with its files as they are now, without what a shutdown would write.
func (m *mirrored) crash(id int32) {
	synctest.Wait()
	var copies []string
	for _, dir := range append([]string{m.dirs[id]}, m.more[id]...) {
		copies = append(copies, m.t.TempDir())
		if err := os.CopyFS(copies[len(copies)-1], os.DirFS(dir)); err != nil {
			m.t.Fatal(err)
		}
	}
	m.halt(id)
	m.dirs[id] = copies[0]
	m.more[id] = copies[1:]
	m.start(id)
	synctest.Wait()
}

func (m *mirrored) beginMove(to string) {
	m.t.Helper()
	if code := move(m.t, m.node(1), "a", to); code != errcode.None {
		m.t.Fatal(code.Name())
	}
}

func (m *mirrored) awaitMove(to string) {
	m.t.Helper()
	eventually(m.t, "the move", func() bool { return strings.HasPrefix(m.log(1).Dir(), to) })
}

func TestACrashAfterACutForgetsTheOldHighWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1)
		m.copy(storage.PartitionAppend{}, at(0, 3), at(2, 3))
		pass(6 * time.Second)
		m.cutAndConfirm(2)
		m.crash(1)
		if lost := m.node(1).Replicas().All()[0].Activity.LastTruncation.Load(); lost != nil {
			t.Errorf("the node reports the loss %+v, want none", lost)
		}
	})
}

// Each replica compacts by itself, and only the leader's keys are compared with the source's.
func TestFollowerThatCompactedForDroppedRecordsCopiesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2)
		m.configure("cleanup.policy", "compact")
		m.configure("min.cleanable.dirty.ratio", "0")
		other := stamped(build(recordbatch.NewOptions(), []byte("other")).Materialize(), 2, 3)
		m.copy(storage.PartitionAppend{}, at(0, 3), other, at(3, 3))
		pass(time.Second)
		if err := m.node(2).Replicas().All()[0].Write(m.log(2).Roll); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the follower to compact", func() bool { return m.log(2).CleanedTo() == 5 })
		m.cutAndConfirm(3)
		m.expect("from 0: 0-1@3, 2-2@3")
	})
}

// An empty log has no epochs by which it could diverge.
func TestEmptyFollowerThatMissedACutBelowItsStartCopiesAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2)
		m.copy(storage.PartitionAppend{SkipTo: 4})
		m.expect("from 4: ")
		m.halt(2)
		m.cutAndConfirm(0)
		m.copy(storage.PartitionAppend{}, at(0, 3), at(2, 3), at(4, 3))
		m.start(2)
		m.expect("from 0: 0-1@3, 2-3@3, 4-5@3")
	})
}

func TestEmptyFollowerOfAnEndedMirrorReportsNoLossWhenItCopiesAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1, 2)
		m.copy(storage.PartitionAppend{SkipTo: 4})
		m.expect("from 4: ")
		m.halt(2)
		m.cutAndConfirm(0)
		m.copy(storage.PartitionAppend{}, at(0, 3), at(2, 3), at(4, 3))
		m.promote()
		m.start(2)
		m.expect("from 0: 0-1@3, 2-3@3, 4-5@3")
		if lost := m.node(2).Replicas().All()[0].Activity.LastTruncation.Load(); lost != nil {
			t.Errorf("got the loss %+v, want none", lost)
		}
	})
}

// The records that are copied again have the same epochs as those in the other directory.
func TestMoveOfAMirrorFollowsACut(t *testing.T) {
	for when, restarts := range map[string]bool{"between two turns": false, "before a restart": true} {
		t.Run(when, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 0, nil)
				n, dirs := twoDirs(t, c, nil)
				m := asMirror(t, c, c.topic("a", 1, 1))
				m.copy(storage.PartitionAppend{}, at(0, 3), at(4, 3))
				c.set(func() { c.refuseAssign = errcode.NotController })
				_, there := where(t, n, "a", dirs)
				m.beginMove(there)
				pass(2050 * time.Millisecond)
				m.cutAndConfirm(0)
				req := appendRequest(m.topic, storage.AcksAll, buffersOf(slices.Concat(at(0, 3), at(2, 3), at(4, 3))))
				req.Mirrored = true
				req.CheckEndOffset = true
				if r := produce(n, req); r.Error != errcode.None {
					t.Fatalf("got %+v, want no error", r)
				}
				if restarts {
					c.halt(1)
					c.start(1)
				}
				c.set(func() { c.refuseAssign = errcode.None })
				m.awaitMove(there)
				m.expect("from 0: 0-1@3, 2-3@3, 4-5@3")
			})
		})
	}
}

// The directory that a replica has left must not remember its start, and the one that it has come to must.
func TestACrashAfterAMoveKeepsTheStart(t *testing.T) {
	for name, cuts := range map[string]bool{"back after a trim": false, "back after a cut": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 0, nil)
				n, dirs := twoDirs(t, c, nil)
				m := asMirror(t, c, c.topic("a", 1, 1))
				m.copy(storage.PartitionAppend{}, at(0, 3), at(2, 3), at(4, 3))
				m.copy(storage.PartitionAppend{StartOffset: 4})
				pass(61 * time.Second)
				here, there := where(t, n, "a", dirs)
				m.beginMove(there)
				m.awaitMove(there)
				want := "from 5: 4-5@3"
				if cuts {
					m.cutAndConfirm(0)
					m.copy(storage.PartitionAppend{}, at(0, 3))
					want = "from 0: 0-1@3"
				} else {
					m.copy(storage.PartitionAppend{StartOffset: 5})
					pass(61 * time.Second)
				}
				m.beginMove(here)
				m.awaitMove(here)
				m.crash(1)
				m.expect(want)
			})
		})
	}
}
