package rules

import (
	"testing"

	"chancery.example/chancery.git/services/kafka/errcode"
)

const firstNodeCutOff = "s1>s2 s1>s3 s2>s1 s3>s1"

// withTwoInSync returns a network whose partition has the replicas 1, 2 and 3, of which 3 is out of sync.
func withTwoInSync(t *testing.T, minISR string) *network {
	n := newNetwork(t, twoOfEach)
	topic := assigned("t", []int32{1, 2, 3})
	topic.Configs = newTopic("", 0, 0, minInsyncReplicas, minISR).Configs
	n.mustCreate(topic)
	n.alterISR("t", 0, nil, 1, 2)
	return n
}

func TestACutOffLeaderIsReplacedOnlyIfThatIsSafeAndHelps(t *testing.T) {
	for _, c := range []struct {
		name, paths, minISR string
		before              func(*network)
		leader              int32
		elr                 []int32
	}{
		{"the others reach each other", firstNodeCutOff, "2", nil, 2, []int32{1}},
		{"the leader commits alone", firstNodeCutOff, "1", nil, 1, nil},
		{"a follower reaches the leader", "s1>s2 s2>s1", "2", nil, 1, []int32{2}},
		{"nobody reaches the eligible replica", firstNodeCutOff + " s3>s2", "2", nil, 1, []int32{2}},
		{"the others are too few", firstNodeCutOff, "3", nil, 1, []int32{2, 3}},
		{"no gateway reaches the eligible replica", firstNodeCutOff + " g1>s2 g2>s2", "2", nil, 1, []int32{2}},
		{"only the gateways miss the leader", "g1>s1 g2>s1", "2", nil, 1, []int32{2}},
		{"the third node is down", firstNodeCutOff, "2", func(n *network) { n.silent[member("s3")] = true }, 1, []int32{2}},
		{"the eligible replica has crashed", firstNodeCutOff, "2", func(n *network) {
			n.apply(Decision{Records: n.m.afterUncleanShutdown(2)})
		}, 1, nil},
		{"the minimum was lower", firstNodeCutOff, "1", func(n *network) {
			n.alter(incremental(topicResource, "t", alteration(minInsyncReplicas, opSet, "2")))
		}, 1, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := withTwoInSync(t, c.minISR)
			n.alterISR("t", 0, nil, 1)
			if c.before != nil {
				c.before(n)
			}
			n.cut(c.paths)
			n.run(30)
			n.wantPartition("t", 0, c.leader, []int32{c.leader}, c.elr)
		})
	}
}

// Each case leaves some paths on a long probation, and then cuts others.
func TestAPartitionUsesAPathOnProbationOnlyIfItCannotCommitOtherwise(t *testing.T) {
	const thirdNodeCutOff = "s1>s3 s2>s3 s3>s1 s3>s2"
	for _, c := range []struct {
		name, flapping, paths, minISR string
		isr                           []int32
		leader                        int32
	}{
		{"to an in-sync replica", thirdNodeCutOff, firstNodeCutOff, "2", []int32{1, 2}, 2},
		{"to an eligible replica", thirdNodeCutOff, firstNodeCutOff, "2", []int32{1}, 2},
		{"from the gateways to an in-sync replica", "g1>s2 g2>s2", firstNodeCutOff, "2", []int32{1, 2}, 2},
		{"from the gateways to an eligible replica", "g1>s2 g2>s2", firstNodeCutOff, "2", []int32{1}, 2},
		{"from the gateways to the leader", "g1>s1 g2>s1", "s1>s2 s3>s2", "2", []int32{1, 2}, 1},
		{"the leader commits alone", thirdNodeCutOff, firstNodeCutOff, "1", []int32{1, 2}, 1},
		{"the leader has such a path too", thirdNodeCutOff, "s1>s2 s2>s1", "2", []int32{1}, 1},
		{"the path is down again", thirdNodeCutOff, firstNodeCutOff + " s3>s2", "2", []int32{1}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := withTwoInSync(t, c.minISR)
			n.alterISR("t", 0, nil, c.isr...)
			for range 4 {
				n.cut(c.flapping)
				n.run(5)
				n.cut("")
				n.run(2)
			}
			n.cut(c.paths)
			n.run(15)
			settled := n.partition("t", 0)
			n.run(30)
			if got := n.partition("t", 0); settled.Leader != c.leader || got.LeaderEpoch != settled.LeaderEpoch {
				t.Errorf("got %+v and then %+v, want the leader %d in both", settled, got, c.leader)
			}
		})
	}
}

func TestALeaderStaysWhileTheReportsAboutItsSuccessorMayBeMissing(t *testing.T) {
	n := withTwoInSync(t, "2")
	n.alterISR("t", 0, nil, 1)
	n.cut("s2>s1 s3>s1")
	n.run(5)
	n.cut("s2>s1 s3>s1 s1>s2 s3>s2")
	n.run(30)
	n.wantPartition("t", 0, 1, []int32{1}, []int32{2})
}

func TestAReplacedLeaderReturnsOnlyThroughTheISR(t *testing.T) {
	n := withTwoInSync(t, "2")
	n.alterISR("t", 0, nil, 1)
	epoch := n.partition("t", 0).LeaderEpoch
	for range 5 {
		n.cut(firstNodeCutOff)
		n.run(12)
		n.cut("")
		n.run(20)
	}
	n.run(240)
	if got := n.partition("t", 0).LeaderEpoch - epoch; got != 1 {
		t.Fatalf("flapping links changed the leader %d times, want once", got)
	}
	n.alterISR("t", 0, nil, 1, 2, 3)
	n.run(1)
	n.wantPartition("t", 0, 1, []int32{1, 2, 3}, nil)
}

func TestALeaderMustKnowTheMinimumToFallBelowIt(t *testing.T) {
	for _, failover := range []bool{false, true} {
		n := withTwoInSync(t, "1")
		n.alter(incremental(topicResource, "t", alteration(minInsyncReplicas, opSet, "2")))
		if failover {
			n.m.Reset(n.m.Image(), n.loader.NextOffset(), n.now)
		}
		if got := n.alterISR("t", 0, nil, 1); got != errcode.OperationNotAttempted {
			t.Fatalf("failover=%t: got %s for a leader with late metadata, want OPERATION_NOT_ATTEMPTED", failover, got.Name())
		}
		n.beat(1, nil)
		n.alterISR("t", 0, nil, 1)
		n.wantPartition("t", 0, 1, []int32{1}, []int32{2})
	}
}
