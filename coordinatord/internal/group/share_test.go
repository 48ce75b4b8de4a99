package group

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// equal compares a value by its default format.
func (w *world) equal(what string, got any, want string) {
	w.T.Helper()
	if text := fmt.Sprint(got); text != want {
		w.T.Fatalf("%s = %s, want %s", what, text, want)
	}
}

// refuses runs a command that must be refused with a code.
func (w *world) refuses(what string, c Command, want errcode.Code) {
	w.T.Helper()
	w.code(what, int16(refusal(reply[Reply](w, w.Do(c)))), want)
}

func (w *world) deleteCode(id string) int16 {
	return int16(reply[[]errcode.Code](w, w.Do(&DeleteGroups{IDs: []string{id}}))[0])
}

func shareBeat(member string, epoch int32, topics ...string) *ShareHeartbeat {
	return &ShareHeartbeat{Request: &kmsg.ShareGroupHeartbeatRequest{GroupID: "g", MemberID: member, MemberEpoch: epoch, SubscribedTopicNames: topics}}
}

// share sends a heartbeat, checks the epoch and the partitions in the response, and returns the operation.
func (w *world) share(hb *ShareHeartbeat, want string) *ShareOperation {
	w.T.Helper()
	r := reply[*ShareHeartbeatReply](w, w.Do(hb))
	got := fmt.Sprint(r.Response.MemberEpoch)
	if a := r.Response.Assignment; a != nil {
		got += ":"
		for _, t := range a.TopicPartitions {
			got += fmt.Sprint(w.image.Topic(t.TopicID).Name, t.Partitions)
		}
	}
	w.equal("response to "+hb.Request.MemberID, got, want)
	return r.Operation
}

// entries shows an operation as partition@start/stateEpoch.
func entries(op *ShareOperation) (list []string) {
	if op != nil {
		for _, e := range op.Entries {
			list = append(list, fmt.Sprintf("%d@%d/%d", e.Partition, e.StartOffset, e.StateEpoch))
		}
	}
	return list
}

// complete reports an operation, in which the first entry ended with err.
func (w *world) complete(op *ShareOperation, err error) int16 {
	results := slices.Clone(op.Entries)
	results[0].Err = err
	return int16(reply[errcode.Code](w, w.Do(&FinishShareOperation{Operation: op, Results: results})))
}

// shareWorld has a share group whose member a consumes both partitions of t at epoch 3.
func shareWorld(t *testing.T) *world {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2, "u": 1})
	w.complete(w.share(shareBeat("a", 0, "t"), "2:"), nil)
	w.share(shareBeat("a", 2), "3:t[0 1]")
	return w
}

func TestSharePartitionsAreAssignedOnceInitialized(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2})
	op := w.share(shareBeat("a", 0, "t"), "2:")
	w.equal("first operation", entries(op), "[0@-1/2 1@-1/2]")
	w.equal("operation while one runs", entries(w.share(shareBeat("a", 2), "2")), "[]")
	w.complete(op, errcode.CoordinatorNotAvailable.Err())
	lost := w.share(shareBeat("a", 2), "2")
	w.equal("retry after a partial failure", entries(lost), "[0@-1/2 1@-1/2]")
	w.After(30 * time.Second)
	op = w.share(shareBeat("a", 2), "2")
	w.code("superseded operation", w.complete(lost, nil), errcode.CoordinatorNotAvailable)
	w.complete(op, nil)
	w.reload()
	w.share(shareBeat("a", 2), "3:t[0 1]")
}

func TestAddedSharePartitionsStartAtZero(t *testing.T) {
	w := shareWorld(t)
	w.topics(map[string]int{"t": 3})
	op := w.share(shareBeat("a", 3), "4")
	w.equal("operation", entries(op), "[2@0/4]")
	w.complete(op, nil)
	w.share(shareBeat("a", 4), "5:t[0 1 2]")
}

func TestShareOperationIsDroppedWithItsIntent(t *testing.T) {
	w := shareWorld(t)
	w.Manual = true
	w.Do(shareBeat("a", 3, "u"))
	w.Fail(errcode.CoordinatorNotAvailable)
	w.Manual = false
	w.equal("operation after the rollback", entries(w.share(shareBeat("a", 3, "u"), "4:")), "[0@-1/4]")
}

func TestShareAssignmentIsCutToTheSubscription(t *testing.T) {
	w := shareWorld(t)
	w.assignmentInterval = time.Minute
	w.share(shareBeat("a", 3, "u"), "3:")
}

func TestShareMemberEpochs(t *testing.T) {
	w := shareWorld(t)
	w.share(shareBeat("a", 2, "t"), "3:t[0 1]")
	w.share(shareBeat("a", 0, "t"), "3:t[0 1]")
	w.refuses("old epoch", shareBeat("a", 1), errcode.FencedMemberEpoch)
	w.refuses("future epoch", shareBeat("a", 4), errcode.FencedMemberEpoch)
	w.refuses("stranger", shareBeat("b", 3), errcode.UnknownMemberId)
	w.m.config.ShareMaxSize = 1
	w.refuses("full group", shareBeat("b", 0, "t"), errcode.GroupMaxSizeReached)
}

func TestShareMembersExpireButNotTheirGroup(t *testing.T) {
	w := shareWorld(t)
	w.reload()
	w.After(3 * time.Hour)
	d := reply[[]kmsg.ShareGroupDescribeResponseGroup](w, w.Do(&DescribeShareGroups{IDs: []string{"g"}}))[0]
	w.equal("state and epochs", []any{d.GroupState, d.GroupEpoch, d.AssignmentEpoch}, "[Empty 4 4]")
	w.equal("list", reply[[]kmsg.ListGroupsResponseGroup](w, w.Do(&ListGroups{Types: TypeFilter("Share")})), "[{g share Empty share {map[]}}]")
}

func TestShareGroupKeepsItsID(t *testing.T) {
	w := shareWorld(t)
	w.share(shareBeat("a", -1), "-1")
	w.code("consumer heartbeat", int16(w.modern("g", "x", "t").try()), errcode.GroupIdNotFound)
	w.code("streams heartbeat", int16(w.thread("x1").try(nil)), errcode.GroupIdNotFound)
	w.code("JoinGroup", reply[*kmsg.JoinGroupResponse](w, w.client("g").sendJoin()).ErrorCode, errcode.InconsistentGroupProtocol)
	w.code("OffsetCommit", int16(w.commitOutside("g", "t", 0, 1)), errcode.GroupIdNotFound)
}

func TestShareResetBumpsTheStateEpoch(t *testing.T) {
	w := shareWorld(t)
	reset := &AlterShareOffsets{Group: "g", Entries: []sharestate.Entry{{
		TopicIDPartition: kafka.TopicIDPartition{TopicID: topicOf("t")}, State: sharestate.State{StartOffset: 7},
	}}}
	w.refuses("with a member", reset, errcode.NonEmptyGroup)
	w.share(shareBeat("a", -1), "-1")
	for _, want := range []string{"[0@7/5]", "[0@7/6]"} {
		op := reply[*ShareOperation](w, w.Do(reset))
		w.equal("operation", entries(op), want)
		w.refuses("during another reset", reset, errcode.CoordinatorLoadInProgress)
		w.complete(op, nil)
	}
}

func TestACutResetsAShareGroupWithMembers(t *testing.T) {
	w := shareWorld(t)
	reset := &AlterShareOffsets{Group: "g", Mirrored: true, Entries: []sharestate.Entry{{
		TopicIDPartition: kafka.TopicIDPartition{TopicID: topicOf("t")}, State: sharestate.State{StartOffset: 7},
	}}}
	w.refuses("without a cut", reset, errcode.NonEmptyGroup)
	set := func(key, value string) metarecord.Record {
		return &metarecord.ConfigRecord{ResourceType: mirror.ResourceType, ResourceName: mirror.TopicResource(topicOf("t")), Name: key, Value: &value}
	}
	d := metadata.NewDelta(w.image)
	if err := d.Apply(w.image.Offset()+1, 1, set(mirror.ValueKey, mirror.Encode(&mirror.Topic{State: mirror.Mirroring, Link: "new"})),
		set(mirror.PartitionKey(0), mirror.Encode(mirror.Partition{CutOffset: new(int64(7))}))); err != nil {
		t.Fatal(err)
	}
	w.image = d.Image()
	w.Do(&NewImage{Image: w.image})
	op := reply[*ShareOperation](w, w.Do(reset))
	w.equal("operation", entries(op), "[0@7/4]")
	w.complete(op, nil)
	w.refuses("by a client", &AlterShareOffsets{Group: "g", Entries: reset.Entries}, errcode.NonEmptyGroup)
}

func TestShareGroupDeletionResumesAfterACrash(t *testing.T) {
	w := shareWorld(t)
	w.share(shareBeat("a", -1), "-1")
	w.Do(&DeleteShareOffsets{Group: "g", All: true})
	w.reload()
	w.code("delete with state", w.deleteCode("g"), ShareStateRemains)
	op := reply[*ShareOperation](w, w.Do(&DeleteShareOffsets{Group: "g", All: true}))
	w.equal("partitions to delete", len(op.Entries), "2")
	w.complete(op, nil)
	w.code("delete", w.deleteCode("g"), errcode.None)
	w.equal("groups after loading", len(w.replay().groups), "0")
}

func TestShareInitializationWaitsForADeletion(t *testing.T) {
	w := shareWorld(t)
	w.share(shareBeat("a", -1), "-1")
	op := reply[*ShareOperation](w, w.Do(&DeleteShareOffsets{Group: "g", All: true}))
	w.equal("operation during the deletion", entries(w.share(shareBeat("b", 0, "t"), "5:")), "[]")
	w.complete(op, nil)
	w.equal("operation after it", entries(w.share(shareBeat("b", 5), "5")), "[0@-1/5 1@-1/5]")
}

func TestDeletedTopicsLeaveShareGroups(t *testing.T) {
	w := shareWorld(t)
	w.dropTopic("t")
	w.Do(&TopicsGone{Gone: func(name string, _ uuid.UUID) bool { return name == "t" }})
	w.share(shareBeat("a", 3), "4:")
	w.equal("partitions", reply[assignor.Partitions](w, w.Do(&ListSharePartitions{Group: "g"})), "map[]")
}
