package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// pair forms a stable classic group of two, of which the first is the static member i, and returns the second.
func (w *world) pair(first, second string) *client {
	a := w.client("g").static("i").alone(w.assigned())
	b := w.client("g")
	b.sendJoin()
	a.sendJoin()
	a.joined()
	b.joined()
	a.sendSync(map[string]string{a.id: first, b.id: second})
	a.synced(first)
	b.sendSync(nil)
	b.synced(second)
	return b
}

// successor is static member i after a restart with the consumer protocol. Its subscription is the same, and so bumps no epoch.
func (w *world) successor() *modern {
	c := w.modern("g", "new", "t")
	c.instance = new("i")
	return c
}

func TestUpgradeOfACompleteAssignmentMovesNothing(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 4})
	b := w.pair(w.assigned(0), w.assigned(1, 2, 3))
	w.successor().beat().has(2, "t[0]")
	w.code("heartbeat", int16(b.heartbeat()), errcode.None)
}

func TestUpgradeAssignsPartitionsWithoutAnOwner(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2})
	w.client("g").static("i").alone(w.assigned(0))
	w.successor().beat().has(2, "t[0 1]")
}

func TestUpgradeDropsPartitionsThatDoNotExist(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2})
	w.client("g").static("i").alone(w.assigned(-1, 0, 1, 2))
	w.successor().beat().has(1, "t[0 1]")
}

func TestUpgradeGivesAPartitionOneOwner(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2})
	b := w.pair(w.assigned(0), w.assigned(0, 1))
	w.successor().beat().has(3, "t[0]")
	w.code("heartbeat", int16(b.heartbeat()), errcode.RebalanceInProgress)
	w.equal("the other member", b.step(t), "[1]")
}

func TestUpgradeWaitsForAPartitionThatIsBeingRevoked(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2})
	old := w.client("g")
	old.keeps = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "t", Partitions: []int32{0, 1}}}
	old.alone(w.assigned(0))
	a := w.modern("g", "a", "t").beat()
	w.equal("before the revocation", heldPartitions(a), "[]")
	w.code("heartbeat", int16(old.heartbeat()), errcode.RebalanceInProgress)
	w.equal("the former owner", old.stepWith(t, ownedSubscription(0)), "[0]")
	w.equal("after the revocation", heldPartitions(a.beat()), "[t1]")
}

func TestUpgradeKnowsTheOwnersAfterAnInterruptedRebalance(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 3})
	old := w.client("g").alone(w.assigned(0, 1, 2))
	old.sendJoin()
	old.joined()
	w.state("g", "CompletingRebalance")
	w.client("g").sendJoin()
	w.state("g", "PreparingRebalance")
	w.equal("the new member", heldPartitions(w.modern("g", "a", "t").beat()), "[]")
}

func TestUpgradeOfARebalancingGroupComputesATarget(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2})
	w.client("g").static("i").alone(w.assigned(0, 1))
	w.client("g").sendJoin()
	w.successor().beat()
	w.consumersAre("g", "Reconciling", 2, 2)
}

func TestUpgradeBeforeTheFirstGeneration(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2})
	w.client("g").static("i").sendJoin()
	w.state("g", "PreparingRebalance")
	w.successor().beat().has(2, "t[0 1]")
}

func TestUpgradeOfAMemberWithoutTheSelectedAssignor(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2})
	old := w.client("g")
	old.protocols = []string{"range", "sticky"}
	old.alone(w.assigned(0, 1))
	late := w.client("g")
	late.protocols = []string{"sticky"}
	late.sendJoin()
	w.modern("g", "a", "t").beat()
	w.equal("members", w.consumers("g").Size(), "3")
}

func TestSyncGroupRightAfterAnUpgradeNamesTheSelectedAssignor(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2})
	a := w.client("g")
	a.protocols = []string{"range", "sticky"}
	a.alone(w.assigned(0, 1))
	b := w.client("g")
	b.protocols = []string{"sticky"}
	b.sendJoin()
	a.sendJoin()
	selected := a.joined().Protocol
	w.modern("g", "c", "t").beat()
	req := &kmsg.SyncGroupRequest{Version: 5, Group: "g", MemberID: a.id, Generation: a.generation, ProtocolType: &a.kind, Protocol: selected}
	w.code("SyncGroup", reply[*kmsg.SyncGroupResponse](w, w.Do(&Sync{Request: req})).ErrorCode, errcode.RebalanceInProgress)
}

func TestARefusedJoinKeepsAnEmptyConsumerGroup(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2})
	w.modern("g", "a", "t").beat().leave(-1)
	stale := w.client("g")
	stale.id = "of-a-former-group"
	w.code("JoinGroup", reply[*kmsg.JoinGroupResponse](w, stale.sendJoin()).ErrorCode, errcode.UnknownMemberId)
	w.equal("state", w.describeConsumers("g").State, "Empty")
}
