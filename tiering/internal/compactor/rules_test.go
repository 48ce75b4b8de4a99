package compactor

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// In each of these tests one rule alone keeps a record. Once its reason has gone, so does the record.

// compact lets some time pass, and runs a pass, a round and another pass. It returns what the round has waited for.
func (w *world) compact(afterMs int64) report.CompactionWait {
	w.t.Helper()
	w.nowMs += afterMs
	w.must(w.pass())
	wait, err := w.round()
	w.must(err)
	w.must(w.pass())
	w.check("the living segments", w.living())
	return wait.For
}

func (w *world) expect(want string) {
	w.t.Helper()
	if got := strings.Join(stored(w.living()...), " "); got != want {
		w.t.Fatalf("the store has %q, want %q; the state is %+v", got, want, w.segments().Compaction())
	}
}

func (w *world) expectWait(got, want report.CompactionWait) {
	w.t.Helper()
	if got != want {
		w.t.Fatalf("compaction waits for %q, want %q", got, want)
	}
}

// segment writes records without a transaction, and tiers them.
func (w *world) segment(keys ...string) {
	w.t.Helper()
	w.write(-1, keys...)
	w.tier()
}

// withTombstone returns a world whose first round has left a tombstone, and has replaced the segment with its value.
func withTombstone(t *testing.T, configure func(*world)) (w *world, ofValue *object) {
	w = newWorld(t)
	w.config.MaxCompactionLagMs = 1000
	w.mergeBytes = 1
	configure(w)
	w.segment("a", "b")
	ofValue = w.bucket()[0]
	w.segment("a-")
	w.compact(0)
	w.expect("b@1 a-@2")
	return w, ofValue
}

func TestRoundStaysBelowEveryDisk(t *testing.T) {
	w := newWorld(t)
	w.write(-1, "a", "a")
	w.disks[0].roll()
	w.disks[1].roll()
	w.must(w.pass())
	w.retain(w.disks[0], 1)
	w.expectWait(w.compact(0), report.WaitsForLocalRetention)
	w.expect("a@0 a@1")
	w.retain(w.disks[1], 1)
	w.disks[1].silent = true
	w.expectWait(w.compact(0), report.WaitsForReplica)
	w.expect("a@0 a@1")
	w.disks[1].silent = false
	w.compact(0)
	w.expect("a@1")
}

func TestASilentFollowerIsNotCalledTheLeader(t *testing.T) {
	w := newWorld(t)
	w.segment("a", "a")
	w.disks[1].silent = true
	wait, err := w.round()
	w.must(err)
	if !strings.Contains(wait.Detail, "the replica of") {
		t.Fatalf("compaction waits because of %q, want it to name a replica", wait.Detail)
	}
}

func TestRoundKeepsToTheMinimumLag(t *testing.T) {
	w := newWorld(t)
	w.config.MinCompactionLagMs = 100
	w.segment("a", "a")
	w.expectWait(w.compact(99), report.WaitsForMinLag)
	w.expect("a@0 a@1")
	w.compact(1)
	w.expect("a@1")
}

func TestRoundStopsAtATransactionWhoseEndIsNotRemote(t *testing.T) {
	w := newWorld(t)
	w.segment("a")
	w.write(1, "a")
	w.disks[0].roll()
	w.disks[1].roll()
	w.finish(1, recordbatch.Abort)
	w.must(w.pass())
	w.retain(w.disks[0], 1)
	w.retain(w.disks[1], 1)
	w.compact(0)
	w.expectWait(w.compact(0), report.WaitsForTransaction)
	w.expect("a@0 a@1")
	// The marker is remote now, and still on the disks.
	w.disks[0].roll()
	w.compact(0)
	w.expect("a@0 marker@2")
}

func TestTombstoneStaysUntilItsHorizon(t *testing.T) {
	w, _ := withTombstone(t, func(*world) {})
	w.compact(10)
	w.expect("b@1")
	w.segment("b-")
	w.compact(0)
	w.segment("c", "c")
	w.compact(9)
	w.expect("b-@3 c@5")
	w.compact(1)
	w.expect("c@5")
}

func TestTombstoneStaysWhileAMarkedObjectHasItsValue(t *testing.T) {
	w, _ := withTombstone(t, func(w *world) { w.pinnedMs = 0 })
	w.segment("c", "c", "c", "c", "c", "c", "c", "c")
	w.compact(5000)
	w.expect("b@1 a-@2 c@10")
	if c := w.lag.Compaction; c.WaitsFor != report.WaitsForDeletions || c.OverdueMs == 0 {
		t.Errorf("got %+v, want an overdue partition that waits for deletions", c)
	}
	w.pinnedMs = math.MaxInt64
	w.compact(0)
	w.expect("b@1 c@10")
}

// Recovery points always keep some object of a busy partition, which must not keep its tombstones for ever.
func TestTombstoneGoesFromABusyPartition(t *testing.T) {
	w, _ := withTombstone(t, func(w *world) {
		w.keptMs = 3000
		w.config.MaxCompactionLagMs = 500
	})
	for range 4 {
		w.segment("c")
		w.compact(1000)
		if w.lag.DeleteSegments == 0 || w.lag.Compaction.OverdueMs > 0 {
			t.Fatalf("got %+v, want objects that wait, and nothing overdue", w.lag)
		}
	}
	w.expect("b@1 c@6")
}

func TestTombstoneStaysWhileAnOrphanHasItsValue(t *testing.T) {
	w, old := withTombstone(t, func(*world) {})
	w.putBack(old)
	w.expectWait(w.compact(100), report.WaitsForOrphan)
	w.expect("b@1 a-@2")
	w.remove(old)
	w.compact(0)
	w.expect("b@1")
}

func TestAdoptedValueGoesBeforeItsTombstone(t *testing.T) {
	w, old := withTombstone(t, func(*world) {})
	w.nowMs += 100
	lost := w.spans()[0]
	w.remove(w.objectOf(lost))
	w.putBack(old)
	_, err := w.newPass().AdoptSubstitutes(t.Context(), []remotestate.Entry{lost.Entry})
	w.must(err)
	w.expect("a@0 b@1 a-@2")
	w.compact(0)
	// The horizon has passed, but a reader may just have seen the value.
	w.compact(9)
	w.expect("b@1 a-@2")
	w.compact(1)
	w.expect("b@1")
}

func TestObjectFromBeforeAPurgeIsNotAdopted(t *testing.T) {
	w, old := withTombstone(t, func(*world) {})
	w.compact(100)
	w.expect("b@1")
	lost := w.spans()[0]
	w.remove(w.objectOf(lost))
	w.putBack(old)
	left, err := w.newPass().AdoptSubstitutes(t.Context(), []remotestate.Entry{lost.Entry})
	if !errors.Is(err, keeper.ErrOnlyOlder) || len(left) != 1 {
		t.Fatalf("got %v, %v; want the segment to stay lost", left, err)
	}
	w.must(w.newPass().Forget(t.Context(), left, &w.lag))
	w.must(w.pass())
	w.expect("")
}

func TestReplicaFromBeforeAPurgeRepairsNothing(t *testing.T) {
	w := newWorld(t)
	w.config.MaxCompactionLagMs = 1000
	w.mergeBytes = 1
	w.write(-1, "a", "b")
	returned := &disk{w: w, segments: []*piece{new(*w.disks[0].active()), {base: 2, end: 2}}}
	w.tier()
	w.segment("a-")
	w.compact(0)
	w.compact(100)
	w.expect("b@1")
	if _, err := w.newPass().Restore(t.Context(), w.spans()[0].Entry, []keeper.Node{{ID: 2, Tier: returned}}); !errors.Is(err, keeper.ErrNoReplica) {
		t.Fatalf("got %v, want %v", err, keeper.ErrNoReplica)
	}
}

func TestObjectThatReliesOnAbandonedRecordsIsNotAdopted(t *testing.T) {
	w := newWorld(t)
	w.mergeBytes = 1
	w.segment("a", "b")
	cut := w.log.clone()
	w.segment("a")
	w.compact(0)
	w.expect("b@1 a@2")
	w.log = cut
	w.elect(0)
	for _, d := range w.disks {
		d.segments = []*piece{{base: 2, end: 2}}
	}
	w.write(-1, "c", "d")
	w.load(nil)
	w.must(w.pass())
	if w.lag.LostOffsets != 2 {
		t.Fatalf("%d offsets are lost, and the store has %v; want 2 lost, and no table without its first key", w.lag.LostOffsets, stored(w.living()...))
	}
}

func TestAbortKeepsItsEntryAsLongAsItsMarker(t *testing.T) {
	w := newWorld(t)
	w.mergeBytes = 1
	w.pinnedMs = 0
	w.write(1, "a")
	w.disks[0].roll()
	w.finish(1, recordbatch.Abort)
	w.tier()
	ofRecord := w.bucket()[0]
	for _, key := range []string{"b", "c", "d"} {
		w.compact(dayMs)
		w.segment(key)
	}
	w.expect("marker@1 b@2 c@3 d@4")
	w.check("the object with the aborted record", append([]piece{ofRecord.piece}, w.living()[1:]...))
}

func TestMarkerStaysWhileAMarkedObjectHasItsRecords(t *testing.T) {
	w := newWorld(t)
	w.mergeBytes = 1
	w.keptMs = 100
	w.config.MaxCompactionLagMs = 1
	w.config.DeleteRetentionMs = 0
	w.write(1, "a")
	w.disks[0].roll()
	w.finish(1, recordbatch.Commit)
	w.segment("b", "b")
	w.compact(1)
	ofRecord := w.living()[0]
	for i, key := range []string{"a", "c", "d"} {
		w.segment(key)
		w.compact([]int64{50, 1, 50}[i])
	}
	w.check("the object with the committed record", append([]piece{ofRecord}, w.living()[1:]...))
	for _, key := range []string{"e", "f"} {
		w.segment(key)
		w.compact(200)
	}
	w.expect("b@3 a@4 c@5 d@6 e@7 f@8")
}

func TestRoundEndsWhenASegmentIsAdoptedBehindIt(t *testing.T) {
	w := newWorld(t)
	w.mergeBytes = 1
	w.segment("a", "b")
	old := w.bucket()[0]
	w.segment("a-")
	steps := 0
	w.between = func() {
		steps++
		if steps == 3 {
			w.must(w.pass())
			lost := w.spans()[0]
			w.remove(w.objectOf(lost))
			w.putBack(old)
			_, err := w.newPass().AdoptSubstitutes(t.Context(), []remotestate.Entry{lost.Entry})
			w.must(err)
		}
	}
	if _, err := w.round(); !errors.Is(err, keeper.ErrOvertaken) || w.segments().Compaction().CleanOffset != 0 {
		t.Fatalf("got %v and the state %+v, want %v and nothing clean", err, w.segments().Compaction(), keeper.ErrOvertaken)
	}
}

func TestRoundEndsWhenTheTopicIsNotCompactedAnyMore(t *testing.T) {
	w := newWorld(t)
	w.segment("a", "a")
	w.between = func() { w.config.CleanupCompact = w.segments().Compaction().GoalOffset == 0 }
	if _, err := w.round(); !errors.Is(err, keeper.ErrOvertaken) {
		t.Fatalf("got %v, want %v", err, keeper.ErrOvertaken)
	}
	w.expect("a@0 a@1")
}

func TestRoundStopsAtADamagedSegment(t *testing.T) {
	w := newWorld(t)
	w.segment("a")
	w.segment("a")
	damaged := *w.bucket()[1]
	damaged.data = slices.Clone(damaged.data)
	damaged.data[7] ^= 2 // The batch's checksum does not cover its offset.
	w.putBack(&damaged)
	_, err := w.round()
	if failed, ok := errors.AsType[*keeper.SegmentError](err); !ok || failed.First != 1 || !errors.Is(err, objectstore.ErrCorrupt) {
		t.Fatalf("got %v, want damage at offset 1", err)
	}
	w.expect("a@0 a@1")
}

func TestHiddenDuplicateGoesWithItsTwin(t *testing.T) {
	w := newWorld(t)
	w.write(-1, "a")
	w.disks[1].roll()
	w.write(-1, "a")
	w.disks[0].roll()
	w.disks[1].roll()
	w.must(w.pass())
	longer := w.records
	w.load(nil)
	w.elect(1)
	w.must(w.pass())
	w.load(slices.Concat(w.records, longer))
	w.tier()
	w.compact(0)
	if got := w.bucket(); len(got) != 1 || fmt.Sprint(stored(got[0].piece)) != "[a@1]" {
		t.Fatalf("got %d objects, want one with the last value", len(got))
	}
}

func TestKeylessRecordsStayAndAreCounted(t *testing.T) {
	w := newWorld(t)
	w.segment("a", "", "a")
	w.compact(0)
	w.expect("@1 a@2")
	if got := w.lag.Compaction.KeylessRecords; got != 1 {
		t.Errorf("got %d keyless records, want 1", got)
	}
}

func TestRoundGoesOnBehindSegmentsThatExpireMeanwhile(t *testing.T) {
	w := newWorld(t)
	w.mergeBytes = 1
	w.write(1, "x")
	w.disks[0].roll()
	w.finish(1, recordbatch.Abort)
	w.tier()
	w.write(1, "a", "b", "a")
	w.finish(1, recordbatch.Commit)
	w.tier()
	steps := 0
	w.between = func() {
		steps++
		if steps == 2 { // The first segment has been filtered, so its abort is under way.
			w.log.start = 2
			w.must(w.pass())
		}
	}
	w.compact(0)
	w.expect("b@3 a@4 marker@5")
}

func TestMergesLetOldRecordsExpire(t *testing.T) {
	w := newWorld(t)
	w.config.CleanupDelete = true
	w.config.RetentionMs = 800
	for i := range 20 {
		w.segment(fmt.Sprint("k", i))
		w.compact(100)
	}
	if first := stored(w.living()...)[0]; first != "k12@12" {
		t.Errorf("the store begins with %s, want k12@12", first)
	}
}

func TestCompactedSegmentsAreNeverIndexed(t *testing.T) {
	w := newWorld(t)
	w.mergeBytes = 1
	for i := range 6 {
		w.segment(fmt.Sprint("k", i))
	}
	isLiving := func(x *remotelog.Index) bool { return x.State == remotelog.CopyFinished }
	if !slices.ContainsFunc(w.segments().Indexes(), isLiving) {
		t.Fatal("got no index before the round, want one")
	}
	w.compact(0)
	if slices.ContainsFunc(w.segments().Indexes(), isLiving) {
		t.Errorf("got the indexes %v, want none", w.segments().Indexes())
	}
}

func TestScratchDirectoryThatCannotBeWrittenIsNamed(t *testing.T) {
	w := newWorld(t)
	w.segment("a", "a")
	w.must(os.WriteFile(filepath.Join(w.dir, "file"), nil, 0o600))
	w.dir = filepath.Join(w.dir, "file")
	if _, err := w.round(); err == nil || !strings.Contains(err.Error(), "remote.log.compaction.dir") {
		t.Errorf("got %v, want the name of the setting", err)
	}
}

// locallyCompacted returns a world in which the first disk has dropped a tombstone, and the second still has its value. The first segment
// has been uploaded from the second.
func locallyCompacted(t *testing.T) *world {
	w := newWorld(t)
	for _, keys := range [][]string{{"a", "b"}, {"a-"}, {"c"}} {
		w.write(-1, keys...)
		w.disks[0].roll()
		w.disks[1].roll()
	}
	for range 2 {
		w.disks[0].clean()
		w.nowMs++
	}
	w.disks[0].segments = slices.Delete(w.disks[0].segments, 1, 2)
	w.disks[0].segments[0].end = 3
	w.elect(1)
	for fuse := 0; len(w.spans()) == 0; fuse++ {
		w.fuse = fuse
		if err := w.pass(); !errors.Is(err, errCrash) {
			t.Fatalf("got %v, want a crash", err)
		}
	}
	w.fuse = math.MaxInt
	w.elect(0)
	return w
}

func TestFirstUploadGoesOnFromTheSameReplica(t *testing.T) {
	w := locallyCompacted(t)
	w.must(w.pass())
	w.tier()
	w.expect("a@0 b@1 a-@2 c@3")
	w.check("the living segments", w.living())
}

func TestFirstUploadBeginsAgainWithoutItsReplica(t *testing.T) {
	w := locallyCompacted(t)
	w.disks[1].silent = true
	w.must(w.pass())
	w.expect("a@0 b@1")
	if w.remoteEnd != 0 {
		t.Fatalf("the leader is remote up to %d, want nothing before the first upload has ended", w.remoteEnd)
	}
	w.nowMs += 10 * 60 * 1000
	w.must(w.pass())
	w.tier()
	w.expect("b@1 c@3")
}

func TestFirstUploadIsRepairedOnlyFromItsReplica(t *testing.T) {
	w := locallyCompacted(t)
	w.must(w.pass())
	ofTombstone := w.spans()[1].Entry
	if _, err := w.newPass().Restore(t.Context(), ofTombstone, []keeper.Node{{ID: 0, Tier: w.disks[0]}}); !errors.Is(err, keeper.ErrNoReplica) {
		t.Fatalf("from the other replica: got %v, want %v", err, keeper.ErrNoReplica)
	}
	_, err := w.newPass().Restore(t.Context(), ofTombstone, []keeper.Node{{ID: 1, Tier: w.disks[1]}})
	w.must(err)
}

func TestCrashAtEachStepOfARound(t *testing.T) {
	for fuse, crashed := 0, true; crashed; fuse++ {
		w, _ := withTombstone(t, func(*world) {})
		w.write(1, "b", "c")
		w.finish(1, recordbatch.Abort)
		w.segment("c", "c-", "d")
		w.nowMs += 100
		w.fuse = fuse
		_, err := w.round()
		crashed = errors.Is(err, errCrash)
		w.fuse = math.MaxInt
		w.load(w.records)
		w.check("the living segments after a crash", w.living())
		w.compact(0)
		w.expect("b@1 marker@5 c-@7 d@8")
		if got, want := len(w.bucket()), len(w.spans()); got != want {
			t.Fatalf("after a crash at step %d: got %d objects, want %d", fuse, got, want)
		}
	}
}

// The producer snapshot of a segment that a reversal has cut describes the records that were dropped.
func TestACutSegmentIsNoOpenTransaction(t *testing.T) {
	for want, later := range map[report.CompactionWait][]string{"": nil, report.WaitsForLocalRetention: {"c"}} {
		w := newWorld(t)
		w.write(-1, "a", "a")
		cut := w.log.clone()
		w.segment("b")
		w.log = cut
		w.elect(0)
		for _, d := range w.disks {
			d.segments = []*piece{{base: 2, end: 2}}
		}
		for _, key := range later {
			w.write(-1, key)
		}
		w.expectWait(w.compact(0), want)
		w.tier()
		w.compact(0)
		if got := stored(w.living()...)[0]; got != "a@1" {
			t.Errorf("the store begins with %s, want a@1", got)
		}
	}
}
