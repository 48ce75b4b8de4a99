package compactor

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/fairqueue"
	"chancery.example/chancery.git/tiering/internal/passes"
)

const dayMs = 24 * 60 * 60 * 1000

func TestCostStaysLevelOverAYear(t *testing.T) {
	w := newWorld(t)
	w.keptMs = dayMs
	w.mergeBytes = 1000
	w.config.DeleteRetentionMs = dayMs
	w.config.MinCleanableDirtyRatio = 0.5
	random := rand.New(rand.NewPCG(1, 2))
	type cost struct{ objects, segments, bytes, requests int64 }
	var quarters [4]cost
	for day := range 364 {
		requests := w.store.Traffic().Requests
		for range 4 {
			var keys []string
			for range 5 {
				keys = append(keys, fmt.Sprint("k", random.IntN(100)), fmt.Sprintf("day%d-", day))
			}
			w.write(-1, keys...)
		}
		w.nowMs += dayMs
		w.tier()
		_, err := w.round()
		w.must(err)
		c := &quarters[day/91]
		c.requests += w.store.Traffic().Requests - requests
		c.objects = max(c.objects, int64(len(w.bucket())))
		c.segments = max(c.segments, w.lag.KnownSegments)
		c.bytes = max(c.bytes, w.lag.SizeBytes)
	}
	first := quarters[1]
	last := quarters[3]
	for _, pair := range [][2]int64{{first.objects, last.objects}, {first.segments, last.segments}, {first.bytes, last.bytes}, {first.requests, last.requests}} {
		if pair[1] > pair[0]+pair[0]/5 {
			t.Errorf("got the quarters %+v, want the last within a fifth of the second", quarters)
		}
	}
	w.check("the living segments", w.living())
}

func TestPartitionWithNothingDueMakesNoRequest(t *testing.T) {
	w, _ := withTombstone(t, func(*world) {})
	w.compact(100)
	before := w.store.Traffic().Requests
	for range 10 {
		w.nowMs += dayMs
		w.must(w.pass())
		_, err := w.round()
		w.must(err)
	}
	if got := w.store.Traffic().Requests - before; got != 0 || w.lag.Compaction.WaitsFor != "" {
		t.Errorf("got %d requests and %+v, want none and no wait", got, w.lag.Compaction)
	}
}

func TestUnchangedSegmentIsNotUploadedAgain(t *testing.T) {
	w := newWorld(t)
	w.mergeBytes = 1
	w.segment("a", "b")
	w.segment("c", "c")
	before := w.spans()
	w.compact(0)
	if after := w.spans(); after[0].ID != before[0].ID || after[1].ID == before[1].ID {
		t.Errorf("got %v after %v, want only the second replaced", after, before)
	}
}

func TestDirtyRatioAndMaximumLag(t *testing.T) {
	w := newWorld(t)
	w.config.MinCleanableDirtyRatio = 0.5
	w.config.MaxCompactionLagMs = 1000
	w.segment("a", "b", "c", "d")
	w.compact(0)
	w.segment("a")
	w.expectWait(w.compact(999), report.WaitsForDirtyRatio)
	w.compact(1)
	w.expect("b@1 c@2 d@3 a@4")
}

// A round that gains little would fill the store with what recovery points keep.
func TestCostlyRoundWaitsADayForDeletions(t *testing.T) {
	w := newWorld(t)
	w.pinnedMs = 0
	w.segment("a", "a", "b", "c", "d")
	w.compact(0)
	w.segment("a")
	w.expectWait(w.compact(dayMs-1), report.WaitsForDeletions)
	w.compact(1)
	w.expect("b@2 c@3 d@4 a@5")
}

func TestTableWithMoreKeysThanTheMapHolds(t *testing.T) {
	for spill, mostRounds := range map[int64]int64{0: 20, spillFactor: 1} {
		w := newWorld(t)
		w.limits.DedupeBytes = 60 * 24
		w.limits.SpillFactor = spill
		for range 2 {
			for first := 0; first < 500; first += 100 {
				var keys []string
				for key := range 100 {
					keys = append(keys, fmt.Sprint(first+key))
				}
				w.segment(keys...)
			}
		}
		for w.segments().Compaction().CleanOffset < w.log.end && w.counters.Rounds.Load() < mostRounds {
			w.compact(0)
		}
		if got := len(stored(w.living()...)); got != 500 {
			t.Errorf("with a spill factor of %d: got %d records after %d rounds, want 500", spill, got, mostRounds)
		}
	}
}

func TestTenantsTakeTurns(t *testing.T) {
	tasks := map[kafka.TopicIDPartition]*task{}
	add := func(topic string, dueSince time.Time) *task {
		added := &task{job: passes.Job{Topic: topic}, dueSince: dueSince}
		tasks[kafka.TopicIDPartition{Partition: int32(len(tasks))}] = added
		return added
	}
	var ledger fairqueue.WorkerTime
	expect := func(what string, want *task) {
		t.Helper()
		if got := nextTask(tasks, 2, &ledger); got != want {
			t.Fatalf("%s: got %+v, want %+v", what, got, want)
		}
	}
	first := add("first", time.Unix(1, 0))
	second := add("second", time.Unix(2, 0))
	expect("the one that has waited longest", first)
	first.running = true
	expect("a tenant that is alone", second)
	other := add("_t4k3x9q-table", time.Time{})
	if other.tenant() == tenant.PrefixOf("first") {
		t.Fatal("the topics must be of two tenants")
	}
	expect("the last slot beside another tenant", nil)
	first.running = false
	ledger.Charge(first.tenant(), time.Second)
	other.dueSince = time.Unix(3, 0)
	expect("the tenant that has had less", other)
}

func TestARoundThatRemovesNothingMergesOnlySimilarSegments(t *testing.T) {
	w := newWorld(t)
	w.config.MaxCompactionLagMs = 1
	var keys []string
	for key := range 1000 {
		keys = append(keys, fmt.Sprint("old", key))
	}
	w.segment(keys...)
	large := w.spans()[0]
	for key := range 32 {
		w.segment(fmt.Sprint("new", key))
		w.compact(1)
	}
	if spans := w.spans(); spans[0].ID != large.ID || len(spans) > 5 {
		t.Errorf("got %d segments, of which the first has the id %s; want at most 5, and %s", len(spans), spans[0].ID, large.ID)
	}
}

func TestMergesKeepToRetentionBytes(t *testing.T) {
	w := newWorld(t)
	w.config.CleanupDelete = true
	w.config.RetentionBytes = 2000
	w.config.SegmentBytes = 1 << 30
	for key := range 60 {
		w.segment(fmt.Sprint(key), fmt.Sprint(key))
		w.compact(0)
		if got := w.lag.RemoteBytes; got > 2250 {
			t.Fatalf("the store has %d bytes, want at most an eighth more than %d", got, w.config.RetentionBytes)
		}
	}
}

func TestATenantNearItsLimitGetsItsTableCompacted(t *testing.T) {
	w := newWorld(t)
	w.pinnedMs = 0
	w.config.MinCleanableDirtyRatio = 0.5
	w.segment("a", "a", "b", "c", "d")
	w.compact(0)
	w.segment("a")
	w.expectWait(w.compact(0), report.WaitsForDirtyRatio)
	w.isNearLimit = true
	w.compact(0)
	w.expect("b@2 c@3 d@4 a@5")
}

func TestAllReplicasCloseATableThatWasCompactedOnDisks(t *testing.T) {
	w := locallyCompacted(t)
	w.write(-1, "d")
	w.load(nil)
	w.disks[1].segments = w.disks[1].segments[:3]
	*w.disks[1].active() = piece{batches: w.log.batches}.within(3, w.log.end)
	w.must(w.pass())
	w.write(-1, "e")
	for i, d := range w.disks {
		w.retain(d, len(d.segments))
		if d.start() != 5 {
			t.Errorf("disk %d begins at offset %d, want 5", i, d.start())
		}
	}
}
