package node_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// heldTopic has four segments of one record each, and node 1 leads it.
type heldTopic struct {
	*cluster
	t  *testing.T
	id uuid.UUID
}

func newHeldTopic(t *testing.T, c *cluster, name string) heldTopic {
	c.setTopic(name, map[string]string{"internal.segment.bytes": "80", "file.delete.delay.ms": "0"})
	h := heldTopic{c, t, c.topic(name, 1, 1, 2)}
	for i := range 4 {
		produce(c.node(1), appendRequest(h.id, storage.AcksAll, batch(fmt.Sprint(i))))
	}
	return h
}

func (h heldTopic) hold(id int64, timeout time.Duration) {
	_, err := h.node(1).HoldLogs(h.t.Context(), &storagev1.HoldLogsRequest{
		HoldId: id, TimeoutMs: int32(timeout.Milliseconds()), Partitions: []*storagev1.PartitionKey{{TopicId: h.id[:]}},
	})
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h heldTopic) trim() {
	h.node(1).DeleteRecords(h.t.Context(), &storagev1.DeleteRecordsRequest{
		TimeoutMs: 1000, Partitions: []*storagev1.DeleteRecordsPartition{{TopicId: h.id[:], Offset: 3}},
	})
	if got := fetch(h.t, h.node(1), fetchRequest(h.id, 0)).Error; got != errcode.OffsetOutOfRange {
		h.t.Fatalf("a consumer got %s after the trim, want OFFSET_OUT_OF_RANGE", got.Name())
	}
}

func (h heldTopic) describe(id int64) *storagev1.TierDescription {
	resp, _ := h.node(1).DescribeTier(h.t.Context(), &storagev1.DescribeTierRequest{
		HoldId: id, Partitions: []*storagev1.DescribeTierPartition{{TopicId: h.id[:], CurrentLeaderEpoch: -1}},
	})
	return resp.GetPartitions()[0]
}

func TestTrimmedRecordsStayWithTheHold(t *testing.T) {
	for name, tt := range map[string]struct {
		event func(heldTopic)
		lost  bool
	}{
		"a new leader":   {func(h heldTopic) { h.elect(h.id, 2, 1, 2) }, false},
		"a renewal":      {func(h heldTopic) { h.hold(7, time.Minute); pass(20 * time.Second) }, false},
		"the timeout":    {func(heldTopic) { pass(20 * time.Second) }, true},
		"a late renewal": {func(h heldTopic) { h.hold(7, 0); h.hold(7, time.Minute) }, true},
		"the next point": {func(h heldTopic) { h.hold(8, time.Minute) }, true},
		"a full disk": {func(h heldTopic) {
			h.commit(&metarecord.ConfigRecord{ResourceType: 4, Name: "log.dir.min.free.bytes", Value: new("1000000000000000000")})
			pass(2 * time.Second)
		}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHeldTopic(t, newCluster(t, 2, nil), "t")
			h.hold(7, 10*time.Second)
			h.trim()
			if d := h.describe(7); !d.GetHeld() || d.GetLogStartOffset() != 0 || d.GetHighWatermark() != 4 {
				t.Fatalf("got %v, want the offsets 0 to 3 held", d)
			}
			tt.event(h)
			got, err := h.node(1).ReadHeld(t.Context(), &storagev1.ReadHeldRequest{HoldId: 7, TopicId: h.id[:]})
			if err != nil || got.GetLost() != tt.lost || (len(got.GetRecords()) == 0) != tt.lost {
				t.Errorf("after %s: got %v, %v, want lost=%t", name, got, err, tt.lost)
			}
		})
	}
}

func TestALogIsHeldLateOnlyIfItHasLostNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		newHeldTopic(t, c, "early").hold(7, time.Minute)
		complete := newHeldTopic(t, c, "complete")
		trimmed := newHeldTopic(t, c, "trimmed")
		trimmed.trim()
		if a, b := complete.describe(7), trimmed.describe(7); !a.GetHeld() || b.GetHeld() {
			t.Errorf("got %v and %v, want only the first held", a, b)
		}
	})
}
