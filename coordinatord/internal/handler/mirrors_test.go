package handler

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/group"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const wait = errcode.CoordinatorLoadInProgress

// enter puts the topic "a" into a state, under a link that follows the groups "app.*". The topic "b" is ordinary.
func (c *cluster) enter(state mirror.State) {
	c.t.Helper()
	link := &mirror.Link{Name: "old", Groups: mirror.Selection{Include: []string{"app.*"}}}
	other := uuid.UUID{0: 8, 15: 8}
	value := func(resource, text string) metarecord.Record {
		return &metarecord.ConfigRecord{ResourceType: mirror.ResourceType, ResourceName: resource, Name: mirror.ValueKey, Value: &text}
	}
	d := metadata.NewDelta(c.image)
	err := d.Apply(c.image.Offset()+1, 1, value(mirror.LinkPrefix+link.Name, mirror.Encode(link)),
		value(mirror.TopicResource(topicID), mirror.Encode(&mirror.Topic{State: state, Link: link.Name, SinceMs: c.now.UnixMilli()})),
		&metarecord.FeatureLevelRecord{Name: feature.GroupVersion, FeatureLevel: 1},
		&metarecord.TopicRecord{Name: "b", TopicID: other},
		&metarecord.PartitionRecord{TopicID: other, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1})
	if err != nil {
		c.t.Fatal(err)
	}
	c.image = d.Image()
	c.Do(c.t.Context(), 0, 0, &group.NewImage{Image: c.image})
}

func (c *cluster) commitAs(principal, groupID string, generation int32, topic string, offset int64) int16 {
	c.t.Helper()
	req := commitRequest(groupID, "", generation, place{topic: topic, offset: offset})
	resp := &kmsg.OffsetCommitResponse{Version: 9}
	req.Version = 9
	if generation >= 0 {
		req.MemberID = "of-the-source"
	}
	reply, err := c.h.Handle(c.t.Context(), 0, &commonv1.Envelope{ApiKey: int32(req.Key()), ApiVersion: 9, Body: req.AppendTo(nil), Trusted: true, Principal: principal})
	if err != nil || resp.ReadFrom(reply.GetBody()) != nil {
		c.t.Fatalf("OffsetCommit: %v", err)
	}
	return resp.Topics[0].Partitions[0].ErrorCode
}

func (c *cluster) joinFor(groupID, topic string) int16 {
	req := joinRequest(groupID, "")
	req.Protocols[0].Metadata = (&kmsg.ConsumerMemberMetadata{Topics: []string{topic}}).AppendTo(nil)
	return send[*kmsg.JoinGroupResponse](c, 3, req).ErrorCode
}

func (c *cluster) beatFor(groupID string, epoch int32, regex *string) int16 {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group = groupID
	req.MemberID = "m"
	req.MemberEpoch = epoch
	req.RebalanceTimeoutMillis = 1000
	req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	req.SubscribedTopicRegex = regex
	return send[*kmsg.ConsumerGroupHeartbeatResponse](c, 1, req).ErrorCode
}

func TestFollowedGroupsWaitForAPromotion(t *testing.T) {
	for _, state := range []mirror.State{mirror.Promoting, mirror.Sealed} {
		c := newCluster(t)
		c.enter(mirror.Mirroring)
		c.code("a join while mirroring", c.joinFor("app-local", "a"), errcode.None)
		c.enter(state)
		c.code("the service's commit", c.commitAs("", "app", -1, "a", 5), errcode.None)
		c.code("the service's commit to a group with members", c.commitAs("", "app-local", -1, "a", 5), errcode.UnknownMemberId)
		c.code("a client's commit", c.commitAs("User:admin", "app", -1, "a", 6), wait)
		c.code("a fetch", send[*kmsg.OffsetFetchResponse](c, 7, fetchRequest("app", place{topic: "a"})).ErrorCode, wait)
		c.code("a fetch of all", send[*kmsg.OffsetFetchResponse](c, 7, fetchRequest("app")).ErrorCode, wait)
		c.code("a join", c.joinFor("app-new", "a"), wait)
		c.code("a join of a group with offsets there", c.joinFor("app", "b"), wait)
		c.code("a join by pattern", c.beatFor("app-new", 0, new("a.*")), wait)
		c.code("the heartbeat of the source's member", c.beatFor("app", 7, nil), wait)
		c.code("one that comes before the group's offsets", c.beatFor("app-new", 7, nil), wait)
		c.code("a classic one that does", send[*kmsg.HeartbeatResponse](c, 3, heartbeatRequest("app-new", "m", 7)).ErrorCode, errcode.None)
		c.code("its classic heartbeat", send[*kmsg.HeartbeatResponse](c, 3, heartbeatRequest("app", "m", 7)).ErrorCode, errcode.None)

		c.code("a fetch of a group with members", send[*kmsg.OffsetFetchResponse](c, 7, fetchRequest("app-local", place{topic: "a"})).ErrorCode, errcode.None)
		c.code("a join for another topic", c.joinFor("app-other", "b"), errcode.None)
		c.code("a join of a group that is not followed", c.joinFor("other", "a"), errcode.None)

		c.enter(mirror.Promoted)
		c.code("a late commit of the service", c.commitAs("", "app", -1, "a", 4), errcode.PolicyViolation)
		if got := fetched(c, 7, send[*kmsg.OffsetFetchResponse](c, 7, fetchRequest("app", place{topic: "a"}))).Offset; got != 5 {
			t.Errorf("got the offset %d, want 5", got)
		}
		c.now = c.now.Add(time.Minute) // The members of the source's group have had their time.
		c.code("a join afterwards", c.joinFor("app", "a"), errcode.None)
	}
}

func TestMembersOfTheSourcesGroupCarryOn(t *testing.T) {
	c := newCluster(t)
	c.enter(mirror.Promoted)
	c.code("a heartbeat", c.beatFor("app", 7, nil), errcode.UnknownMemberId)
	c.code("a heartbeat for a group that is not followed", c.beatFor("other", 7, nil), errcode.GroupIdNotFound)
	c.code("a commit", c.commitAs("User:a", "app", 7, "a", 9), errcode.None)
	c.code("a commit that goes back", c.commitAs("User:a", "app", 7, "a", 8), errcode.UnknownMemberId)
	c.code("a commit for another topic", c.commitAs("User:a", "app-2", 7, "b", 9), errcode.UnknownMemberId)
	c.now = c.now.Add(time.Hour)
	c.code("a commit much later", c.commitAs("User:a", "app-3", 7, "a", 10), errcode.UnknownMemberId)
	c.enter(mirror.FailedOver)
	c.code("a commit after a failover", c.commitAs("User:a", "app-3", 7, "a", 10), errcode.UnknownMemberId)
}

func TestMembersOfTheSourcesGroupCommitBeforeAnyGetsPartitions(t *testing.T) {
	arrive := func() *cluster {
		c := newCluster(t)
		c.enter(mirror.Sealed)
		c.code("the service's commit", c.commitAs("", "app", -1, "a", 5), errcode.None)
		c.enter(mirror.Promoted)
		return c
	}
	join := func(c *cluster) int16 {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group = "app"
		req.MemberID = "m"
		req.RebalanceTimeoutMillis = 1000
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		req.SubscribedTopicNames = []string{"a"}
		return send[*kmsg.ConsumerGroupHeartbeatResponse](c, 1, req).ErrorCode
	}
	classicBeat := func(c *cluster) int16 {
		return send[*kmsg.HeartbeatResponse](c, 3, heartbeatRequest("app", "of-the-source", 7)).ErrorCode
	}
	c := arrive()
	c.code("a classic heartbeat", classicBeat(c), errcode.RebalanceInProgress)
	c.now = c.now.Add(time.Hour)
	c.code("one much later", classicBeat(c), errcode.UnknownMemberId)

	c = arrive()
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group = "app"
	req.MemberID = "m"
	req.MemberEpoch = 7
	req.RebalanceTimeoutMillis = -1
	if resp := send[*kmsg.ConsumerGroupHeartbeatResponse](c, 1, req); resp.ErrorCode != 0 || resp.MemberEpoch != 7 || resp.Assignment == nil || len(resp.Assignment.Topics) > 0 {
		t.Errorf("got %+v, want the same epoch and an empty assignment", resp)
	}
	c.code("a heartbeat without partitions", c.beatFor("app", 7, nil), errcode.UnknownMemberId)
	c.code("the first join", join(c), wait)
	c.code("the commit of a slower member", c.commitAs("User:a", "app", 7, "a", 9), errcode.None)
	c.now = c.now.Add(10 * time.Second)
	c.code("a join after the handover", join(c), errcode.None)
	c.code("a commit after the handover", c.commitAs("User:a", "app", 7, "a", 10), errcode.UnknownMemberId)

	c = arrive()
	c.code("a join of a group that was not running", join(c), errcode.None)
}

func TestACooperativeMemberOfTheSourcesGroupKeepsItsID(t *testing.T) {
	for name, row := range map[string]struct {
		state      mirror.State
		after      time.Duration
		hasMembers bool
		want       errcode.Code
	}{
		"after a promotion":           {state: mirror.Promoted, want: errcode.None},
		"after the handover":          {state: mirror.Promoted, after: 10 * time.Second, want: errcode.UnknownMemberId},
		"when others have partitions": {state: mirror.Promoted, hasMembers: true, want: errcode.UnknownMemberId},
		"after a failover":            {state: mirror.FailedOver, want: errcode.UnknownMemberId},
	} {
		c := newCluster(t)
		c.enter(mirror.Sealed)
		c.code("the service's commit", c.commitAs("", "app", -1, "a", 5), errcode.None)
		c.enter(row.state)
		c.now = c.now.Add(row.after)
		if row.hasMembers {
			c.member("app")
		}
		req := joinRequest("app", "of-the-source")
		req.RebalanceTimeoutMillis = 0 // It does not wait for the other members.
		if resp := send[*kmsg.JoinGroupResponse](c, 5, req); errcode.Code(resp.ErrorCode) != row.want || resp.MemberID != req.MemberID {
			t.Errorf("%s: got %+v, want %v", name, resp, row.want)
		}
	}
}

func TestAMembersCommitDuringAPromotionIsKept(t *testing.T) {
	c := newCluster(t)
	wantOffset := func(want int64) {
		t.Helper()
		if got := fetched(c, 7, send[*kmsg.OffsetFetchResponse](c, 7, fetchRequest("app", place{topic: "a"}))).Offset; got != want {
			t.Errorf("got the offset %d, want %d", got, want)
		}
	}
	c.enter(mirror.Promoting)
	c.code("the service's commit", c.commitAs("", "app", -1, "a", 5), errcode.None)
	c.code("a member's commit", c.commitAs("User:a", "app", 7, "a", 9), errcode.None)
	c.code("one that goes back", c.commitAs("User:a", "app", 7, "a", 8), wait)
	c.code("the service's last commit", c.commitAs("", "app", -1, "a", 6), errcode.None)
	c.enter(mirror.Promoted)
	wantOffset(9)

	c.enter(mirror.Sealed)
	c.code("a member's commit during a failover", c.commitAs("User:a", "app", 7, "a", 10), wait)
	c.code("the service's move to the log's end", c.commitAs("", "app", -1, "a", 7), errcode.None)
	c.enter(mirror.FailedOver)
	wantOffset(7)
}

func TestOffsetsInAFencedTopicComeToAStandstill(t *testing.T) {
	c := newCluster(t)
	c.enter(mirror.Fenced)
	c.code("within the grace", c.commitAs("User:a", "g", -1, "a", 5), errcode.None)
	transactional := &group.CommitInTransaction{Trusted: true, CommitOffsets: group.CommitOffsets{
		Group: "g", Generation: -1, Offsets: []group.OffsetToCommit{{Key: kafka.TopicPartition{Topic: "a"}, Offset: 6}},
	}}
	reply, _ := c.Do(t.Context(), 0, 0, transactional)
	c.code("in a transaction", int16(reply.(group.TxnCommitReply).Code), wait)
	c.now = c.now.Add(mirror.FenceGrace)
	c.code("after the grace", c.commitAs("User:a", "g", -1, "a", 6), wait)
	c.code("the same offset", c.commitAs("User:a", "g", -1, "a", 5), errcode.None)
	c.code("another topic", c.commitAs("User:a", "g", -1, "b", 6), errcode.None)
}

func TestShareOffsetsOfAnEndingMirror(t *testing.T) {
	for _, row := range []struct {
		state   mirror.State
		service bool
		want    errcode.Code
	}{{mirror.Sealed, true, errcode.None}, {mirror.Sealed, false, wait}, {mirror.Promoted, true, errcode.PolicyViolation}, {mirror.Promoted, false, errcode.None}} {
		c := newCluster(t)
		c.enter(row.state)
		entries := []sharestate.Entry{{TopicIDPartition: kafka.TopicIDPartition{TopicID: topicID}}}
		reply, _ := c.Do(t.Context(), 0, 0, &group.AlterShareOffsets{Group: "app", Entries: entries, Image: c.image, Mirrored: row.service})
		if err, _ := reply.(error); errcode.Of(err) != row.want {
			t.Errorf("%+v: got %v", row, err)
		}
	}
}

func TestNoTransactionGetsAPartitionThatTakesNoWrites(t *testing.T) {
	for state, want := range map[mirror.State][]errcode.Code{
		mirror.Paused: {errcode.PolicyViolation, errcode.OperationNotAttempted}, mirror.Sealed: {wait, wait}, mirror.Fenced: {wait, wait},
		mirror.Promoted: {errcode.None, errcode.None},
	} {
		c := newCluster(t)
		got := make([]errcode.Code, 2)
		c.enter(state)
		if refused := refuseMirrors(c.image, []kafka.TopicPartition{{Topic: "a"}, {Topic: "b"}}, got); !slices.Equal(got, want) || refused == (got[0] == errcode.None) {
			t.Errorf("%s: got %v (refused: %t), want %v", state, got, refused, want)
		}
	}
}

// cutAt makes the topic "a" a mirror that is dropping the records from an offset on.
func (c *cluster) cutAt(offset int64) {
	c.t.Helper()
	c.enter(mirror.Mirroring)
	d := metadata.NewDelta(c.image)
	err := d.Apply(c.image.Offset()+1, 1, &metarecord.ConfigRecord{
		ResourceType: mirror.ResourceType, ResourceName: mirror.TopicResource(topicID), Name: mirror.PartitionKey(0),
		Value: new(mirror.Encode(mirror.Partition{CutOffset: &offset})),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.image = d.Image()
	c.Do(c.t.Context(), 0, 0, &group.NewImage{Image: c.image})
}

func TestACutMovesBackAGroupWithMembers(t *testing.T) {
	c := newCluster(t)
	c.enter(mirror.Mirroring)
	c.code("the offset", c.commitAs("User:a", "app", -1, "a", 130), errcode.None)
	c.code("a member", c.joinFor("app", "a"), errcode.None)
	c.code("without a cut", c.commitAs("", "app", -1, "a", 100), errcode.UnknownMemberId)
	c.cutAt(100)
	c.code("a client", c.commitAs("User:a", "app", -1, "a", 100), errcode.UnknownMemberId)
	c.code("another offset", c.commitAs("", "app", -1, "a", 90), errcode.UnknownMemberId)
	c.code("to the cut", c.commitAs("", "app", -1, "a", 100), errcode.None)
	c.code("beyond the cut", c.commitAs("User:a", "other", -1, "a", 101), wait)
}
