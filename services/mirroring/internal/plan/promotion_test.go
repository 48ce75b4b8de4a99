package plan

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// still observes a fenced source that stands still, and a complete copy.
func still(now float64) *Observation {
	o := &Observation{
		Began: second(now), Ended: second(now), Fences: map[string]Fence{}, Offsets: at(10), Unstable: map[string]string{},
		Topics: map[string]SourceTopic{}, Ends: offsets{}, Stable: offsets{}, Copied: offsets{},
	}
	for _, p := range []kafka.TopicPartition{in, out} {
		o.Fences[p.Topic] = Fence{Holds: true, ByState: true}
		o.Topics[p.Topic] = SourceTopic{Epochs: []int32{0}}
		o.Ends[p] = 10
		o.Stable[p] = 10
		o.Copied[p] = 10
	}
	return o
}

func promoting(names ...string) Mirrors {
	mirrors := Mirrors{}
	for _, name := range names {
		mirrors[name] = mirrorIn(name, mirror.Topic{State: mirror.Promoting})
	}
	return mirrors
}

func TestWhatAPromotionWaitsFor(t *testing.T) {
	unfenced := func(o *Observation) { o.Fences["in"] = Fence{} }
	open := func(o *Observation) {
		o.Stable[in] = 4
		o.Fences["in"] = Fence{Holds: true}
	}
	for _, c := range []struct {
		name string
		// first changes the first observation, last the second, and both each.
		first, last, both func(*Observation)
		after             float64
		want              string
		abort             bool
	}{
		{name: "nothing", after: 1},
		{name: "too early", after: 0.9, want: "last writes"},
		{name: "no fence", both: unfenced, after: 1.9, want: "producers to stop"},
		{name: "no fence, later", both: unfenced, after: 2},
		{name: "fenced only just", first: func(o *Observation) { o.Fences["in"] = Fence{Problem: "x"} }, after: 9, want: "last writes"},
		{name: "fence refused", both: func(o *Observation) { o.Fences["in"] = Fence{Problem: "no right"} }, after: 9, want: "no right"},
		{name: "slow first answer", first: func(o *Observation) { o.Ended = second(8.5) }, after: 9, want: "last writes"},
		{name: "it grows", last: func(o *Observation) { o.Ends[in] = 11 }, after: 9, want: "last writes"},
		{name: "offsets move", first: func(o *Observation) { o.Offsets = at(9) }, after: 9, want: "consumers"},
		{name: "a consumer may still commit", both: func(o *Observation) { o.Offsets = at(9) }, after: 1.9, want: "consumers"},
		{name: "it may no more", both: func(o *Observation) { o.Offsets = at(9) }, after: 2},
		{name: "unstable offsets", both: func(o *Observation) { o.Unstable["in"] = "app" }, after: 9, want: "group app"},
		{name: "groups unknown", last: func(o *Observation) { o.GroupsProblem = "loading" }, after: 9, want: "loading"},
		{name: "young transaction", both: open, after: 1, want: "offset 4"},
		{name: "old transaction", both: open, after: 1.5, want: "offset 4", abort: true},
		{name: "transaction at a Chancery", both: func(o *Observation) { o.Stable[in] = 4 }, after: 99, want: "offset 4"},
		{name: "transaction without a fence", both: func(o *Observation) { open(o); unfenced(o) }, after: 99, want: "offset 4"},
		{name: "not copied", both: func(o *Observation) { o.Copied[in] = 7 }, after: 9, want: "3 offsets"},
		{name: "more here", both: func(o *Observation) { o.Copied[in] = 12 }, after: 9, want: "ends at 12"},
		{name: "no leader here", both: func(o *Observation) { delete(o.Copied, in) }, after: 9, want: "leader"},
		{name: "no leader there", both: func(o *Observation) { delete(o.Ends, in) }, after: 9, want: "the end of partition 0"},
		{name: "new partition", last: func(o *Observation) { o.Topics["in"] = SourceTopic{Epochs: []int32{0, 0}} }, after: 9, want: "new partitions"},
		{name: "deleted", last: func(o *Observation) { o.Topics["in"] = SourceTopic{Code: errcode.UnknownTopicOrPartition} }, after: 9, want: "gone"},
	} {
		ps := Promotions{Quiet: time.Second, AbortAfter: 1500 * time.Millisecond}
		first := still(0)
		last := still(c.after)
		for o, changes := range map[*Observation][]func(*Observation){first: {c.first, c.both}, last: {c.last, c.both}} {
			for _, change := range changes {
				if change != nil {
					change(o)
				}
			}
		}
		ps.Observe(promoting("in"), first)
		v := ps.Observe(promoting("in"), last)
		if sealed := len(v.Seal) == 1; sealed != (c.want == "") || !strings.Contains(v.WaitsFor["in"], c.want) || len(v.Abort) > 0 != c.abort {
			t.Errorf("%s: got %+v, want to wait for %q, abort %t", c.name, v, c.want, c.abort)
		} else if sealed && !reflect.DeepEqual(v.Final, last.Offsets) {
			t.Errorf("%s: the final offsets are %v, want %v", c.name, v.Final, last.Offsets)
		}
	}
}

func TestTopicsEndTogetherWhereTheyCan(t *testing.T) {
	for _, c := range []struct {
		copiedAt, sealedAt float64
		want               []string
	}{{0, 1, []string{"in", "out"}}, {3, 3, []string{"in", "out"}}, {99, 4, []string{"in"}}} {
		ps := Promotions{Quiet: time.Second}
		for now := 0.0; now <= c.sealedAt; now++ {
			o := still(now)
			if now < c.copiedAt {
				o.Copied[out] = 0
			}
			v := ps.Observe(promoting("in", "out"), o)
			if got := v.Seal.Names(); now < c.sealedAt && (len(got) > 0 || len(v.Final) > 0) || now == c.sealedAt && !slices.Equal(got, c.want) {
				t.Errorf("with out copied at %v: got %+v at %v, want %v at %v", c.copiedAt, v, now, c.want, c.sealedAt)
			}
		}
	}
}

func TestAPromotionThatBeginsAgainWaitsAgain(t *testing.T) {
	ps := Promotions{Quiet: time.Second}
	again := promoting("in")
	ps.Observe(promoting("in"), still(0))
	again["in"].SinceMs = 5
	if v := ps.Observe(again, still(9)); len(v.Seal) > 0 {
		t.Errorf("got %+v, want it to wait", v)
	}
}
