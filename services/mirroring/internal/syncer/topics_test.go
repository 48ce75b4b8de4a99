package syncer

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

func (w *world) round() report.Round {
	return w.syncer.rounds(w.t.Context(), report.MirrorsQuery{}).Rows[0]
}

func (w *world) stopOf(topic string) mirror.Reason {
	if stop := w.mirrors()[topic].Partitions[0].Stop; stop != nil {
		return stop.Reason
	}
	return ""
}

func TestTopicsAndPartitionsFollow(t *testing.T) {
	inWorld(t, func(w *world) {
		w.link.Topics.Exclude = []string{"private"}
		for _, name := range []string{"private", "taken", "forbidden", "__transaction_state"} {
			w.source.create(name)
		}
		w.source.create("blind").lacks = 1 << acl.DescribeConfigs
		w.createTopic("taken")
		w.refused["forbidden"] = true
	}, func(w *world) {
		w.want("the mirrors", w.mirrors().Names(), "[orders]")
		w.wantSkipped(w.report().Skipped, "topic taken", "exists here", "topic forbidden", "polic", "topic blind", "configs cannot be read")
		w.after(aRound, func() {
			w.source.topics["blind"].lacks = 0
			w.source.topics["orders"].logs = append(w.source.topics["orders"].logs, new(fakeLog))
		})
		w.want("the partitions", w.mirrors().Partitions(), "[blind-0 orders-0 orders-1]")

		before := w.Image().Offset()
		w.after(time.Hour, nothing)
		w.want("the records that an idle hour writes", w.Image().Offset()-before, 0)
	})
}

func TestAskingForARoundFindsWhatWasJustCreated(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.do(func() {
			w.source.create("late")
			w.source.topics["orders"].logs = append(w.source.topics["orders"].logs, new(fakeLog))
		})
		if old := w.round(); old.AgeMs < 900 || len(old.Topics) != 1 {
			w.t.Errorf("got %+v, want the round of a second ago", old)
		}
		w.after(10*time.Millisecond, nothing)
		w.want("the next round", w.round(), report.Round{Link: "old", AgeMs: 11, Topics: []report.SourceTopic{
			{Topic: "late", Partitions: 1, Replicas: 1}, {Topic: "orders", Partitions: 2, Replicas: 1},
		}})

		w.do(func() { clear(w.source.requests) })
		for range 1000 {
			w.round()
			w.after(time.Millisecond, nothing)
		}
		w.do(func() { w.want("the rounds in a second of asking", w.source.requests[kmsg.ListGroups], 5) })

		w.after(time.Minute, func() { w.source.down = true })
		if got := w.round(); got.AgeMs < 60_000 || !strings.Contains(got.Error, "refused") {
			w.t.Errorf("got %+v, want an old round and the error", got)
		}
	})
}

func TestALinkStopsAtAnotherCluster(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.after(time.Minute, func() {
			w.source.clusterID = "other"
			w.source.chancery = true
			w.source.create("foreign")
			w.enter("orders", mirror.Promoting, false)
		})
		w.want("the mirrors", w.mirrors().Names(), "[orders]")
		w.wantWait("orders", "another cluster")
		w.do(func() { w.want("the other cluster's fence", w.source.topics["orders"].state, nil) })
	})
}

func TestOnlyEveryBrokersWordStopsAMirror(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.after(time.Minute, func() { w.source.staleBroker = true })
		w.want("the stop while one broker is stale", w.stopOf("orders"), "")
		w.after(time.Minute, func() {
			w.source.staleBroker = false
			w.source.topics["orders"].lacks = 1 << acl.Describe
		})
		w.want("the stop while the topic is hidden", w.stopOf("orders"), "")
		w.wantSkipped(w.report().Skipped, "topic orders", "TOPIC_AUTHORIZATION_FAILED")
		w.after(3*aRound, func() { delete(w.source.topics, "orders") })
		w.want("the stop", w.stopOf("orders"), mirror.Deleted)
	})
}

func TestASourceThatStartsWithoutTopicsStopsNoMirror(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		var orders *fakeTopic
		restart := func() {
			w.after(2*aRound, func() {
				w.source.down = true
				orders = w.source.topics["orders"]
			})
			w.after(time.Minute, func() {
				w.source.down = false
				w.source.topics = map[string]*fakeTopic{}
			})
			w.want("the stop while the source knows no topic", w.stopOf("orders"), "")
		}
		restart()
		w.after(aRound, func() { w.source.topics["orders"] = orders })
		restart()
		w.restart()
		w.after(time.Minute, func() {})
		w.want("the stop at an instance that has not seen the outage", w.stopOf("orders"), "")
		w.after(10*time.Minute, func() {})
		w.want("the stop when that lasts", w.stopOf("orders"), mirror.Deleted)
	})
}

func TestAMirrorIsKeptAndReportedWhenItsTopicIsCreatedAgain(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		id := w.mirrors()["orders"].Local.ID
		w.after(3*aRound, func() { delete(w.source.topics, "orders") })
		w.after(3*aRound, func() { w.source.create("orders") })
		w.want("the stop", w.stopOf("orders"), mirror.Recreated)
		w.want("the mirror's id", w.mirrors()["orders"].Local.ID, id)
		w.wantSkipped(w.report().Skipped, "topic orders", "earlier topic of that name")
		w.want("whether the round leaves it out", w.round().Topics[0].Skipped != "", true)
	})
}

func TestALinkBringsNothingBack(t *testing.T) {
	inWorld(t, func(w *world) {
		w.source.chancery = true
		for name, state := range map[string]report.Mirror{
			"ours":       {Topic: mirror.Topic{State: mirror.Mirroring}, SourceClusterID: "here"},
			"deleted":    {Topic: mirror.Topic{State: mirror.Mirroring}, SourceClusterID: "here"},
			"taken-over": {Topic: mirror.Topic{State: mirror.FailedOver}, SourceClusterID: "here"},
			"chained":    {Topic: mirror.Topic{State: mirror.Mirroring}, SourceClusterID: "third"},
		} {
			w.source.create(name).state = &state
		}
		w.createTopic("ours")
	}, func(w *world) {
		w.want("the mirrors", w.mirrors().Names(), "[chained orders taken-over]")
		w.want("the number of selected topics", len(w.round().Topics), 3)
		w.wantSkipped(w.report().Skipped, "loop deleted", "mirror of this cluster")
	})
}

func TestEveryConfigOfATopicFollowsOrIsNamed(t *testing.T) {
	const deadLetters = "errors.deadletterqueue.group.enable"
	inWorld(t, func(w *world) {
		w.source.create("orders", string(configdef.DeletionProtectionEnable), "true", deadLetters, "true", "max.message.bytes", "5000", "flush.messages", "1",
			"preallocate", "false", "vendor.setting", "x", "leader.replication.throttled.replicas", "*")
		w.source.create("plain")
		w.refused["max.message.bytes"] = true
	}, func(w *world) {
		w.after(aConfigRound, nothing)
		configs := func(topic string) any { return w.Image().Config(metadata.ResourceTopic, topic) }
		w.want("the configs", configs("orders"), map[string]string{string(configdef.DeletionProtectionEnable): "true", deadLetters: "true", "segment.ms": "1000"})
		w.want("the configs of a topic without any", configs("plain"), map[string]string{"segment.ms": "1000"})
		w.wantSkipped(w.report().Skipped, "config orders max.message.bytes", "do not allow 5000",
			"config orders flush.messages", "the source has 1 and the mirror 9", "config orders vendor.setting", "the source has x")
		w.after(aConfigRound, func() { clear(w.source.topics["orders"].configs) })
		w.want("the configs that are left", configs("orders"), map[string]string{string(configdef.DeletionProtectionEnable): "true", deadLetters: "false", "segment.ms": "1000"})
		w.wantSkipped(w.report().Skipped)
	})
}

func TestADryRunNamesWhatWouldNotFollowAndChangesNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.link.Name = ""
		w.source.create("orders", "flush.messages", "1", "max.message.bytes", "5000")
		w.source.create("forbidden")
		w.source.create("unreadable").lacks = 1 << acl.Read
		w.source.create("__consumer_offsets").lacks = 1 << acl.Read
		w.source.acls = []acl.Binding{allow("alice", "other"), allow("root", "other")}
		w.source.users = []string{"carol"}
		w.source.quotas = map[string]float64{"alice": 5}
		w.source.groupConfigs["workers"] = map[string]string{"share.isolation.level": "read_committed", "share.delivery.count.limit": "99"}
		w.refused = map[string]bool{"forbidden": true, "max.message.bytes": true, "share.delivery.count.limit": true}
	}, func(w *world) {
		link := w.link
		before := w.Image()
		link.Name = "old"
		link.ACLs.Include = []string{"User:alice"}
		got := w.syncer.check(w.t.Context(), report.ProposedLinkQuery{ProposedLink: &link}).Rows[0]
		w.want("the topics", got.Topics, []report.SourceTopic{
			{Topic: "forbidden", Partitions: 1, Replicas: 1, Records: 10, Skipped: errcode.Text(errcode.PolicyViolation.Err())},
			{Topic: "orders", Partitions: 1, Replicas: 1, Records: 10},
			{Topic: "unreadable", Partitions: 1, Replicas: 1, Records: 10, Skipped: "the link lacks Read on it at the source"},
		})
		w.wantSkipped(got.Skipped, "config orders flush.messages", "is not replicated", "config orders max.message.bytes", "do not allow",
			"group-config workers share.delivery.count.limit", "polic", "acl ALLOW READ User:root from * on LITERAL TOPIC other", "does not select",
			"quota *", "selects none", "feature knowing transactional groups", "lacks Read", "feature promote --fence of orders", "no ACL")
		w.want("the users", got.UsersWithoutLogin, "[alice carol]")
		w.want("whether the metadata is unchanged", w.Image() == before, true)

		w.do(func() { w.source.roundTrip = time.Second })
		slow := report.Round{Unfinished: true}
		asked := 0
		for ; slow.Unfinished; asked++ {
			slow = w.syncer.check(w.t.Context(), report.ProposedLinkQuery{ProposedLink: &link}).Rows[0]
		}
		w.want("whether a distant source took several reports", asked > 1, true)
		w.want("what they have found", slow.Skipped, got.Skipped)

		w.do(func() { w.source.down = true })
		w.want("the report of a source that is away", w.syncer.check(w.t.Context(), report.ProposedLinkQuery{ProposedLink: &link}).Missing,
			"[The source cannot be used: Metadata at the source: connection refused.]")
	})
}
