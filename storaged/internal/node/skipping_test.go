package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestEveryEmptyReplicaSkipsWhatIsConfirmed(t *testing.T) {
	ways := map[string]func(*testing.T, history){
		"the balancer adds it":   func(t *testing.T, h history) { h.add(t, 2) },
		"a reassignment adds it": func(_ *testing.T, h history) { h.assign(h.id, 1, 2) },
		"the log starts later": func(t *testing.T, h history) {
			updateTier(t, h.node(1), h.id, func(q *storagev1.UpdateTierPartition) {
				q.RemoteEndOffset = remoteEnd
				q.LogStartOffset = 1
			})
			h.assign(h.id, 1, 2)
		},
		"its disk is replaced": func(t *testing.T, h history) {
			h.add(t, 2)
			h.halt(2)
			h.elect(h.id, 1, 1)
			updateTier(t, h.node(1), h.id, func(q *storagev1.UpdateTierPartition) {
				q.RemoteEndOffset = remoteEnd
				q.LeaderEpoch = 1
			})
			h.dirs[2] = t.TempDir()
			h.start(2)
		},
	}
	for way, join := range ways {
		for state, test := range map[string]struct {
			hangs, lacks, skips bool
		}{
			"present":   {skips: true},
			"missing":   {lacks: true},
			"no answer": {hangs: true},
		} {
			t.Run(way+"/"+state, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					h := newHistory(t, 9)
					h.store.change(func() {
						h.store.hangs = test.hangs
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
						if h.store.reads > 0 && !test.hangs {
							t.Errorf("got %d reads of records, want none beside a confirmation", h.store.reads)
						}
					})
				})
			})
		}
	}
}

// The leader of a mirror, and one that has dropped tombstones, distrust a follower that turns up in the middle of the log.
func TestAReplicaKeepsTheStartThatItsLeaderGave(t *testing.T) {
	tier := map[string]string{"cleanup.policy": "delete", "remote.storage.enable": "true", "retention.ms": "-1"}
	for name, fill := range map[string]func(*testing.T, compactedTopic){
		"a mirror": func(t *testing.T, c compactedTopic) {
			asMirror(t, c.cluster, c.id).copy(storage.PartitionAppend{}, at(0, 3), at(2, 3), at(4, 4), at(6, 4))
		},
		"once compacted": func(t *testing.T, c compactedTopic) {
			compact(c.cluster, c.id)
			for _, key := range []string{"a", "b", "c", "d"} {
				c.put(key, []byte{})
			}
			c.put("d", nil)
			c.churn(10 * time.Second)
			if below := c.logOf(1).Purges().Last().Below; below <= 2 {
				t.Fatalf("tombstones are dropped below offset %d, want one beyond the remote records", below)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTieredCluster(t, 2, nil, store{})
				c.setTopic("a", map[string]string{"internal.segment.bytes": "100"})
				h := history{cluster: c, id: c.topic("a", 1, 1)}
				c.commit(&metarecord.ShardRecord{Kind: 4, Shard: 3, Owner: 1, Epoch: 2})
				fill(t, compactedTopic{cluster: c, id: h.id})
				c.setTopic("a", tier)
				updateTier(t, c.node(1), h.id, func(q *storagev1.UpdateTierPartition) {
					q.RemoteEndOffset = 2
					q.LeaderEpoch = c.partition(h.id).LeaderEpoch
				})
				c.assign(h.id, 1, 2)
				c.awaitISR(t, h.id, 1, 2)
				h.wantLocalStart(t, 2, 2)
			})
		})
	}
}
