package load

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/processload"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	ms = time.Millisecond
	// step is how often the clients of a world make their calls.
	step = 100 * ms

	heavy, light tenant.Prefix = "_theavy0-", "_tlight0-"
)

// world is gateway 7 with two processors, in made-up time.
type world struct {
	*Monitor
	process processload.Reading
	totals  Totals
	waiting int64

	loginCores, requestCores float64
}

func (w *world) Totals() Totals          { return w.totals }
func (w *world) WaitingForMemory() int64 { return w.waiting }
func (*world) MemoryByTenant() Usage     { return Usage{heavy: 3 << 20, light: 1 << 20} }

func (w *world) RecentCores() (float64, Usage) {
	return w.loginCores, Usage{heavy: w.requestCores * 3 / 4, light: w.requestCores / 4}
}

func newWorld() *world {
	w := &world{Monitor: New(7), process: processload.Reading{At: time.Unix(1_000_000, 0), Processors: 2}}
	w.Watch(Deps{Server: w, Image: func() metadata.Reader { return nil }, Process: func() processload.Reading { return w.process }})
	return w
}

// activity is what happens in each step.
type activity func(*world)

func (w *world) run(length time.Duration, activities ...activity) {
	for range length / step {
		w.process.At = w.process.At.Add(step)
		for _, act := range activities {
			act(w)
		}
		w.Tick(w.process.At)
	}
}

// calling has the heavy tenant move three times the bytes of the light one.
func calling(took time.Duration, count func(*world, Call)) activity {
	return func(w *world) {
		for who, bytes := range map[tenant.Prefix]int{heavy: 3 << 20, light: 1 << 20} {
			count(w, Call{Tenant: who, Bytes: bytes, Began: w.process.At.Add(-took), Ended: w.process.At})
		}
	}
}

func appending(n int64, turn, link, leader, followers time.Duration) activity {
	return calling(turn+link+leader+followers, func(w *world, c Call) {
		c.Turn = turn
		w.Appended(1, c, storage.AppendTimes{WriteUs: uint32(leader.Microseconds()), ReplicateUs: uint32(followers.Microseconds())}, n)
	})
}

func computing(w *world) {
	w.process.Used += 2 * step
	w.requestCores = 1
	w.totals.Requests += 1000
}

func awaitingMemory(w *world) { w.waiting = 1 }

func (w *world) delaysNow() []Delay {
	return w.lastingDelays(context.Background(), report.Query{}).Rows
}

func TestTheSaturatedResourceIsNamed(t *testing.T) {
	type doing = []activity
	idle := report.InstanceLoad{ID: 1, Disk: "/d", SlowestFollower: new(int32(2))}
	busyDisk := report.InstanceLoad{ID: 1, Disk: "/d", DiskBusyRatio: 1}
	busyCPU := report.InstanceLoad{ID: 1, CPU: report.CPU{UsedCores: 2, LimitCores: 2, BusyRatio: 1}}
	slowLink := appending(1, 0, 900*ms, ms, ms)
	nodeReads := calling(time.Second, func(w *world, c Call) { w.ReadFromNode(1, c) })
	tierReads := calling(time.Second, func(w *world, c Call) { w.ReadFromTier(c) })
	for name, c := range map[string]struct {
		doing doing
		// other is the load of node 1, and of the tiering instance.
		other report.InstanceLoad
		want  string
	}{
		"CPU makes everything slow":    {doing{computing, slowLink, tierReads, awaitingMemory}, idle, "gateway-cpu gateway pod-a .*2.00 of 2 cores"},
		"memory delays reads":          {doing{awaitingMemory, nodeReads}, idle, "gateway-memory gateway pod-a .*4.0 MiB"},
		"a link fills the memory":      {doing{slowLink, awaitingMemory}, idle, "storage-link node 1 .*40 MiB/s.* 900 ms on the link"},
		"a link beside compaction":     {doing{slowLink}, busyDisk, "storage-link node 1"},
		"a link delays reads":          {doing{nodeReads}, idle, "storage-link node 1 .*reads 40 MiB/s"},
		"a disk fills the link":        {doing{appending(1, 0, 900*ms, 300*ms, 0)}, busyDisk, "storage-disk node 1 .*/d on node 1 is busy 100%"},
		"a disk delays reads":          {doing{nodeReads}, busyDisk, "storage-disk node 1"},
		"the leader's own sync":        {doing{appending(1, 0, ms, ms, 900*ms)}, busyDisk, "storage-disk node 1"},
		"followers behind a long turn": {doing{appending(1, 900*ms, ms, ms, 90*ms)}, idle, "followers node 1 .*longest for node 2"},
		"a node's CPU":                 {doing{slowLink}, busyCPU, "storage-cpu node 1"},
		"the store":                    {doing{tierReads}, idle, "object-store .*1000 ms"},
		"tiering's CPU":                {doing{tierReads}, busyCPU, "tiering-cpu tiering instance 1"},
	} {
		w := newWorld()
		w.run(time.Minute, c.doing...)
		others := []report.InstanceLoad{c.other}
		causes := Explain(Facts{Delays: w.delaysNow(), Nodes: others, Tiers: others, Names: report.Names{7: "pod-a"}})
		if len(causes) != 1 {
			t.Errorf("%s: got %+v, want one cause", name, causes)
			continue
		}
		got := causes[0]
		if text := fmt.Sprintln(got.Resource, got.Instance, got.Evidence); !regexp.MustCompile(c.want).MatchString(text) {
			t.Errorf("%s: got %s, want %s", name, text, c.want)
		}
		if who, share := got.Heaviest(); who != heavy || math.Abs(share-0.75) > 1e-9 || got.Seconds != 60 {
			t.Errorf("%s: got %s with %v for %v s, want %s with 0.75 for 60 s", name, who, share, got.Seconds, heavy)
		}
	}
}

func TestTheHeaviestTenantIsTheOneWithTheBacklog(t *testing.T) {
	w := newWorld()
	w.run(time.Minute, func(w *world) {
		now := w.process.At
		w.ReadFromNode(1, Call{Tenant: light, Bytes: 110_000, Began: now.Add(-300 * ms), Ended: now})
		w.ReadFromNode(1, Call{Tenant: heavy, Bytes: 100_000, Began: now.Add(-5 * time.Second), Ended: now})
	})
	if who, _ := Explain(Facts{Delays: w.delaysNow()})[0].Heaviest(); who != heavy {
		t.Errorf("got %s, want %s", who, heavy)
	}
}

func TestWhatIsNoOverload(t *testing.T) {
	slow := appending(1, 0, time.Second, 0, 0)
	quick := appending(1000, 0, 5*ms, 0, 0)
	for name, play := range map[string]func(w *world, check activity){
		"a burst of 15 s": func(w *world, check activity) {
			w.run(8*time.Second, quick)
			w.run(15*time.Second, slow, computing, check)
			w.run(time.Minute, quick, check)
		},
		"a pause in each interval": func(w *world, check activity) {
			for range 6 {
				w.run(step, appending(1_000_000, 0, 2*time.Second, 0, 0))
				w.run(report.SampleInterval-step, quick, check)
			}
		},
		"a few slow calls among many": func(w *world, check activity) { w.run(time.Minute, slow, quick, check) },
		"distant followers":           func(w *world, check activity) { w.run(time.Minute, appending(1000, 0, ms, ms, 120*ms), check) },
		"a busy process without traffic": func(w *world, check activity) {
			w.run(time.Minute, func(w *world) { w.process.Used += 2 * step }, check)
		},
		"a few requests on a crowded host": func(w *world, check activity) {
			w.run(time.Minute, computing, func(w *world) { w.totals.Requests -= 999 }, check)
		},
		"an overload that is over": func(w *world, check activity) {
			w.run(time.Minute, slow, computing)
			w.run(report.SampleInterval, quick)
			check(w)
		},
	} {
		play(newWorld(), func(w *world) {
			if got := w.delaysNow(); got != nil {
				t.Fatalf("%s: got %+v, want no delay", name, got)
			}
		})
	}
}

func TestSampledAppendsStandForAll(t *testing.T) {
	const appends = 1_000_000
	w := newWorld()
	var timed, sum int64
	for i := range appends {
		n := w.SampleAppend(w.process.At.Add(time.Duration(i)*time.Microsecond), 100)
		timed += min(n, 1)
		sum += n
	}
	// A tenth is twelve standard deviations.
	if timed > appends/50 || sum < appends*0.9 || sum > appends*1.1 {
		t.Errorf("got %d timed appends that stand for %d, want under 2%% that stand for about %d", timed, sum, appends)
	}
}

func TestHistoryIsBounded(t *testing.T) {
	w := newWorld()
	w.run(2*report.HistoryLength, computing, func(w *world) { w.totals.BytesIn += 100 })
	got := w.gateway(t.Context(), report.HistoryQuery{History: true}).Rows[0]
	if len(got.History) != historySlots || got.History[0].BytesInPerSecond != 1000 || got.BytesInPerSecond != 1000 || got.BusyRatio != 1 {
		t.Errorf("got %+v and %d samples, want 1000 B/s, a busy CPU and %d samples", got.GatewayLoad, len(got.History), historySlots)
	}
}

func TestARemoteReadThatOutlastsIntervalsIsADelay(t *testing.T) {
	w := newWorld()
	done := w.AwaitTier(heavy, w.process.At)
	w.run(report.SaturatedAfter)
	if got := w.delaysNow(); len(got) != 1 || got[0].Kind != TierReads || got[0].Usage[heavy] == 0 {
		t.Errorf("got %+v, want the tenant's remote reads", got)
	}
	done()
	w.run(report.SampleInterval)
	if got := w.delaysNow(); got != nil {
		t.Errorf("got %+v after the read, want no delay", got)
	}
}

func TestLoginsAreNamedAndNoTenantIsBlamed(t *testing.T) {
	w := newWorld()
	w.run(time.Minute, computing, func(w *world) {
		w.loginCores = 4
		w.totals.Requests = 0
	})
	cause := Explain(Facts{Delays: w.delaysNow()})[0]
	if who, _ := cause.Heaviest(); who != "" || !regexp.MustCompile("80% is TLS handshakes").MatchString(cause.Evidence[0]) {
		t.Errorf("got the tenant %q and %q, want none and the share of logins", who, cause.Evidence)
	}
}
