package rules

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
)

func TestRemovalsAreOnRecordUntilTheirNodeHasSeenThem(t *testing.T) {
	for name, forget := range map[string]func(*world){
		"the node applies them":    func(w *world) { w.beat(3, nil) },
		"the metadata is restored": func(w *world) { w.apply(w.m.RaiseEpochs()) },
		"the node is unregistered": func(w *world) { w.apply(w.m.UnregisterBroker(&kmsg.UnregisterBrokerRequest{BrokerID: 3})) },
	} {
		w := newWorld(t, nil)
		w.up(1, 2, 3)
		moved := w.mustCreate(assigned("t", []int32{1, 3}))
		deleted := w.mustCreate(assigned("old", []int32{3}, []int32{3}))
		before := w.m.Image().Offset()
		w.moveTo(1)
		w.deleteTopic("old")
		w.followUp()
		w.beat(3, func(req *kmsg.BrokerHeartbeatRequest) { req.CurrentMetadataOffset = before })
		w.beat(3, func(req *kmsg.BrokerHeartbeatRequest) { req.OfflineLogDirs = [][16]byte{{1}} })
		got := metadata.Removals(w.m.Image(), 3)
		move := got[kafka.TopicIDPartition{TopicID: moved.ID}]
		deletion := got[kafka.TopicIDPartition{TopicID: deleted.ID, Partition: metadata.WholeTopic}]
		if len(got) != 2 || move.LeaderEpoch != w.partition("t", 0).LeaderEpoch || deletion.Offset <= before {
			t.Errorf("got the removals %v, want the move and the deletion", got)
		}
		if delta, err := metadata.Empty(testClusterID).Apply(1000, 1, restored(w.m.Image()).Records...); err != nil {
			t.Fatal(err)
		} else if got := metadata.Removals(delta.Image(), 3); len(got) != 0 {
			t.Errorf("got the removals %v from a backup, want none", got)
		}
		forget(w)
		if got := metadata.Removals(w.m.Image(), 3); len(got) != 0 {
			t.Errorf("%s: got the removals %v, want none", name, got)
		}
	}
}
