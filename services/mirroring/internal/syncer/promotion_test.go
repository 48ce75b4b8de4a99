package syncer

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

func (w *world) wantState(want mirror.State) {
	w.t.Helper()
	w.want("the state", w.mirrors()["orders"].State, want)
}

func (w *world) isFenced() (fenced bool) {
	w.do(func() {
		fenced = w.source.topics["orders"].state != nil || slices.Contains(w.source.acls, plan.FenceACL("orders"))
	})
	return fenced
}

func TestAPromotionEndsWithAllRecordsPartitionsAndOffsets(t *testing.T) {
	inWorld(t, func(w *world) { w.source.chancery = true }, func(w *world) {
		w.after(time.Minute, func() {
			w.hold("orders")
			w.source.log("orders").end = 12
			w.source.topics["orders"].logs = append(w.source.topics["orders"].logs, new(fakeLog))
			w.source.commit("app", "orders", 12)
			w.enter("orders", mirror.Promoting, false)
		})
		w.wantWait("orders", "2 offsets of partition 0")
		w.want("whether the source is fenced", w.isFenced(), true)
		w.after(time.Second, func() { clear(w.held) })
		w.wantState(mirror.Promoted)
		w.wantOffset("app", "orders", 12)
		w.want("the partitions", w.mirrors().Partitions(), "[orders-0 orders-1]")

		w.after(aRound, func() {
			w.source.topics["orders"].state = nil
			w.source.log("orders").end = 15
		})
		w.want("the source's growth", w.report().Endings[0].SourceGrewBy, 3)

		// The source has been a mirror of this cluster meanwhile, and was then failed over for a trial.
		w.after(aRound, func() {
			copied := report.Copy{Partition: mirror.Partition{End: &mirror.End{Offset: 14}}}
			w.source.topics["orders"].state = &report.Mirror{Topic: mirror.Topic{State: mirror.FailedOver}, Copies: []report.Copy{copied}}
		})
		w.want("the growth beyond what the source has copied", w.report().Endings[0].SourceGrewBy, 1)

		w.stop()
		w.nodeConfigs = map[string]string{"mirroring.promotion.watch.ms": "1000"}
		w.start()
		w.want("the endings after the watch", w.report().Endings, []report.Ending{{Topic: "orders", LeftBehind: 1}})
	})
}

func TestAnotherInstanceTakesAFenceBack(t *testing.T) {
	for _, chancery := range []bool{false, true} {
		inWorld(t, func(w *world) {
			w.source.chancery = chancery
			w.source.acls = []acl.Binding{allow("app", "orders")}
			w.held["orders"] = fakeLog{}
		}, func(w *world) {
			w.after(aRound, func() { w.enter("orders", mirror.Promoting, true) })
			w.want("whether the source is fenced", w.isFenced(), true)
			w.restart()
			w.after(aRound, func() { w.enter("orders", mirror.Mirroring, false) })
			w.want("whether it is still fenced", w.isFenced(), false)
		})
	}
}

func TestTheFenceOfAnotherClusterStays(t *testing.T) {
	inWorld(t, func(w *world) {
		w.source.acls = []acl.Binding{plan.FenceACL("orders")}
		w.held["orders"] = fakeLog{}
	}, func(w *world) {
		w.after(aRound, func() { w.enter("orders", mirror.Promoting, true) })
		w.after(aRound, func() { w.enter("orders", mirror.Mirroring, false) })
		w.want("whether the source is fenced", w.isFenced(), true)
	})
}

const mskAddress = "b-1.orders.abc123.c2.kafka.eu-west-1.amazonaws.com:9096"

func TestNoFenceIsSetWhereItWouldNotBind(t *testing.T) {
	for why, setup := range map[string]func(*world){
		"no authorizer":      func(w *world) { w.source.noAuthorizer = true },
		"has no ACL":         func(w *world) { w.source.acls = nil },
		"IAM authentication": func(w *world) { w.source.login = "AWS_MSK_IAM" },
		"Amazon MSK": func(w *world) {
			w.source.login = "OAUTHBEARER"
			w.link.Source = []string{mskAddress}
		},
	} {
		inWorld(t, func(w *world) {
			w.source.acls = []acl.Binding{allow("app", "orders")}
			setup(w)
		}, func(w *world) {
			w.after(time.Minute, func() { w.enter("orders", mirror.Promoting, true) })
			w.wantWait("orders", why)
			w.wantWait("orders", "resume and promote without a fence")
			w.want("whether the source is fenced", w.isFenced(), false)
			w.after(aRound, func() { w.enter("orders", mirror.Promoting, false) })
			w.wantState(mirror.Promoted)
		})
	}
}

func TestAPromotionWaitsWhileItsSourceIsAMirror(t *testing.T) {
	inWorld(t, func(w *world) { w.source.chancery = true }, func(w *world) {
		w.after(time.Minute, func() {
			w.source.topics["orders"].state = &report.Mirror{Topic: mirror.Topic{State: mirror.Mirroring}, SourceClusterID: "primary"}
			w.enter("orders", mirror.Promoting, false)
		})
		w.wantState(mirror.Promoting)
		w.wantWait("orders", "itself a mirror")
		w.want("what a check says", w.lack(report.PromotionOf("orders")), report.SourceIsMirror)
		w.after(time.Minute, func() { w.source.topics["orders"].state = nil })
		w.wantState(mirror.Promoted)
		w.want("whether the source is fenced", w.isFenced(), true)
	})
}

// lack returns what a check of the link reports under a name.
func (w *world) lack(name string) string {
	for _, k := range w.syncer.check(w.t.Context(), report.ProposedLinkQuery{ProposedLink: new(w.link)}).Rows[0].Skipped {
		if k.Name == name {
			return k.Reason
		}
	}
	return ""
}

func TestACheckTellsWhetherTheLinkMayFence(t *testing.T) {
	inWorld(t, func(w *world) { w.source.acls = []acl.Binding{allow("app", "orders")} }, func(w *world) {
		w.want("with Alter", w.lack(report.Fencing)+w.lack(report.FencingOf("orders")), "")
		w.do(func() { w.source.mayNotAlter = true })
		w.want("without", w.lack(report.Fencing), "the link lacks Alter on the cluster there")
	})
}

func TestOnlyAFenceThatHoldsAbortsTransactions(t *testing.T) {
	for _, c := range []struct {
		address string
		// writes is how many seconds a producer goes on.
		writes, aborts int
	}{{"source:9092", 0, 1}, {"source:9092", 5, 0}, {mskAddress, 0, 0}} {
		inWorld(t, func(w *world) {
			w.link.Source = []string{c.address}
			w.source.acls = []acl.Binding{allow("app", "orders")}
		}, func(w *world) {
			w.do(func() { w.enter("orders", mirror.Promoting, true) })
			for range 2 * c.writes {
				w.after(time.Second/2, func() { w.source.log("orders").end++ })
			}
			if c.writes > 0 {
				w.wantWait("orders", "ignore the fence")
			}
			w.after(time.Minute, func() { w.source.log("orders").openSince = 5 })
			w.do(func() { w.want("the aborts at "+c.address, w.source.requests[kmsg.InitProducerID], c.aborts) })
			w.want("whether it is promoted", w.mirrors()["orders"].State == mirror.Promoted, c.aborts > 0)
		})
	}
}

func TestAFailoverNeedsNoSourceAndLeavesNoGroupBeyondTheEnd(t *testing.T) {
	inWorld(t, func(w *world) { w.source.commit("app", "orders", 4) }, func(w *world) {
		w.after(aRound, func() {
			w.hold("orders")
			w.source.log("orders").end = 20
			w.source.commit("app", "orders", 8)
			w.offsets.Set(plan.Group{Name: "local"}, kafka.TopicPartition{Topic: "orders"}, plan.Committed{Offset: 99})
		})
		w.after(time.Millisecond, func() {
			w.source.down = true
			w.enter("orders", mirror.Sealed, false)
		})
		w.wantState(mirror.FailedOver)
		w.wantOffset("local", "orders", 10)
		w.after(time.Hour, func() { w.held["orders"] = fakeLog{end: 30} })
		w.wantOffset("app", "orders", 4)
	})
}

func TestANewCopyBeginsOnceEveryReplicaHasDroppedItsLog(t *testing.T) {
	inWorld(t, func(*world) {}, func(w *world) {
		id := w.mirrors()["orders"].Local.ID
		inSync := func(isr ...int32) {
			w.apply(&metarecord.PartitionRecord{TopicID: id, Replicas: []int32{1, 2}, ISR: isr, Leader: 1, LeaderEpoch: 2 * mirror.EpochLead})
		}
		w.after(aRound, func() {
			w.held["orders"] = fakeLog{}
			inSync(1)
			w.editState("orders", func(t *mirror.Topic) { t.Partitions[0] = mirror.Partition{CutOffset: new(int64(0)), Recopy: true} })
		})
		w.want("whether the cut waits for the follower", w.mirrors()["orders"].Partitions[0].CutOffset != nil, true)
		w.after(aRound, func() { inSync(1, 2) })
		w.want("whether the cut is confirmed", w.mirrors()["orders"].Partitions[0].CutOffset == nil, true)
	})
}

func TestACutIsConfirmedOnceNoGroupIsBeyondIt(t *testing.T) {
	inWorld(t, func(w *world) { w.source.commit("app", "orders", 9) }, func(w *world) {
		cut := func() *int64 { return w.mirrors()["orders"].Partitions[0].CutOffset }
		w.after(aRound, func() {
			w.source.down = true
			w.editState("orders", func(t *mirror.Topic) { t.Partitions[0] = mirror.Partition{CutOffset: new(int64(6))} })
		})
		w.want("whether the cut waits for the leader", cut() != nil, true)
		w.after(aRound, func() { w.held["orders"] = fakeLog{end: 6} })
		w.want("whether the cut is confirmed", cut() == nil, true)
		w.wantOffset("app", "orders", 6)
	})
}
