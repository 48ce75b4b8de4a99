package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/metarecord"
)

func (h history) wantLocalStart(t *testing.T, id int32, want int64) {
	t.Helper()
	if got := h.logOf(id).LocalLogStartOffset(); got != want {
		t.Fatalf("the local log of node %d starts at %d, want %d", id, got, want)
	}
}

func (h history) endLocalRetention() {
	h.setTopic("a", map[string]string{"local.retention.ms": "1"})
	pass(time.Minute)
}

func (h history) fillDisks() {
	h.commit(&metarecord.ConfigRecord{ResourceType: 4, Name: "log.dir.min.free.bytes", Value: new("1000000000000000000")})
}

func TestLocalRetentionWaitsForTheStore(t *testing.T) {
	for name, test := range map[string]struct {
		fault          func(*bucket)
		withRoom, full int64
	}{
		"the store has everything": {func(*bucket) {}, remoteEnd, remoteEnd},
		"an object is missing":     {func(b *bucket) { delete(b.batches, 3) }, 3, 3},
		"the store is away":        {func(b *bucket) { b.away = true }, 0, remoteEnd},
		"the store hangs":          {func(b *bucket) { b.hangs = true }, 0, remoteEnd},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHistory(t, 9)
				h.store.change(func() { test.fault(h.store) })
				h.endLocalRetention()
				h.wantLocalStart(t, 1, test.withRoom)
				pass(2 * time.Minute)
				kept := h.node(1).Replicas().UnconfirmedReplicas()
				if keeps := test.withRoom < remoteEnd; keeps != (len(kept) == 1) || keeps && kept[0].Offsets.Start != test.withRoom {
					t.Errorf("got the report %+v of a replica that has its segments from %d on", kept, test.withRoom)
				}
				h.fillDisks()
				pass(2 * time.Second)
				h.wantLocalStart(t, 1, test.full)
				if kept := h.node(1).Replicas().UnconfirmedReplicas(); test.full == remoteEnd && len(kept) > 0 {
					t.Errorf("got %+v after the deletion, want no report", kept)
				}
			})
		})
	}
}

func TestAFullDiskDoesNotWaitForACallThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t, 9)
		h.store.change(func() { h.store.hangs = true })
		h.fillDisks()
		h.setTopic("a", map[string]string{"local.retention.ms": "1"})
		pass(5 * time.Second)
		h.wantLocalStart(t, 1, remoteEnd)
	})
}

func TestAMissingObjectKeepsEveryCopyUntilItsRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t, 9)
		object := h.store.batches[3]
		h.store.change(func() { delete(h.store.batches, 3) })
		h.add(t, 2)
		h.endLocalRetention()
		h.store.change(func() { h.store.away = true })
		h.fillDisks()
		pass(time.Minute)
		h.wantLocalStart(t, 1, 3)
		if start := h.logOf(2).LocalLogStartOffset(); start > 3 {
			t.Fatalf("the follower's local log starts at %d, want it to have offset 3", start)
		}
		h.store.change(func() {
			h.store.away = false
			h.store.batches[3] = object
		})
		pass(time.Minute)
		h.wantLocalStart(t, 1, remoteEnd)
	})
}

func TestAnOldAnswerDoesNotKeepADiskFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t, 9)
		h.store.change(func() { delete(h.store.batches, 3) })
		h.endLocalRetention()
		h.store.change(func() { h.store.away = true })
		pass(16 * time.Minute)
		h.wantLocalStart(t, 1, 3)
		h.fillDisks()
		pass(2 * time.Second)
		h.wantLocalStart(t, 1, remoteEnd)
	})
}
