package syncer

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

func (w *world) wantOffsetsAge(least, most time.Duration) {
	w.t.Helper()
	if got := time.Since(time.UnixMilli(w.report().OffsetsMs)); got < least || got > most {
		w.t.Errorf("the offsets are said to be %s old, want %s to %s", got, least, most)
	}
}

func (w *world) staleGroups() (names []string) {
	for _, g := range w.report().StaleGroups {
		names = append(names, g.Group)
	}
	return names
}

func TestOffsetsWaitForTheOutputInOtherTopics(t *testing.T) {
	inWorld(t, func(w *world) {
		w.source.create("out")
		w.source.commit("app", "orders", 4)
	}, func(w *world) {
		w.wantOffset("app", "orders", 4)
		w.after(4*aRound, func() {
			w.hold("out")
			w.source.log("out").end++
			w.source.commit("app", "orders", 5)
		})
		w.wantOffset("app", "orders", 4)
		w.wantOffsetsAge(4*aRound, 5*aRound)
		w.after(2*aRound, func() { clear(w.held) })
		w.wantOffset("app", "orders", 5)
		w.wantOffsetsAge(0, aRound)
	})
}

// A sink commits a transaction every three minutes, after it has begun the next.
func TestOffsetsFollowUnderTransactionsThatAlwaysOverlap(t *testing.T) {
	const checkpoint = 3 * time.Minute
	inWorld(t, func(w *world) {
		*w.source.log("orders") = fakeLog{end: 101, openSince: 100}
		w.source.commit("early", "orders", 40)
		w.source.commit("exactly-once", "orders", 100)
		w.source.unstable["exactly-once"] = true
	}, func(w *world) {
		for n := range int64(10) {
			w.after(checkpoint, func() {
				*w.source.log("orders") = fakeLog{end: 102 + n, openSince: 101 + n}
				w.source.commit("uncommitted", "orders", 102+n)
				w.source.commit("exactly-once", "orders", 101+n)
			})
			w.wantOffset("early", "orders", 40)
			w.wantOffset("uncommitted", "orders", 101+n)
			w.wantOffsetsAge(checkpoint, 3*checkpoint)
		}
		w.wantOffset("exactly-once", "orders", 109)
	})
}

func TestAStoppedPartitionHoldsUpOnlyTransactionalGroupsAndSaysSo(t *testing.T) {
	inWorld(t, func(w *world) {
		w.source.create("out").logs[0].transactional = true
		for _, group := range []string{"plain", "exactly-once", "idle"} {
			w.source.commit(group, "orders", 1)
			w.source.unstable[group] = group != "plain"
		}
	}, func(w *world) {
		w.after(time.Hour, func() {
			w.hold("out")
			w.editState("out", func(t *mirror.Topic) { t.Partitions[0] = mirror.Partition{Stop: &mirror.Stop{Reason: mirror.Diverged}} })
			w.source.log("out").end++
			w.source.commit("plain", "orders", 2)
			w.source.commit("exactly-once", "orders", 2)
		})
		w.wantOffset("plain", "orders", 2)
		w.wantOffset("exactly-once", "orders", 1)
		w.want("the stale groups", w.staleGroups(), "[exactly-once]")
		w.wantOffsetsAge(time.Hour, time.Hour+aRound)
		w.wantSkipped(w.report().Skipped, "offsets out-0", "wait for it")

		// A failover must still be able to name them.
		w.after(time.Hour, func() { w.source.down = true })
		w.want("the stale groups without the source", w.staleGroups(), "[exactly-once]")
	})
}

func TestTheReadersOfAStoppedPartitionAreStale(t *testing.T) {
	inWorld(t, func(w *world) { w.source.commit("app", "orders", 1) }, func(w *world) {
		w.after(time.Hour, func() {
			w.editState("orders", func(t *mirror.Topic) { t.Partitions[0] = mirror.Partition{Stop: &mirror.Stop{Reason: mirror.Diverged}} })
			w.source.commit("app", "orders", 2)
			w.source.commit("new", "orders", 2)
		})
		w.wantOffset("app", "orders", 1)
		w.wantOffsetsAge(time.Hour, time.Hour+aRound)
		w.want("the stale groups", w.report().StaleGroups, []report.StaleGroup{
			{Group: "app", BehindMs: 3_601_000}, {Group: "new", BehindMs: 3_601_000, Never: true},
		})
		w.restart()
		w.want("the offsets' time after a restart", w.report().OffsetsMs, 0)
	})
}

func TestTransactionalGroupsAreStaleWhileANewTopicCannotBeMirrored(t *testing.T) {
	inWorld(t, func(w *world) {
		w.source.commit("exactly-once", "orders", 1)
		w.source.unstable["exactly-once"] = true
	}, func(w *world) {
		w.after(time.Hour, func() {
			w.source.create("out").logs[0].offline = true
			w.source.commit("exactly-once", "orders", 2)
		})
		w.wantOffset("exactly-once", "orders", 1)
		w.want("the stale groups", w.staleGroups(), "[exactly-once]")
	})
}

func TestAnOffsetThatWasOnlySetHereIsReplaced(t *testing.T) {
	inWorld(t, func(w *world) { w.source.commit("app", "orders", 1) }, func(w *world) {
		w.after(aRound, func() {
			w.offsets.Set(plan.Group{Name: "app"}, kafka.TopicPartition{Topic: "orders"}, plan.Committed{Offset: 9})
		})
		w.wantOffset("app", "orders", 1)
	})
}

func TestAGroupThatHasMovedHereIsLeftAlone(t *testing.T) {
	inWorld(t, func(w *world) { w.source.commit("app", "orders", 1) }, func(w *world) {
		w.after(time.Hour, func() {
			w.members["app"] = true
			w.offsets.Set(plan.Group{Name: "app"}, kafka.TopicPartition{Topic: "orders"}, plan.Committed{Offset: 9})
			w.source.commit("app", "orders", 2)
		})
		w.after(time.Hour, func() { clear(w.members) })
		w.wantOffset("app", "orders", 9)
		w.want("the stale groups", w.staleGroups(), "[]")
	})
}
