package tiering

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/passes"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

func (w *world) job() passes.Job {
	shard, err := w.s.shards.Of(tiered)
	must(w.t, err)
	return passes.Job{Partition: tiered, Topic: "tiered", Shard: shard}
}

func (w *world) recordCompaction(state remotelog.CompactionState) {
	must(w.t, w.job().Shard.Write(w.t.Context(), &remotelog.Compaction{Topic: "tiered", Partition: tiered, CompactionState: state}))
}

func TestWhatReplicasHaveCompactedLeavesADiskOnlyAtOnce(t *testing.T) {
	run(t, func(w *world) {
		w.node.end = 45
		w.round()
		w.recordCompaction(remotelog.CompactionState{RoundMs: 1, LocallyCleanedOffset: 25})
		w.expectConfirm(0, 20, "0 UNKNOWN")
		w.expectConfirm(0, 30, "30 PRESENT")
		w.expectConfirm(30, 40, "40 PRESENT")
		// A replica has crashed between two files.
		w.expectRead("up to the rest of its own", -1, errcode.KafkaStorageError, func(q *tieringv1.ReadRequest) { q.LimitOffset = 10 })
		w.expectRead("up to what none has compacted", 0, errcode.None, func(q *tieringv1.ReadRequest) { q.LimitOffset = 30 })
	})
}

// A read finds its segments, and then waits for the leader. The segment is replaced and deleted meanwhile.
func TestReadOfAReplacedSegmentIsRetriedAndNamesNoSuspect(t *testing.T) {
	copied(t, func(w *world) {
		w.recordCompaction(remotelog.CompactionState{RoundMs: 1, GoalOffset: 20})
		held := make(chan struct{})
		w.node.set(func() { w.node.held = held })
		var read sync.WaitGroup
		read.Go(func() {
			w.expectRead("the replaced segment", -1, errcode.KafkaStorageError, func(q *tieringv1.ReadRequest) { q.LeaderEpoch = 1 })
		})
		synctest.Wait()
		old := slices.Collect(w.view(tiered).Segments.All())[0]
		w.deleteObject(0)
		old.State = remotelog.DeleteStarted
		change := &remotelog.Change{Topic: "tiered", Partition: tiered, Dropped: []uuid.UUID{old.ID}, Segments: []remotestate.Entry{old}}
		must(w.t, w.job().Shard.Write(w.t.Context(), change))
		close(held)
		read.Wait()
		suspects, err := w.s.checks.SuspectsOf(w.t.Context(), w.job().Shard, tiered)
		if failures := w.s.store.Reader().Failures(); err != nil || len(suspects)+len(failures) > 0 {
			t.Errorf("got the suspects %v, the failures %v and %v; want none", suspects, failures, err)
		}
	})
}

func TestAnUploadWaitsForAtMostOneStepOfARound(t *testing.T) {
	copied(t, func(w *world) {
		slowStep := func(*keeper.Pass, *keeper.Lag) error {
			w.node.set(func() { w.node.end += 10 })
			time.Sleep(w.s.settings.Interval)
			return nil
		}
		must(w.t, w.s.passes.BetweenPasses(w.t.Context(), w.job(), slowStep))
		var round sync.WaitGroup
		round.Go(func() {
			err := w.s.passes.BetweenPasses(w.t.Context(), w.job(), func(_ *keeper.Pass, lag *keeper.Lag) error {
				if lag.RemoteSegments != 3 {
					t.Errorf("the second step has found %d remote segments, want 3", lag.RemoteSegments)
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		w.round()
		round.Wait()
	})
}

// The controllers may be the last to be upgraded.
func TestAPolicyThatNobodyHasChosenCompactsNothing(t *testing.T) {
	copied(t, func(w *world) {
		w.configure("cleanup.policy", "compact")
		for _, want := range []bool{false, true} {
			w.round()
			if got := w.s.passes.Of(tiered).Lag.Compaction.Enabled; got != want {
				w.t.Errorf("compacted: got %v, want %v", got, want)
			}
			w.push(clustersettings.RemoteCompactionChosen())
		}
	})
}
