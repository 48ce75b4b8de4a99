package rules

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/topicids"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

var sourceID = uuid.UUID{0: 9, 15: 200}

func testLink(name string, edits ...func(*mirror.Link)) *mirror.Link {
	l := &mirror.Link{Name: name, Source: []string{"source:9092"}, Topics: mirror.Selection{Include: []string{".*"}}, StartMs: mirror.Earliest}
	for _, edit := range edits {
		edit(l)
	}
	return l
}

func following(topic string, partitions int32, configs ...string) mirror.Change {
	c := mirror.Change{Action: mirror.Follow, LinkName: "old", Topic: topic, SourceID: sourceID.String(), PartitionCount: partitions, Configs: map[string]string{}}
	for pair := range slices.Chunk(configs, 2) {
		c.Configs[pair[0]] = pair[1]
	}
	return c
}

func onTopic(action mirror.Action, partitions ...mirror.PartitionChange) mirror.Change {
	return mirror.Change{Action: action, Topic: "t", LinkName: "old", Partitions: partitions}
}

func stopped(reason mirror.Reason) mirror.Change {
	return onTopic(mirror.StopPartitions, mirror.PartitionChange{Partition: mirror.Partition{Stop: &mirror.Stop{Reason: reason, Detail: "why"}}})
}

func finished() mirror.Change {
	return onTopic(mirror.Finish, mirror.PartitionChange{Partition: mirror.Partition{End: &mirror.End{Offset: 70, Epoch: 3}}})
}

func cutAt(offset int64) mirror.PartitionChange {
	return mirror.PartitionChange{Partition: mirror.Partition{CutOffset: &offset}}
}

// linked returns a world of three nodes with the link "old".
func linked(t *testing.T, properties map[string]string, edits ...func(*mirror.Link)) *world {
	w := newWorld(t, properties)
	w.up(1, 2, 3)
	w.mustMirror(mirror.Change{Action: mirror.CreateLink, Link: testLink("old", edits...)})
	return w
}

// mirror sends changes in one request, after checking that a preview of it has the same outcome and no records.
func (w *world) mirror(changes ...mirror.Change) []error {
	w.t.Helper()
	req := mirror.Request(false, changes...)
	preview, _ := w.m.Handle(mirror.Request(true, changes...), Caller{Trusted: true})
	d, _ := w.m.Handle(req, Caller{Trusted: true})
	errs, err := mirror.Refusals(req, w.apply(d).(kmsg.Response))
	if err != nil {
		w.t.Fatal(err)
	}
	if previewed, _ := mirror.Refusals(req, preview.Reply.(kmsg.Response)); len(preview.Records) > 0 || fmt.Sprint(previewed) != fmt.Sprint(errs) {
		w.t.Fatalf("the preview has %d records and the outcome %v, want none and %v", len(preview.Records), previewed, errs)
	}
	if err := w.check(); err != nil {
		w.t.Fatal(err)
	}
	return errs
}

// mustMirror sends each change twice. The second time it must succeed and write nothing.
func (w *world) mustMirror(changes ...mirror.Change) {
	w.t.Helper()
	for _, c := range changes {
		if err := w.mirror(c)[0]; err != nil {
			w.t.Fatalf("%s: %v", c.Action, err)
		}
		before := w.m.image.Offset()
		w.advance(time.Millisecond)
		if err := w.mirror(c)[0]; err != nil || w.m.image.Offset() != before {
			w.t.Fatalf("%s again: got %v and %d records, want success and none", c.Action, err, w.m.image.Offset()-before)
		}
	}
}

func (w *world) wantRefusal(c mirror.Change, code errcode.Code, text string) {
	w.t.Helper()
	before := w.m.image.Offset()
	if err := w.mirror(c)[0]; errcode.Of(err) != code || !strings.Contains(errcode.Text(err), text) || w.m.image.Offset() != before {
		w.t.Fatalf("%s: got %v and %d records, want %s with %q and none", c.Action, err, w.m.image.Offset()-before, code.Name(), text)
	}
}

func (w *world) mirrorState(topic string) *mirror.Topic {
	return w.m.image.Mirrors().Topic(w.m.image.TopicByName(topic).ID)
}

func (w *world) deleteTopic(name string) errcode.Code {
	d := w.m.deleteTopics(request{}, &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{name}})
	return errcode.Code(w.apply(d).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode)
}

func (w *world) setTopicConfig(topic, key string, value *string) {
	w.apply(Decision{Records: []metarecord.Record{&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: topic, Name: key, Value: value}}})
}

func TestEveryActionInEveryMirrorState(t *testing.T) {
	const refused, plain = "refused", ""
	promoted := []mirror.Change{following("t", 1), onTopic(mirror.Promote), onTopic(mirror.Seal), finished()}
	failedOver := []mirror.Change{following("t", 1), onTopic(mirror.FailOver), finished()}
	actions := []mirror.Change{
		onTopic(mirror.Pause), onTopic(mirror.Resume), onTopic(mirror.Promote), onTopic(mirror.Seal), onTopic(mirror.FailOver), finished(),
		onTopic(mirror.Fence), onTopic(mirror.Unfence), onTopic(mirror.Reverse), following("t", 1),
	}
	const m, pa, pr, se, done, fo, fe = mirror.Mirroring, mirror.Paused, mirror.Promoting, mirror.Sealed, mirror.Promoted, mirror.FailedOver, mirror.Fenced
	for name, c := range map[string]struct {
		way  []mirror.Change
		want []mirror.State
	}{
		"ordinary":     {nil, []mirror.State{refused, refused, refused, refused, refused, refused, fe, plain, refused, refused}},
		"mirroring":    {promoted[:1], []mirror.State{pa, m, pr, refused, se, refused, refused, m, m, m}},
		"paused":       {[]mirror.Change{promoted[0], actions[0]}, []mirror.State{pa, m, pr, refused, se, refused, refused, pa, pa, pa}},
		"stopped":      {[]mirror.Change{promoted[0], stopped(mirror.Diverged)}, []mirror.State{pa, m, refused, refused, se, refused, refused, m, m, m}},
		"promoting":    {promoted[:2], []mirror.State{refused, m, pr, se, se, refused, refused, pr, pr, pr}},
		"held":         {[]mirror.Change{promoted[0], {Action: mirror.Promote, Topic: "t", Hold: true}}, []mirror.State{refused, m, pr, refused, se, refused, refused, pr, pr, pr}},
		"released":     {[]mirror.Change{promoted[0], {Action: mirror.Promote, Topic: "t", Hold: true}, promoted[1]}, []mirror.State{refused, m, pr, se, se, refused, refused, pr, pr, pr}},
		"sealed":       {promoted[:3], []mirror.State{refused, refused, se, se, se, done, refused, se, refused, refused}},
		"failing over": {failedOver[:2], []mirror.State{refused, refused, refused, se, se, fo, refused, se, refused, refused}},
		"promoted":     {promoted, []mirror.State{refused, refused, done, done, done, done, fe, done, refused, refused}},
		"failed over":  {failedOver, []mirror.State{refused, refused, refused, fo, fo, fo, fe, fo, refused, refused}},
		"fenced":       {actions[6:7], []mirror.State{refused, refused, refused, refused, refused, refused, fe, plain, m, refused}},
		"fenced again": {append(failedOver[:3:3], actions[6]), []mirror.State{refused, refused, refused, refused, refused, refused, fe, fo, m, refused}},
	} {
		for i, action := range actions {
			w := linked(t, nil)
			if len(c.way) == 0 || c.way[0].Action != mirror.Follow {
				w.mustCreate(newTopic("t", 1, 1))
			}
			w.mustMirror(c.way...)
			got := mirror.State(refused)
			if w.mirror(action)[0] == nil {
				w.mustMirror(action)
				got = plain
				if w.mirrorState("t") != nil {
					got = w.mirrorState("t").State
				}
			}
			if got != c.want[i] {
				t.Errorf("%s of a topic that is %s: got %q, want %q", action.Action, name, got, c.want[i])
			}
		}
	}
}

func TestRefusedMirrorChanges(t *testing.T) {
	w := linked(t, nil)
	prefix := w.limitedTenant(map[string]string{"max.partitions": "2"})
	create := func(name string, edit func(*mirror.Link)) mirror.Change {
		return mirror.Change{Action: mirror.CreateLink, Link: testLink(name, edit)}
	}
	with := func(c mirror.Change, edit func(*mirror.Change)) mirror.Change { edit(&c); return c }
	intoTenant := func(topic string, partitions int32) mirror.Change {
		return with(following(topic, partitions), func(c *mirror.Change) { c.LinkName = "in" })
	}
	identify := func(id string) mirror.Change {
		return mirror.Change{Action: mirror.Identify, Link: &mirror.Link{Name: "old", SourceClusterID: id}}
	}
	w.mustMirror(create("in", func(l *mirror.Link) { l.Tenant = "acme" }), following("t", 1), identify("one"))
	w.mustCreate(newTopic("own", 1, 1))
	for _, c := range []struct {
		change mirror.Change
		code   errcode.Code
		text   string
	}{
		{create("old", func(l *mirror.Link) { l.BytesPerSec = 1 }), errcode.DuplicateResource, "other settings"},
		{create("x", func(l *mirror.Link) { l.Credentials = "../etc/key" }), errcode.InvalidConfig, "without its directory"},
		{create("x", func(l *mirror.Link) { l.Tenant = "nobody" }), errcode.ResourceNotFound, "no tenant"},
		{create("x", func(l *mirror.Link) { l.ReplicationFactor = 4 }), errcode.InvalidReplicationFactor, "3 storage node"},
		{create("x", func(l *mirror.Link) { l.Configs = map[string]string{"nope": "1"} }), errcode.InvalidConfig, "nope"},
		{mirror.Change{Action: mirror.AlterLink, Link: testLink("in")}, errcode.InvalidConfig, "cannot change"},
		{mirror.Change{Action: mirror.AlterLink, Link: testLink("x")}, errcode.ResourceNotFound, "no link"},
		{mirror.Change{Action: mirror.DeleteLink, LinkName: "old"}, errcode.PolicyViolation, "such as 't'"},
		{identify("two"), errcode.InconsistentClusterId, "not two"},
		{following("own", 1), errcode.TopicAlreadyExists, "not a mirror"},
		{following("__consumer_offsets", 1), errcode.InvalidTopicException, "internal"},
		{following(prefix.Add("t"), 1), errcode.InvalidTopicException, "like a tenant's"},
		{following("big", 10_001), errcode.InvalidPartitions, "1 to 10000"},
		{intoTenant("outside", 1), errcode.InvalidTopicException, "outside tenant"},
		{intoTenant(prefix.Add(prefix.Add("t")), 1), errcode.InvalidTopicException, "like a tenant's"},
		{intoTenant(prefix.Add("t"), 3), errcode.PolicyViolation, "max.partitions"},
		{with(following("t", 1), func(c *mirror.Change) { c.SourceID = uuid.UUID{1}.String() }), errcode.InconsistentTopicId, "replaced"},
		{with(onTopic(mirror.Pause), func(c *mirror.Change) { c.TopicID = uuid.UUID{1}.String() }), errcode.InconsistentTopicId, "created again"},
		{onTopic(mirror.RaiseEpochs, mirror.PartitionChange{Number: 1}), errcode.UnknownTopicOrPartition, "no partition 1"},
		{onTopic(mirror.RaiseEpochs, mirror.PartitionChange{SourceEpoch: 1<<31 - 1}), errcode.InvalidRequest, "highest"},
		{onTopic(mirror.StopPartitions, mirror.PartitionChange{}), errcode.InvalidRequest, "needs a reason"},
	} {
		w.wantRefusal(c.change, c.code, c.text)
	}
	if _, err := w.m.tenants().Records("acme", tenant.DeleteWithTopics, nil); err == nil || !strings.Contains(err.Error(), "link in") {
		t.Errorf("deleting the tenant: got %v, want an error that names its link", err)
	}
	d := w.m.createPartitions(request{}, &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}}})
	if got := d.Reply.(*kmsg.CreatePartitionsResponse).Topics[0]; errcode.Code(got.ErrorCode) != errcode.PolicyViolation || !strings.Contains(*got.ErrorMessage, "link old") {
		t.Errorf("CreatePartitions: got %+v, want POLICY_VIOLATION with the link's name", got)
	}
	d, _ = w.m.Handle(mirror.Request(false, onTopic(mirror.Pause)), Caller{Principal: "User:admin", Trusted: true})
	if len(d.Records) > 0 {
		t.Errorf("a client's own request wrote %d records, want none", len(d.Records))
	}
}

func TestChangesOfOneRequestDoNotConflict(t *testing.T) {
	w := linked(t, nil)
	w.mustMirror(mirror.Change{Action: mirror.CreateLink, Link: testLink("gone")})
	orphan := following("orphan", 1)
	orphan.LinkName = "gone"
	var got []string
	for _, err := range w.mirror(following("a.b", 1), following("a_b", 1), following("c", 1), following("d", 1), following("d", 1),
		orphan, mirror.Change{Action: mirror.DeleteLink, LinkName: "gone"}) {
		got = append(got, errcode.Of(err).Name())
	}
	if want := "[NONE INVALID_TOPIC_EXCEPTION NONE INVALID_REQUEST INVALID_REQUEST INVALID_REQUEST NONE]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
	if first, second := w.m.image.TopicByName("a.b").ID, w.m.image.TopicByName("c").ID; first != sourceID || second == sourceID {
		t.Errorf("got the ids %s and %s, want only the first to be the source's", first, second)
	}
}

func TestAMirrorTakesNoIDThatTheClusterHasUsed(t *testing.T) {
	w := linked(t, nil)
	w.mustMirror(following("t", 1), stopped(mirror.Recreated))
	if got := w.m.image.TopicByName("t").ID; got != sourceID {
		t.Fatalf("got the id %s, want the source's", got)
	}
	if got := w.deleteTopic("t"); got != errcode.PolicyViolation {
		t.Fatalf("deleting a topic that the link selects: got %s, want POLICY_VIOLATION", got.Name())
	}
	w.mustMirror(mirror.Change{Action: mirror.Resync, Topic: "t", Recreate: true, TopicID: sourceID.String()})
	if state := w.m.image.Mirrors().Topic(sourceID); state != nil {
		t.Errorf("got %+v, want no state of a deleted topic", state)
	}
	own := w.mustCreate(newTopic("own", 1, 1)).ID
	w.deleteTopic("own")
	for i, used := range []uuid.UUID{sourceID, own, {15: 1}} {
		c := following(fmt.Sprint("again", i), 1)
		c.SourceID = used.String()
		w.mustMirror(c)
		if w.m.image.TopicByName(c.Topic).ID == used || w.mirrorState(c.Topic).SourceID != c.SourceID {
			t.Errorf("the mirror of %s has the same id, or does not remember it", used)
		}
	}
	if got := w.m.image.PastCount(metadata.UsedTopicIDs); got != 1 {
		t.Errorf("%d ids are listed, want only the mirror's", got)
	}
}

func TestTheListOfUsedIDsIsBounded(t *testing.T) {
	w := newWorld(t, nil)
	w.apply(Decision{Records: topicids.Retire(w.m.image, w.m.now, []uuid.UUID{sourceID})})
	w.advance(time.Second)
	ids := make([]uuid.UUID, metadata.MaxPastNames)
	for i := range ids {
		ids[i] = uuid.UUID{1, byte(i), byte(i >> 8)}
	}
	w.apply(Decision{Records: topicids.Retire(w.m.image, w.m.now, ids)})
	if got := w.m.image.PastCount(metadata.UsedTopicIDs); got != metadata.MaxPastNames || topicids.IsUsed(w.m.image, sourceID) {
		t.Errorf("got %d ids, want %d without the oldest", got, metadata.MaxPastNames)
	}
	if w.m.image.Mirrors() != nil {
		t.Error("the list makes a cluster without links look like one with them")
	}
}

func TestMirrorEpochsStayAboveTheSources(t *testing.T) {
	w := linked(t, nil)
	grown := following("t", 2)
	grown.Partitions = []mirror.PartitionChange{{Partition: mirror.Partition{StartOffset: 99}}, {Number: 1, SourceEpoch: 4, Partition: mirror.Partition{StartOffset: 5}}}
	first := following("t", 1)
	first.Partitions = []mirror.PartitionChange{{SourceEpoch: 6, Partition: mirror.Partition{StartOffset: 40}}}
	for _, step := range []struct {
		change mirror.Change
		want   int32
	}{
		{first, 1006},
		{onTopic(mirror.RaiseEpochs, mirror.PartitionChange{SourceEpoch: 905}), 1006},
		{onTopic(mirror.RaiseEpochs, mirror.PartitionChange{SourceEpoch: 906}), 1906},
		{grown, 1906},
		{onTopic(mirror.Promote), 1906},
		{onTopic(mirror.Seal, mirror.PartitionChange{SourceEpoch: 5000}), 6000},
	} {
		w.mustMirror(step.change)
		if w.partition("t", 0).LeaderEpoch != step.want {
			t.Fatalf("%s: got the epoch %d, want %d", step.change.Action, w.partition("t", 0).LeaderEpoch, step.want)
		}
	}
	want := map[int32]mirror.Partition{0: {StartOffset: 40, SealEpoch: 6000}, 1: {StartOffset: 5, SealEpoch: 1005}}
	if got := w.mirrorState("t").Partitions; !maps.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	w.wantRefusal(finished(), errcode.InvalidRequest, "partition 1")
}

func TestConfigsFollowUnlessOverriddenOrRejected(t *testing.T) {
	w := linked(t, map[string]string{"remote.log.storage.system.enable": "true"}, func(l *mirror.Link) {
		l.Configs = map[string]string{"retention.ms": "1000", "remote.storage.enable": "true"}
	})
	want := func(topic, configs string) {
		t.Helper()
		if got := fmt.Sprint(w.m.image.Config(metadata.ResourceTopic, topic)); got != configs {
			t.Fatalf("got %s, want %s", got, configs)
		}
	}
	w.mustMirror(following("compacted", 1, "cleanup.policy", "compact", "vendor.key", "1"))
	want("compacted", "map[cleanup.policy:compact retention.ms:1000]")

	w.mustMirror(following("t", 1, "retention.ms", "1000", "segment.ms", "5000"), following("t", 1, "retention.ms", "7", "segment.ms", "6000"))
	want("t", "map[remote.storage.enable:true retention.ms:1000 segment.ms:6000]")
	w.setTopicConfig("t", "segment.ms", new("9000"))
	w.setTopicConfig("t", "retention.ms", nil)
	for _, ms := range []string{"9000", "8000"} {
		w.mustMirror(following("t", 1, "retention.ms", "7", "segment.ms", ms))
	}
	want("t", "map[remote.storage.enable:true retention.ms:7 segment.ms:9000]")
	w.mustMirror(following("t", 2, "retention.ms", "many", "retention.bytes", "5"), following("t", 2, "retention.ms", "8", "retention.bytes", "5"))
	want("t", "map[remote.storage.enable:true retention.bytes:5 retention.ms:8 segment.ms:9000]")
}

func TestPoliciesBindMirrors(t *testing.T) {
	w := linked(t, nil)
	w.mustMirror(following("t", 1, "retention.ms", "5"))
	rule := topicpolicy.Rule{Subject: "retention.ms", Max: "10"}
	w.apply(Decision{Records: []metarecord.Record{metadata.PolicyRecord("", rule.Subject, new(rule.Encode()))}})
	w.wantRefusal(following("long", 1, "retention.ms", "11"), errcode.PolicyViolation, "retention.ms")
	w.mustMirror(following("t", 2, "retention.ms", "11"))
	if w.mirrorState("t").Followed["retention.ms"] != "5" || len(w.m.image.TopicByName("t").Partitions) != 2 {
		t.Errorf("got %+v, want the old retention and the new partition", w.mirrorState("t"))
	}
}

func TestACutLeavesOnlyTheLeaderElectable(t *testing.T) {
	w := linked(t, map[string]string{"min.insync.replicas": "3"}, func(l *mirror.Link) { l.ReplicationFactor = 3 })
	w.mustMirror(following("t", 1), stopped(mirror.Diverged))
	replicas := w.partition("t", 0).Replicas
	w.silence(replicas[2])
	w.wantPartition("t", 0, replicas[0], replicas[:2], replicas[2:])
	epoch := w.partition("t", 0).LeaderEpoch
	w.mustMirror(onTopic(mirror.Resync, cutAt(50)), onTopic(mirror.ConfirmCut, cutAt(60)), onTopic(mirror.Promote))
	w.wantPartition("t", 0, replicas[0], replicas[:1], nil)
	if w.partition("t", 0).LeaderEpoch != epoch+1 || w.mirrorState("t").Copies(0) {
		t.Fatalf("got %+v and %+v, want the next epoch and a pending cut", w.partition("t", 0), w.mirrorState("t"))
	}
	w.wantRefusal(onTopic(mirror.Seal), errcode.PolicyViolation, "from offset 50")
	w.mustMirror(onTopic(mirror.ConfirmCut, cutAt(50)), onTopic(mirror.Resync, cutAt(50)))
	if !w.mirrorState("t").Copies(0) {
		t.Errorf("got %+v, want a partition that copies", w.mirrorState("t"))
	}
	w.mustMirror(stopped(mirror.Diverged))
	w.silence(replicas...)
	w.wantRefusal(onTopic(mirror.Resync, cutAt(40)), errcode.LeaderNotAvailable, "no leader")
	w.mustMirror(onTopic(mirror.FailOver))
}

func TestAResyncDropsNoRecordOfAProtectedTopic(t *testing.T) {
	w := linked(t, nil)
	w.mustMirror(following("t", 1), stopped(mirror.Overtaken))
	w.setTopicConfig("t", "deletion.protection.enable", new("true"))
	skip := mirror.PartitionChange{Partition: mirror.Partition{StartOffset: 8}}
	for _, p := range []mirror.PartitionChange{cutAt(3), skip} {
		w.wantRefusal(onTopic(mirror.Resync, p), errcode.PolicyViolation, "no record was dropped")
	}
	w.setTopicConfig("t", "retention.ms", new("-1"))
	w.mustMirror(onTopic(mirror.Resync, skip)) // An archive keeps what it has.
}

func TestOnlyWhatWasSetOnAMirrorIsAnOverrideAfterItsReversal(t *testing.T) {
	w := linked(t, nil)
	w.mustMirror(following("t", 1, "retention.ms", "5", "segment.ms", "5"))
	w.setTopicConfig("t", "segment.ms", new("6"))
	w.mustMirror(onTopic(mirror.FailOver), finished())
	w.setTopicConfig("t", "retention.ms", new("6"))
	w.mustMirror(onTopic(mirror.Fence), onTopic(mirror.Reverse, cutAt(70)), following("t", 1, "retention.ms", "7", "segment.ms", "7"))
	if got := w.m.image.Config(metadata.ResourceTopic, "t"); got["retention.ms"] != "7" || got["segment.ms"] != "6" {
		t.Errorf("got %v, want the source's retention and the local segment.ms", got)
	}
}

func TestATopicGoesBackAndForth(t *testing.T) {
	w := linked(t, nil)
	w.mustCreate(newTopic("t", 1, 1, "retention.ms", "5"))
	for round := range 2 {
		epoch := w.partition("t", 0).LeaderEpoch
		w.mustMirror(onTopic(mirror.Fence))
		if round > 0 && w.mirrorState("t").Partitions[0].End.Offset != 70 {
			t.Fatalf("got %+v, want the end of the last mirror", w.mirrorState("t"))
		}
		w.mustMirror(onTopic(mirror.Reverse, cutAt(70)), onTopic(mirror.ConfirmCut, cutAt(70)), following("t", 1, "retention.ms", fmt.Sprint(round+6)))
		if state := w.mirrorState("t"); len(state.Partitions) > 0 || state.Failover || w.partition("t", 0).LeaderEpoch <= epoch {
			t.Fatalf("round %d: got %+v, want a new mirror in a new epoch", round, state)
		}
		if got := w.m.image.Config(metadata.ResourceTopic, "t")["retention.ms"]; got != fmt.Sprint(round+6) {
			t.Errorf("round %d: got the retention %s, want the other cluster's", round, got)
		}
		w.mustMirror(onTopic(mirror.FailOver), finished())
	}
	w.mustMirror(mirror.Change{Action: mirror.Remember, LinkName: "old", Configs: map[string]string{"an acl": "1"}},
		mirror.Change{Action: mirror.DeleteLink, LinkName: "old"})
	if got := w.deleteTopic("t"); got != errcode.None || len(w.m.image.ConfigResources(metadata.ResourceMirror)) > 0 {
		t.Errorf("got %s and the resources %v, want nothing left", got.Name(), w.m.image.ConfigResources(metadata.ResourceMirror))
	}
}

func TestTheFirstLinkAndARestoreMoveProducerIDs(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1)
	w.apply(Decision{Records: []metarecord.Record{&metarecord.ProducerIDsRecord{NextProducerID: 1 << 46}}})
	w.mustMirror(mirror.Change{Action: mirror.CreateLink, Link: testLink("old")}, following("t", 1))
	base := w.m.image.NextProducerID()
	w.mustMirror(mirror.Change{Action: mirror.CreateLink, Link: testLink("more")})
	if base < metadata.MinRandomProducerID || w.m.image.NextProducerID() != base {
		t.Fatalf("got %d, then %d; want one random base", base, w.m.image.NextProducerID())
	}
	back := &world{t: t, m: w.m, epoch: 1, loader: metadata.NewLoader(metadata.Empty(testClusterID))}
	backup := w.m.image
	back.m.Reset(metadata.Empty(testClusterID), 0, w.now)
	back.apply(restored(backup))
	back.apply(back.m.RaiseEpochs())
	if next := back.m.image.NextProducerID(); next < metadata.MinRandomProducerID || max(next-base, base-next) < 1<<32 {
		t.Errorf("got %d after a restore, want a base far from %d", next, base)
	}
	if !back.mirrorState("t").IsMirror() || len(back.m.image.Mirrors().Links()) != 2 {
		t.Errorf("got %+v, want the links and the mirror of the backup", back.m.image.Mirrors())
	}
}

func TestAMirroringInstanceIsAMember(t *testing.T) {
	const kind = controllerv1.ServiceKind_SERVICE_KIND_MIRRORING
	w := newWorld(t, nil)
	w.up(1)
	epoch := w.registerService(kind, 5)
	w.m.Reset(w.m.image, w.m.next, w.now) // Another controller takes over.
	d, err := w.m.ServiceHeartbeat(&controllerv1.ServiceHeartbeatRequest{Kind: kind, Id: 5, Epoch: epoch, AppliedOffset: w.m.image.Offset()})
	w.apply(d)
	if err != nil || w.m.image.Service(metadata.Mirroring, 5).Fenced {
		t.Fatalf("got %v, want an unfenced instance", err)
	}
	w.silence()
	if !w.m.image.Service(metadata.Mirroring, 5).Fenced {
		t.Error("a silent instance is not fenced")
	}
}

func TestAMirrorKeepsItsSourcesReplicas(t *testing.T) {
	for _, c := range []struct {
		byDefault, policy string
		ofLink            int16
		replicas, minISR  int
		want              string
	}{
		{"1", "", 0, 3, 2, "3 2"},
		{"1", "", 0, 5, 3, "3 2"},
		{"1", "2", 0, 3, 2, "2 "},
		{"1", "", 1, 3, 2, "1 "},
		{"2", "", 0, 1, 1, "2 "},
		{"2", "", 0, 0, 0, "2 "}, // An older instance does not tell.
	} {
		w := linked(t, map[string]string{"default.replication.factor": c.byDefault}, func(l *mirror.Link) { l.ReplicationFactor = c.ofLink })
		if rule := (topicpolicy.Rule{Subject: topicpolicy.Replicas, Max: c.policy}); c.policy != "" {
			w.apply(Decision{Records: []metarecord.Record{metadata.PolicyRecord("", rule.Subject, new(rule.Encode()))}})
		}
		change := following("t", 1)
		change.SourceReplicas = c.replicas
		change.SourceMinISR = c.minISR
		w.mustMirror(change)
		minISR := w.m.image.Config(metadata.ResourceTopic, "t")[mirror.MinISRConfig]
		if got := fmt.Sprint(len(w.m.image.TopicByName("t").Partitions[0].Replicas), " ", minISR); got != c.want {
			t.Errorf("%+v: got replicas and min.insync.replicas %q", c, got)
		}
	}
}

func TestATopicWhoseMirrorHasEndedCanBeDeletedForGood(t *testing.T) {
	w := linked(t, nil)
	w.mustMirror(following("t", 1), onTopic(mirror.FailOver), finished())
	if got := w.deleteTopic("t"); got != errcode.None {
		t.Fatalf("deleting it: got %s, want success", got.Name())
	}
	w.mustMirror(mirror.Change{Action: mirror.AlterLink, Link: testLink("old", func(l *mirror.Link) { l.BytesPerSec = 1 })})
	w.wantRefusal(following("t", 1), errcode.PolicyViolation, "was deleted here")

	later := following("t", 1)
	later.SourceID = uuid.UUID{8}.String()
	if d, _ := w.m.Handle(mirror.Request(false, later), Caller{Trusted: true}); len(d.Records) == 0 {
		t.Errorf("a later topic of that name got %+v, want it mirrored", d.Reply)
	}
	without := testLink("old", func(l *mirror.Link) { l.Topics.Exclude = []string{"t"} })
	w.mustMirror(mirror.Change{Action: mirror.AlterLink, Link: without}, mirror.Change{Action: mirror.AlterLink, Link: testLink("old")}, following("t", 1))

	w.mustMirror(onTopic(mirror.FailOver), finished(), onTopic(mirror.Fence))
	if got := w.deleteTopic("t"); got != errcode.None {
		t.Fatalf("deleting it while it is fenced: got %s, want success", got.Name())
	}
	w.mustMirror(following("t", 1))
}

func TestALinkIsTriedBeforeItIsStored(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1, 2)
	c := following("t", 1, "cleanup.policy", "compact", "segment.bytes", "1")
	c.Link = testLink("old", func(l *mirror.Link) { l.Configs = map[string]string{"flush.ms": "5"} })
	c.SourceReplicas = 3
	d, _ := w.m.Handle(mirror.Request(true, c), Caller{Trusted: true})
	want := mirror.Encode(mirror.Outcome{
		Replicas: 2, Configs: map[string]string{"cleanup.policy": "compact", "flush.ms": "5"}, Followed: map[string]string{"cleanup.policy": "compact"},
	})
	if got := d.Reply.(*kmsg.IncrementalAlterConfigsResponse).Resources[0]; got.ErrorCode != 0 || *got.ErrorMessage != want || len(d.Records) > 0 {
		t.Errorf("got the code %d, %s and %d records; want %s and none", got.ErrorCode, *got.ErrorMessage, len(d.Records), want)
	}
	d, _ = w.m.Handle(mirror.Request(false, c), Caller{Trusted: true})
	if len(d.Records) > 0 {
		t.Errorf("a link that is not stored wrote %d records, want none", len(d.Records))
	}
}
