package plan

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka"
)

type offsets = map[kafka.TopicPartition]int64

var (
	in, out = kafka.TopicPartition{Topic: "in"}, kafka.TopicPartition{Topic: "out"}
	app     = Group{Name: "app"}
)

func second(n float64) time.Time {
	return time.Unix(1000, 0).Add(time.Duration(n * float64(time.Second)))
}

func mirrorIn(name string, state mirror.Topic) Mirror {
	return Mirror{&metadata.Topic{Name: name, Partitions: []*metadata.Partition{{LeaderEpoch: 1000}}}, &state}
}

// inAndOut returns a mirror of in that copies, and one of out in a state.
func inAndOut(state mirror.Topic) Mirrors {
	return Mirrors{"in": mirrorIn("in", mirror.Topic{State: mirror.Mirroring}), "out": mirrorIn("out", state)}
}

func at(offset int64) GroupOffsets { return GroupOffsets{app: {in: {Offset: offset}}} }

func TestWhatAReadingWaitsFor(t *testing.T) {
	copying := mirror.Topic{State: mirror.Mirroring}
	stopped := mirror.Topic{State: mirror.Mirroring, Partitions: map[int32]mirror.Partition{0: {Stop: &mirror.Stop{Reason: mirror.Diverged}}}}
	both := GroupOffsets{app: {in: {Offset: 5}, out: {Offset: 1}}}
	behind := offsets{in: 10, out: 19}
	there := offsets{in: 10, out: 20}
	for _, c := range []struct {
		name                   string
		strict, noTransactions bool
		out                    mirror.Topic
		after                  float64
		stable                 offsets
		want                   GroupOffsets
		trouble                string
	}{
		{name: "everything is here", out: copying, stable: there, want: both},
		{name: "another topic is behind", out: copying, stable: behind},
		{name: "a leader is silent", out: copying, stable: offsets{in: 10}},
		{name: "it is behind for long", out: copying, after: 61, stable: behind, want: both, trouble: "catching up"},
		{name: "it is behind its reader", out: copying, after: 61, stable: offsets{in: 10, out: 0}, want: GroupOffsets{app: {in: {Offset: 5}, out: {}}}, trouble: "catching up"},
		{name: "it is paused", out: mirror.Topic{State: mirror.Paused}, stable: behind, want: both, trouble: "paused"},
		{name: "it is stopped, with other records", out: stopped, stable: there, want: at(5), trouble: "diverged"},
		{name: "strict, behind for long", strict: true, out: copying, after: 1e6, stable: behind, trouble: "wait for it"},
		{name: "strict, stopped", strict: true, out: stopped, stable: behind, trouble: "wait for it"},
		{name: "strict, stopped, no transactions", strict: true, noTransactions: true, out: stopped, stable: behind, want: at(5), trouble: "diverged"},
		{name: "a failover has aborted the output", out: mirror.Topic{State: mirror.Sealed, Failover: true}, stable: there},
	} {
		trail := Trail{MaxWait: time.Minute, Strict: c.strict}
		trail.Add(Reading{At: second(0), Offsets: both, Ends: there, NoTransactions: map[kafka.TopicPartition]bool{out: c.noTransactions}})
		var got GroupOffsets
		r, troubles := trail.Take(second(c.after), inAndOut(c.out), c.stable)
		if r != nil {
			got = r.Offsets
		}
		if !reflect.DeepEqual(got, c.want) || !strings.Contains(troubles[out], c.trouble) || (c.trouble == "") != (len(troubles) == 0) {
			t.Errorf("%s: got %v and %v, want %v and %q", c.name, got, troubles, c.want, c.trouble)
		}
	}
}

func TestAnUnknownEndIsTakenFromALaterReading(t *testing.T) {
	trail := Trail{Strict: true}
	mirrors := inAndOut(mirror.Topic{State: mirror.Mirroring})
	trail.Add(Reading{At: second(0), Offsets: at(1), Ends: offsets{in: 1, out: UnknownEnd}})
	if r, _ := trail.Take(second(0), mirrors, offsets{in: 1, out: 7}); r != nil {
		t.Fatalf("got %v, want nothing while an end is unknown", r)
	}
	trail.Add(Reading{At: second(1), Offsets: at(2), Ends: offsets{in: 2, out: 7}})
	trail.Add(Reading{At: second(2), Offsets: at(3), Ends: offsets{in: 3, out: 9}})
	if r, _ := trail.Take(second(2), mirrors, offsets{in: 3, out: 7}); r == nil || !reflect.DeepEqual(r.Offsets, at(1)) {
		t.Errorf("got %v, want the first reading", r)
	}
}

// The application writes one record to out for each of in. The copy is always some seconds behind, differently for each topic.
func TestOffsetsTrailACopyThatIsAlwaysBehind(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		trail := Trail{MaxWait: time.Minute, Strict: seed%2 == 0}
		mirrors := inAndOut(mirror.Topic{State: mirror.Mirroring})
		stable := offsets{in: 0, out: 0}
		committed := int64(0)
		for now := range int64(300) {
			if now%5 == 0 {
				trail.Add(Reading{At: second(float64(now)), Offsets: at(now), Ends: offsets{in: now, out: now}})
			}
			for _, p := range []kafka.TopicPartition{in, out} {
				stable[p] = max(stable[p], now-6-random.Int64N(15))
			}
			r, troubles := trail.Take(second(float64(now)), mirrors, maps.Clone(stable))
			if r != nil {
				if offset := r.Offsets[app][in].Offset; offset < committed || offset > min(stable[in], stable[out]) {
					t.Fatalf("seed %d, second %d: %d is committed after %d, with the logs at %v", seed, now, offset, committed, stable)
				}
				committed = r.Offsets[app][in].Offset
			}
			if now-committed > 2*20+5 || len(troubles) > 0 {
				t.Fatalf("seed %d, second %d: the offset is still %d; %v", seed, now, committed, troubles)
			}
		}
	}
}

func TestCommits(t *testing.T) {
	none := GroupOffsets{}
	for _, c := range []struct {
		name                         string
		wanted, local, handled, want GroupOffsets
	}{
		{"new", at(5), none, none, at(5)},
		{"unchanged", at(5), at(5), none, none},
		{"only the metadata differs", at(5), GroupOffsets{app: {in: {5, "x"}}}, at(5), at(5)},
		{"expired here", at(5), none, at(5), at(5)},
		{"reset at the source", at(2), at(5), at(5), at(2)},
		{"the group has moved here", at(5), at(9), at(5), none},
		{"ahead here for no known reason", at(5), at(9), none, at(5)},
		{"an older commit came late", at(5), at(3), at(5), at(5)},
	} {
		if got := Commits(c.wanted, c.local, c.handled); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
