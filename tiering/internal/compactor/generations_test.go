package compactor

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

const hourMs = dayMs / 24

// withGenerations returns a world with recovery points whose table has had three rounds. The last two have run in one generation.
func withGenerations(t *testing.T) *world {
	w := newWorld(t)
	w.dropsGenerations = true
	w.keptMs = 1000
	w.config.MaxCompactionLagMs = 10
	w.segment("a", "b", "a")
	w.compact(10)
	for _, key := range []string{"a", "b"} {
		w.segment(key)
		w.compact(10)
	}
	w.expect("a@3 b@4")
	return w
}

func (w *world) expectBucket(want string) {
	w.t.Helper()
	var objects []string
	for _, o := range w.bucket() {
		objects = append(objects, strings.Join(stored(o.piece), " "))
	}
	slices.Sort(objects)
	if got := strings.Join(objects, ", "); got != want {
		w.t.Fatalf("the bucket has %q, want %q", got, want)
	}
}

func TestOnlyAGenerationAndTheLivingSegmentsStay(t *testing.T) {
	w := withGenerations(t)
	w.expectBucket("a@0 b@1 a@2, a@3, a@3 b@4, b@1 a@2, b@4")
	w.compact(1000)
	w.expectBucket("a@3, a@3 b@4, b@1 a@2, b@4")
	requests := w.store.Traffic().Requests
	w.compact(999)
	if got := w.store.Traffic().Requests - requests; got != 0 {
		t.Errorf("an idle table has made %d requests, want none", got)
	}
	w.compact(1)
	w.expectBucket("a@3 b@4")
}

func TestNothingIsDroppedWhileAProcessIsOlder(t *testing.T) {
	w := withGenerations(t)
	w.segment("a")
	w.nowMs += 10
	_, err := w.round()
	w.must(err)
	w.dropsGenerations = false
	w.segment("b")
	w.compact(10)
	w.dropsGenerations = true
	w.segment("a")
	before := len(w.bucket())
	w.dropsGenerations = false
	w.compact(10)
	if got := len(w.bucket()); got != before+1 {
		t.Errorf("got %d objects after a round, want the %d from before and one more", got, before)
	}
}

func TestANeedlessSegmentWaitsWhileAProcessIsOlder(t *testing.T) {
	w := withGenerations(t)
	w.segment("a")
	w.nowMs += 10
	_, err := w.round()
	w.must(err)
	w.dropsGenerations = false
	w.must(w.pass())
	if got := len(w.segments().WithRole(remotestate.Needless)); got != 1 {
		t.Errorf("got %d needless segments, want 1 that is not deleted", got)
	}
}

func TestASegmentWhoseStandInIsLostIsNotDropped(t *testing.T) {
	w := withGenerations(t)
	living := w.objectOf(w.spans()[0])
	w.remove(w.objectOf(w.segments().StandIns(w.spans()[0])[1]))
	w.segment("a")
	w.compact(10)
	if !slices.Contains(w.bucket(), living) {
		t.Fatal("the only object with offset 3 that points could read is deleted")
	}
	w.checkCuts([]cut{w.cut()})
}

func TestARestoredClusterGoesBackToTheGeneration(t *testing.T) {
	w := withGenerations(t)
	w.remove(w.objectOf(w.spans()[0])) // The lost cluster's next round has deleted it.
	w.restoreEpoch = 1
	w.elect(0)
	w.must(w.pass())
	w.expect("b@1 a@2 a@3 b@4")
	w.compact(10)
	w.expect("a@3 b@4")
	if w.lag.Compaction.Erasure.ReturnedMs == 0 {
		t.Errorf("got %+v, want it to say that deletions may be undone", w.lag.Compaction.Erasure)
	}
}

func TestADeletedTableReleasesItsGeneration(t *testing.T) {
	w := withGenerations(t)
	for range 2 {
		p := w.newPass()
		p.Deleted = true
		w.must(p.Remove(t.Context(), &w.lag, "the topic was deleted"))
		w.nowMs += w.keptMs
	}
	w.expectBucket("")
}

// The guide promises four lags, delete.retention.ms and three retentions of the points, wherever in a generation a key is deleted.
func TestADeletedKeyLeavesInTheGuidesTime(t *testing.T) {
	const stepMs, lagMs, keptMs = 10, 20, 200
	for _, c := range []struct {
		deleteRetentionMs int64
		isBusy            bool
	}{{0, true}, {0, false}, {300, true}, {300, false}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.dropsGenerations = true
			w.keptMs = keptMs
			w.config.MaxCompactionLagMs = lagMs
			w.config.DeleteRetentionMs = c.deleteRetentionMs
			var keys []string
			for i := range 8 {
				keys = append(keys, fmt.Sprint("secret", i))
			}
			w.segment(keys...)
			promisedMs := 4*lagMs + c.deleteRetentionMs + 3*keptMs + 4*stepMs
			deletedMs := map[string]int64{}
			for step := 0; step < 56+int(promisedMs/stepMs); step++ {
				if step%7 == 6 && step/7 < len(keys) {
					w.write(-1, keys[step/7]+"-")
					deletedMs[keys[step/7]] = w.nowMs
				} else if c.isBusy {
					w.write(-1, "busy")
				}
				w.tier()
				w.compact(stepMs)
				w.checkErasure()
				for _, o := range w.bucket() {
					for _, record := range stored(o.piece) {
						key, _, _ := strings.Cut(strings.Replace(record, "-", "", 1), "@")
						if ms, isDeleted := deletedMs[key]; isDeleted && w.nowMs-ms > promisedMs {
							t.Fatalf("the bucket has %s after %d ms, want it gone in %d", record, w.nowMs-ms, promisedMs)
						}
					}
				}
				if overdueMs := w.lag.Compaction.OverdueMs; overdueMs > 4*stepMs {
					t.Fatalf("the table is overdue by %d ms at %d; the state is %+v", overdueMs, w.nowMs, w.segments().Compaction())
				}
			}
			if got := w.lag.Compaction.Erasure; got.BeforeMs <= deletedMs[keys[3]] {
				t.Errorf("got %+v, want a time after the deletion at %d", got, deletedMs[keys[3]])
			}
		})
	}
}

func TestErasureWaitsForEachCopy(t *testing.T) {
	for want, obstacle := range map[report.CompactionWait]func(w *world, old *object) (remove func()){
		report.WaitsForDeletions: func(w *world, _ *object) func() {
			w.pinnedMs = w.nowMs + 1
			return func() { w.pinnedMs = math.MaxInt64 }
		},
		report.WaitsForPoints: func(w *world, _ *object) func() {
			w.packed.BeforeMs = w.nowMs
			return func() { w.packed.BeforeMs = math.MaxInt64 }
		},
		report.WaitsForOrphan: func(w *world, old *object) func() {
			w.packed = keeper.Packed{}
			w.compact(100)
			w.packed = keeper.Packed{BeforeMs: math.MaxInt64, FromOffset: math.MaxInt64}
			w.putBack(old)
			return func() { w.remove(old) }
		},
		report.WaitsForHorizon: func(w *world, _ *object) func() {
			w.nowMs -= 200
			return func() { w.nowMs += 200 }
		},
	} {
		t.Run(string(want), func(t *testing.T) {
			w, old := withTombstone(t, func(*world) {})
			deletedMs := w.nowMs
			remove := obstacle(w, old)
			w.compact(100)
			if got := w.lag.Compaction.Erasure; got.BeforeMs > deletedMs || got.WaitsFor != want {
				t.Fatalf("got %+v, want nothing after %d to be erased", got, deletedMs)
			}
			remove()
			w.compact(100)
			if got := w.lag.Compaction.Erasure; got.BeforeMs != w.nowMs || got.WaitsFor != "" {
				t.Fatalf("got %+v, want all to be erased as of %d", got, w.nowMs)
			}
		})
	}
}

// bill is what a table has cost, in multiples of its size.
type bill struct{ mostStored, downloadedDaily, uploadedDaily float64 }

// billOf changes 1 % of a table each day, with recovery points of a day. It counts the last two of four days.
func billOf(w *world, rows int, lagMs int64) (b bill) {
	w.keptMs = dayMs
	w.config.MaxCompactionLagMs = lagMs
	w.config.DeleteRetentionMs = dayMs
	w.config.MinCleanableDirtyRatio = 0.5
	for first := 0; first < rows; first += 100 {
		var keys []string
		for key := range 100 {
			keys = append(keys, fmt.Sprint(first+key))
		}
		w.write(-1, keys...)
	}
	w.tier()
	size := float64(w.lag.SizeBytes)
	random := rand.New(rand.NewPCG(1, 2))
	var from [2]int64
	moved := func() [2]int64 {
		uploaded := w.counters.CompactionWrittenBytes.Load() + w.env.Metrics.Of("table").CopyBytes.Load()
		return [2]int64{w.counters.CompactionReadBytes.Load(), uploaded}
	}
	for hour := range 4 * 24 {
		if hour == 2*24 {
			from = moved()
		}
		for range rows / 100 / 24 {
			w.write(-1, fmt.Sprint(random.IntN(rows)))
		}
		w.nowMs += hourMs
		w.tier()
		_, err := w.round()
		w.must(err)
		b.mostStored = max(b.mostStored, float64(w.lag.SizeBytes)/size)
	}
	b.downloadedDaily = float64(moved()[0]-from[0]) / 2 / size
	b.uploadedDaily = float64(moved()[1]-from[1]) / 2 / size
	return b
}

// The guide's formula: four tables and two retentions of changes are stored, and each round moves the table once in each direction.
func TestTheBillOfALagFollowsTheFormula(t *testing.T) {
	const dailyChanges = 0.01 * 6 // A batch with one of these small rows takes six times the row.
	for _, lagMs := range []int64{hourMs, dayMs} {
		w := newWorld(t)
		w.dropsGenerations = true
		rounds := float64(dayMs / lagMs)
		got := billOf(w, 2400, lagMs)
		grown := 1 + 4*dailyChanges // Compaction keeps those batches.
		want := bill{4*grown + 2*dailyChanges, rounds*grown + 2*dailyChanges, rounds*grown + dailyChanges}
		if got.mostStored > want.mostStored || got.downloadedDaily > want.downloadedDaily || got.uploadedDaily > want.uploadedDaily {
			t.Errorf("with a lag of %d ms: got %+v, want at most %+v", lagMs, got, want)
		}
	}
}

// BenchmarkBillOfALag counts bytes, so it needs no quiet machine. Without generations, rounds keep what they replace as those of 1.1 do.
func BenchmarkBillOfALag(b *testing.B) {
	for _, lag := range []struct {
		name string
		ms   int64
	}{{"hour", hourMs}, {"day", dayMs}} {
		for _, dropsGenerations := range []bool{true, false} {
			b.Run(fmt.Sprintf("lag=%s/generations=%t", lag.name, dropsGenerations), func(b *testing.B) {
				var got bill
				for b.Loop() {
					w := newWorld(b)
					w.value = make([]byte, 1000)
					w.dropsGenerations = dropsGenerations
					got = billOf(w, 4800, lag.ms)
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(got.mostStored, "tables-stored")
				b.ReportMetric(got.downloadedDaily, "tables-down/day")
				b.ReportMetric(got.uploadedDaily, "tables-up/day")
			})
		}
	}
}
