package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/sharestate"
)

func TestAReaderThatIsAheadOfAPromotionWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMirror(t, 1)
		m.copy(storage.PartitionAppend{}, at(0, 3), at(2, 5))
		epochEnd := func(epoch int32) int64 {
			resp, _ := m.leader().OffsetForLeaderEpoch(t.Context(), &storagev1.OffsetForLeaderEpochRequest{
				Partitions: []*storagev1.OffsetForLeaderEpochPartition{{TopicId: m.topic[:], CurrentLeaderEpoch: -1, LeaderEpoch: epoch}},
			})
			return resp.GetPartitions()[0].GetEndOffset()
		}
		ahead := func(lastEpoch int32) storage.FetchPartitionResult {
			req := fetchRequest(m.topic, 6)
			req.Partitions[0].LastFetchedEpoch = lastEpoch
			req.MaxWaitMs = 500
			return fetch(t, m.node(1), req)
		}
		if got := ahead(-1); got.Error != errcode.OffsetOutOfRange {
			t.Errorf("a mirror that is not ending: got %+v, want the offset to be out of range", got)
		}

		m.enter(mirror.Promoting, mirror.Partition{})
		for _, epoch := range []int32{-1, 5, 6} {
			began := time.Now()
			if got := ahead(epoch); got.Error != errcode.None || got.Diverging.Epoch >= 0 || time.Since(began) == 0 {
				t.Errorf("epoch %d: got %+v after %s, want a wait for records", epoch, got, time.Since(began))
			}
		}
		if epochEnd(3) != 2 || epochEnd(5) < 6 || epochEnd(6) < 6 {
			t.Errorf("the epochs 3, 5 and 6 end at %d, %d and %d, want an end only for the first", epochEnd(3), epochEnd(5), epochEnd(6))
		}

		m.seal() // A failover has replaced the promotion, so the reader's records never come.
		pass(time.Second)
		if got := ahead(5); got.Diverging.EndOffset != 4 || epochEnd(5) != 4 {
			t.Errorf("after the seal: got %+v and the end %d, want a divergence at 4", got, epochEnd(5))
		}
	})
}

func TestAQueueWaitsForItsFinalStartOffset(t *testing.T) {
	onQueue(t, func(t *testing.T, q *queue) {
		m := asMirror(t, q.cluster, q.id)
		m.copy(storage.PartitionAppend{}, at(0, 3), at(2, 3))
		m.enter(mirror.Promoting, mirror.Partition{})
		q.receives("x", "")
		q.locked(func() { q.state = sharestate.State{StartOffset: 2} })
		m.promote()
		pass(2 * time.Second)
		q.receives("x", `[{2 3 1}] ["x" "y"]`)
	})
}
