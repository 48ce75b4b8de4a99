package node_test

import (
	"testing"
	"testing/synctest"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
)

func TestEveryEmptyReplicaSkipsWhatIsConfirmed(t *testing.T) {
	ways := map[string]func(*testing.T, history){
		"the balancer adds it":   func(t *testing.T, h history) { h.add(t, 2) },
		"a reassignment adds it": func(_ *testing.T, h history) { h.assign(h.id, 1, 2) },
		"the log starts later": func(t *testing.T, h history) {
			updateTier(t, h.node(1), h.id, func(q *storagev1.UpdateTierPartition) { q.RemoteEndOffset, q.LogStartOffset = remoteEnd, 1 })
			h.assign(h.id, 1, 2)
		},
		"its disk is replaced": func(t *testing.T, h history) {
			h.add(t, 2)
			h.halt(2)
			h.elect(h.id, 1, 1)
			updateTier(t, h.node(1), h.id, func(q *storagev1.UpdateTierPartition) { q.RemoteEndOffset, q.LeaderEpoch = remoteEnd, 1 })
			h.dirs[2] = t.TempDir()
			h.start(2)
		},
	}
	for way, join := range ways {
		for state, test := range map[string]struct {
			old, hangs, lacks, skips bool
		}{
			"present":                {skips: true},
			"missing":                {lacks: true},
			"no answer":              {hangs: true},
			"older tiering, present": {old: true, skips: true},
			"older tiering, missing": {old: true, lacks: true},
		} {
			t.Run(way+"/"+state, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					h := newHistory(t, 9)
					h.store.change(func() {
						h.store.old, h.store.hangs = test.old, test.hangs
						if test.lacks {
							delete(h.store.batches, 3)
						}
					})
					join(t, h)
					h.awaitISR(t, h.id, 1, 2)
					start := h.logOf(1).LogStartOffset()
					if test.skips {
						start = remoteEnd
					}
					h.wantLocalStart(t, 2, start)
					h.wantAbortedAt(t, 2, remoteEnd)
					h.store.change(func() {
						if h.store.reads > 0 && !test.old && !test.hangs {
							t.Errorf("got %d reads of records, want none beside a confirmation", h.store.reads)
						}
					})
				})
			})
		}
	}
}
