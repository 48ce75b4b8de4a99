package rules

import (
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

func (w *world) reassign(partition int32, replicas ...int32) errcode.Code {
	return w.outcomeFor("User:admin", &kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: replicas}},
	}}})
}

func TestOnlyAnAcceptedMoveIsPinnedAndListed(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	id := w.mustCreate(newTopic("t", 1, 1)).ID
	w.up(2)
	list := &kmsg.ListPartitionReassignmentsRequest{Topics: []kmsg.ListPartitionReassignmentsRequestTopic{
		{Topic: "unknown"}, {Topic: "t", Partitions: []int32{0}},
	}}
	for _, c := range []struct {
		partition, to int32
		want          errcode.Code
	}{{1, 2, errcode.UnknownTopicOrPartition}, {0, 99, errcode.InvalidReplicaAssignment}, {0, 2, errcode.None}} {
		got := w.reassign(c.partition, c.to)
		pins := string(w.m.balancing.stored().Topic(id).Pins)
		listed := w.m.ListPartitionReassignments(list, "").Reply.(*kmsg.ListPartitionReassignmentsResponse).Topics
		if accepted := c.want == errcode.None; got != c.want || (pins != "") != accepted || (len(listed) == 1) != accepted {
			t.Errorf("%+v: got %s, the pins %q and the list %v", c, got.Name(), pins, listed)
		}
	}
}

func TestACancelledMoveLeavesTheOriginalReplicas(t *testing.T) {
	w := worldOfThree(t)
	w.mustCreate(assigned("t", []int32{1}))
	w.moveTo(2)
	w.moveTo()
	if p := w.partition("t", 0); !slices.Equal(p.Replicas, []int32{1}) || p.IsReassigning() {
		t.Errorf("got %+v, want only node 1", p)
	}
}

func TestACancellationDropsTheOnlyReplicaInSyncOnlyIfUncleanElectionsAreAllowed(t *testing.T) {
	for _, unclean := range []bool{false, true} {
		w := newWorld(t, map[string]string{"unclean.leader.election.enable": strconv.FormatBool(unclean)})
		w.up(1, 2, 3)
		w.mustCreate(assigned("t", []int32{1}))
		w.moveTo(2, 3)
		w.alterISR("t", 0, nil, 1, 2)
		w.silence(1)
		code := w.reassign(0)
		if got := w.partition("t", 0).Replicas; slices.Contains(got, 2) == unclean {
			t.Errorf("unclean=%t: got %s and the replicas %v, of which only node 2 was in sync", unclean, code.Name(), got)
		}
	}
}
