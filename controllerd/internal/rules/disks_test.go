package rules

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// diskStates lists nodes by what they say about their only directory, and about partition 0 of the topic t.
type diskStates struct{ hung, recovering, damaged, silent []int32 }

// report lets nodes 1 to 3 send a heartbeat in each of some seconds.
func (w *world) report(seconds int, states diskStates) {
	w.t.Helper()
	for range seconds {
		w.advance(time.Second)
		for _, id := range without([]int32{1, 2, 3}, states.silent) {
			var d heartbeat.Disks
			if slices.Contains(states.hung, id) {
				d.Hung = []uuid.UUID{w.dirs[id]}
			}
			if slices.Contains(states.recovering, id) {
				d.Recovering = []uuid.UUID{w.dirs[id]}
			}
			if slices.Contains(states.damaged, id) {
				d.Damaged = []kafka.TopicIDPartition{{TopicID: w.m.Image().TopicByName("t").ID}}
			}
			w.beat(id, func(r *kmsg.BrokerHeartbeatRequest) { heartbeat.SetDisks(r, d) })
			balance, _ := w.m.BalanceLeaders()
			w.apply(balance)
			if err := w.check(); err != nil {
				w.t.Fatal(err)
			}
		}
	}
}

func newDiskWorld(t *testing.T) *world {
	w := newWorld(t, map[string]string{"min.insync.replicas": "2"})
	w.up(1, 2, 3)
	w.mustCreate(assigned("t", []int32{1, 2, 3}), assigned("alone", []int32{1}))
	return w
}

func TestTroubledDisksMoveReplicas(t *testing.T) {
	all := []int32{1, 2, 3}
	for name, c := range map[string]struct {
		states   diskStates
		leader   int32
		isr, elr []int32
	}{
		"the leader hangs":               {diskStates{hung: []int32{1}}, 2, []int32{2, 3}, nil},
		"a follower hangs":               {diskStates{hung: []int32{2}}, 1, []int32{1, 3}, nil},
		"two hang":                       {diskStates{hung: []int32{1, 2}}, 3, []int32{3}, []int32{2}},
		"all hang":                       {diskStates{hung: all}, 1, all, nil},
		"the others are silent":          {diskStates{hung: []int32{1}, silent: []int32{2, 3}}, 1, all, nil},
		"the leader is recovering":       {diskStates{recovering: []int32{1}}, 1, all, nil},
		"the next one is damaged":        {diskStates{hung: []int32{1}, damaged: []int32{2}}, 3, []int32{2, 3}, nil},
		"the others are damaged":         {diskStates{hung: []int32{1}, damaged: []int32{2, 3}}, 2, []int32{2, 3}, nil},
		"the leader is damaged":          {diskStates{damaged: []int32{1}}, 2, all, nil},
		"a follower is damaged":          {diskStates{damaged: []int32{3}}, 1, all, nil},
		"the first two are both damaged": {diskStates{damaged: []int32{1, 2}}, 3, all, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := newDiskWorld(t)
			w.report(5, c.states)
			w.wantPartition("t", 0, c.leader, c.isr, c.elr)
			w.wantPartition("alone", 0, 1, []int32{1}, nil)
		})
	}
}

func TestDisksThatHangTogetherMoveNothing(t *testing.T) {
	w := newDiskWorld(t)
	w.report(2, diskStates{hung: []int32{1}})
	w.report(20, diskStates{hung: []int32{1, 2, 3}})
	w.report(2, diskStates{hung: []int32{1}, recovering: []int32{2, 3}})
	w.report(5, diskStates{recovering: []int32{1}})
	if p := w.partition("t", 0); p.PartitionEpoch != 0 {
		t.Errorf("got %+v, want an unchanged partition", *p)
	}
}

func TestLeadershipReturnsOnceTheDiskIsTrusted(t *testing.T) {
	w := newDiskWorld(t)
	w.report(5, diskStates{hung: []int32{1}})
	if got := w.alterISR("t", 0, nil, 2, 3, 1); got != errcode.IneligibleReplica {
		t.Errorf("a hung replica joins the ISR: got %s, want INELIGIBLE_REPLICA", got.Name())
	}
	w.mustCreate(assigned("new", []int32{1, 2, 3}))
	w.wantPartition("new", 0, 2, []int32{1, 2, 3}, nil)
	w.report(1, diskStates{recovering: []int32{1}})
	w.alterISR("t", 0, nil, 2, 3, 1)
	w.report(5, diskStates{recovering: []int32{1}})
	w.wantPartition("t", 0, 2, []int32{2, 3, 1}, nil)
	w.beat(1, nil) // No balancing is needed.
	w.finishHandovers()
	w.wantPartition("t", 0, 1, []int32{2, 3, 1}, nil)
}

func TestElectionsPreferFitReplicas(t *testing.T) {
	w := newDiskWorld(t)
	w.report(10, diskStates{damaged: []int32{2}, silent: []int32{1}})
	w.fence()
	w.wantPartition("t", 0, 3, []int32{2, 3}, nil)
}
