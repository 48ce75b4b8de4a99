package rules

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka"
)

func (w *world) mustChangeBalancer(change balance.Change) {
	w.t.Helper()
	d, err := w.m.ChangeBalancer(&change)
	if err != nil {
		w.t.Fatal(err)
	}
	w.apply(d)
}

// worldWithDemotedNode has node 1 demoted, after it has led the topic t.
func worldWithDemotedNode(t *testing.T) *world {
	w := worldOfThree(t)
	w.mustCreate(assigned("t", []int32{1, 2, 3}), assigned("alone", []int32{1}))
	w.mustChangeBalancer(balance.Change{Demote: []int32{1}})
	w.beat(1, nil)
	w.wantPartition("t", 0, 1, []int32{1, 2, 3}, nil) // Its notice comes first.
	w.finishHandovers()
	w.wantPartition("t", 0, 2, []int32{1, 2, 3}, nil)
	w.wantPartition("alone", 0, 1, []int32{1}, nil)
	return w
}

func TestADemotedNodeGetsNoLeadershipUntilThatIsUndone(t *testing.T) {
	w := worldWithDemotedNode(t)
	if resp := w.electPreferred(); len(resp.Topics) > 0 {
		t.Errorf("got %+v, want no election to be needed", resp.Topics)
	}
	d, _ := w.m.BalanceLeaders()
	w.apply(d)
	w.finishHandovers()
	w.wantPartition("t", 0, 2, []int32{1, 2, 3}, nil)
	w.mustCreate(assigned("new", []int32{1, 2, 3}))
	w.wantPartition("new", 0, 2, []int32{1, 2, 3}, nil)
	w.silence(2)
	w.wantPartition("t", 0, 3, []int32{1, 3}, nil)

	w.mustChangeBalancer(balance.Change{Undemote: []int32{1}})
	w.beat(1, nil)
	w.finishHandovers()
	w.wantPartition("t", 0, 1, []int32{1, 3}, nil)
	w.beat(1, nil)
	if len(w.m.undemoted) > 0 {
		t.Errorf("got %v, want nothing more to be owed", w.m.undemoted)
	}
}

func TestLeadershipsReturnBeforeTheControllerHasSeenTheNodeDemoted(t *testing.T) {
	w := worldWithDemotedNode(t)
	clear(w.m.undemoted) // So it is after a failover.
	w.mustChangeBalancer(balance.Change{Undemote: []int32{1}})
	w.beat(1, nil)
	w.finishHandovers()
	w.wantPartition("t", 0, 1, []int32{1, 2, 3}, nil)
}

func TestADemotedNodeLeadsWhereNoOtherCan(t *testing.T) {
	w := worldWithDemotedNode(t)
	w.silence(3)
	w.beat(2, func(req *kmsg.BrokerHeartbeatRequest) {
		heartbeat.SetDisks(req, heartbeat.Disks{Damaged: []kafka.TopicIDPartition{{TopicID: w.m.Image().TopicByName("t").ID}}})
	})
	w.wantPartition("t", 0, 1, []int32{1, 2}, nil)
	w.beat(1, nil)
	w.finishHandovers()
	w.wantPartition("t", 0, 1, []int32{1, 2}, nil)
}
