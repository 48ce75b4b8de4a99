package group

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// pendingUpgrade returns two classic members, whose group's conversion is on its way to the log.
func pendingUpgrade(w *world) []*client {
	w.topics(map[string]int{"t": 3})
	a := w.client("g")
	b := w.client("g")
	joinBoth(a, b)
	b.sendSync(nil)
	a.sendSync(map[string]string{a.id: w.assigned(0, 1), b.id: w.assigned(2)})
	w.code("commit", int16(a.commit("t", 0, 7)), errcode.None)
	w.Manual = true
	joining := w.modern("g", "new", "t")
	joining.send(joining.request())
	w.Manual = false
	return []*client{a, b}
}

func TestAnUpgradeIsSplitOnlyIfEachRecordFits(t *testing.T) {
	for limit, want := range map[int]bool{400: true, 200: false} {
		w := newWorld(t)
		w.m.config.MaxBatchBytes = func() int { return limit }
		pendingUpgrade(w)
		if w.MaySplit != want {
			t.Errorf("with batches of %d bytes: may be split is %t, want %t", limit, w.MaySplit, want)
		}
	}
}

func TestAGroupRecoversFromAnyPartOfAnUpgrade(t *testing.T) {
	whole := newWorld(t)
	pendingUpgrade(whole)
	for name, interrupt := range map[string]func(*world){
		"failover": (*world).reload,
		"rollback": func(w *world) { w.Fail(errcode.CoordinatorNotAvailable) },
	} {
		for stored := range whole.Pending {
			t.Run(fmt.Sprint(name, " after ", stored), func(t *testing.T) {
				w := newWorld(t)
				classic := pendingUpgrade(w)
				rest := w.Pending[stored:]
				w.Pending = w.Pending[:stored]
				w.Commit()
				w.Pending = rest
				interrupt(w)
				wantRecovery(t, w, classic)
			})
		}
	}
}

// wantRecovery lets the members go on. No partition may have two owners whose commits count, and each must get one.
func wantRecovery(t *testing.T, w *world, classic []*client) {
	joining := w.modern("g", "new", "t")
	owned := [][]int32{{0, 1}, {2}}
	var all []int32
	for range 5 {
		w.After(time.Second)
		all = slices.Clone(joining.beat().owned[topicOf("t")])
		for i, c := range classic {
			if c.commit("t", 1, 1) == errcode.None {
				all = append(all, owned[i]...)
			}
		}
		slices.Sort(all)
		if len(slices.Compact(slices.Clone(all))) != len(all) {
			t.Fatalf("the members own %v, want no partition twice", all)
		}
		for i, c := range classic {
			if c.heartbeat() != errcode.None {
				owned[i] = c.step(t)
			}
		}
	}
	if state := w.describeConsumers("g").State; len(all) != 3 || state != "Stable" {
		t.Errorf("the members own %v in the state %s, want all three in Stable", all, state)
	}
	if got := w.fetch("g", "t", 0, true).Offset; got != 7 {
		t.Errorf("got the offset %d, want 7", got)
	}
}

func TestAMemberLeavesAGroupThatIsTooLargeToDowngrade(t *testing.T) {
	w := newWorld(t)
	w.topics(map[string]int{"t": 2})
	old := w.client("g").alone(w.assigned(0, 1))
	last := w.modern("g", "a", "t").beat()
	leave := last.request()
	leave.MemberEpoch = -1
	w.Manual = true
	last.send(leave)
	w.Manual = false
	w.Fail(errcode.UnknownServerError)
	if got := old.step(t); len(w.consumers("g").Members) != 1 || len(got) != 2 {
		t.Fatalf("got %d members and the partitions %v, want one with both", len(w.consumers("g").Members), got)
	}
	w.m.config.MaxBatchBytes = func() int { return 2 << 20 }
	w.modern("g", "b", "t").beat().leave(-1)
	w.state("g", "PreparingRebalance")
}
