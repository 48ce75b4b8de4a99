package tiering

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/passes"
)

// watchFor runs the continuous check for a time.
func (w *world) watchFor(d time.Duration) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var loop sync.WaitGroup
	loop.Go(func() { w.s.checks.Run(ctx) })
	time.Sleep(d)
	synctest.Wait()
	cancel()
	loop.Wait()
}

func (w *world) watchRounds(count time.Duration) {
	w.watchFor(count*w.s.settings.CheckInterval + time.Second)
}

// watched plays a test after the first check of five remote segments, which the leader still has.
func watched(t *testing.T, play func(w *world)) {
	run(t, func(w *world) {
		w.node.end = 55
		w.round()
		w.watchRounds(1)
		w.expectFaults("[]")
		play(w)
	}, "remote.log.check.interval.ms", "600000")
}

func (w *world) checked() report.RemoteCheck { return w.s.status.Partitions()[0].Check }

func (w *world) expectFaults(want string) {
	w.t.Helper()
	var got []string
	for _, f := range w.checked().Faults {
		got = append(got, fmt.Sprintf("%s %d-%d", f.Kind, f.FirstOffset, f.LastOffset))
	}
	if fmt.Sprint(got) != want {
		w.t.Fatalf("got the faults %v in %+v, want %s", got, w.checked(), want)
	}
}

// spoil changes the files of the first partition's segments that begin at some offsets.
func (w *world) spoil(change func(file string) error, bases ...int64) {
	w.t.Helper()
	for _, base := range bases {
		files, _ := filepath.Glob(filepath.Join(w.s.settings.Properties["rsm.config.dir.path"], fmt.Sprintf("v1/c/tiered/*/0/%020d.*.log", base)))
		if len(files) == 0 {
			w.t.Fatalf("the store has no segment at offset %d", base)
		}
		for _, file := range files {
			if err := change(file); err != nil {
				w.t.Fatal(err)
			}
		}
	}
}

func truncateFile(file string) error { return os.Truncate(file, 100) }

// alterFile undoes itself when it is called again.
func alterFile(file string) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	data[len(data)/2] ^= 1
	return os.WriteFile(file, data, 0o644)
}

func (w *world) expectConfirm(from, end int64, want string, epochs ...*storagev1.EpochStart) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), 10*time.Second)
	defer cancel()
	resp, err := w.s.reads.Confirm(ctx, &tieringv1.ConfirmRequest{TopicId: tieredID[:], FromOffset: from, EndOffset: end, Epochs: epochs})
	got := fmt.Sprint(resp.GetConfirmedOffset(), " ", strings.TrimPrefix(resp.GetPresence().String(), "PRESENCE_"))
	if err := errors.Join(err, ctx.Err()); err != nil || got != want || (resp.GetReason() == "") != strings.HasSuffix(want, "PRESENT") {
		w.t.Fatalf("confirm %d-%d: got %v, %v; want %s", from, end, resp, err, want)
	}
}

// addFollower gives the first partition a replica whose local log begins at an offset.
func (w *world) addFollower(local int64) {
	nodes := map[int32]*fakeNode{9: w.node, 8: {follows: true, epochs: w.node.epochs, local: local, end: w.node.end}}
	w.nodes = func(id int32) (storage.Node, error) { return nodes[id], nil }
	w.push(&metarecord.PartitionRecord{TopicID: tieredID, Replicas: []int32{9, 8}, ISR: []int32{9, 8}, Leader: 9})
}

// TestSpoiledObjectsAreRepairedOrReported has each fault, found in each way, with and without a replica that has the records.
func TestSpoiledObjectsAreRepairedOrReported(t *testing.T) {
	for name, fault := range map[string]struct {
		change func(string) error
		kind   report.FaultKind
		// The sample reaches each of five segments in five rounds.
		rounds time.Duration
	}{
		"deleted": {os.Remove, report.ObjectMissing, 1}, "truncated": {truncateFile, report.ObjectDamaged, 1}, "altered": {alterFile, report.ObjectDamaged, 5},
	} {
		for _, finder := range []string{"a round", "a read", "Confirm"} {
			for _, isLocal := range []bool{true, false} {
				if finder == "Confirm" && name == "altered" {
					continue // It reads only the footer.
				}
				t.Run(fmt.Sprintf("%s, found by %s, on a replica %t", name, finder, isLocal), func(t *testing.T) {
					watched(t, func(w *world) {
						w.node.local = 50
						code := errcode.UnknownServerError
						if isLocal {
							w.addFollower(0)
							code = errcode.KafkaStorageError // Every client retries it.
						}
						w.spoil(fault.change, 20)
						objects := w.objects()
						switch finder {
						case "a round":
							w.watchRounds(fault.rounds)
						case "a read":
							w.expectRead("before the check", -1, code, at(23))
						default:
							w.expectConfirm(0, 50, "20 MISSING")
						}
						w.watchFor(0)
						if isLocal {
							w.expectFaults("[]")
							w.expectRead("after the repair", 23, errcode.None, at(23))
							w.expectConfirm(0, 50, "50 PRESENT")
							return
						}
						for range 3 {
							w.expectFaults(fmt.Sprintf("[%s 20-29]", fault.kind))
							w.watchRounds(1)
						}
						if f := w.checked().Faults[0]; f.AfterMs != 1019 || f.UntilMs != 1029 || w.objects() != objects || w.view(tiered).Segments.Len() != 5 {
							w.t.Errorf("got %+v and %d objects, want the times 1019-1029, and all %d objects and their segments kept", f, w.objects(), objects)
						}
					})
				})
			}
		}
	}
}

// footerStore calls a function before it reads a footer.
type footerStore struct {
	objectstore.Manager
	before func(context.Context, *objectstore.SegmentMetadata) error
}

func (s footerStore) CheckFooter(ctx context.Context, m *objectstore.SegmentMetadata) error {
	if err := s.before(ctx, m); err != nil {
		return err
	}
	return s.Manager.CheckFooter(ctx, m)
}

func TestConfirmStopsAtTheFirstDoubt(t *testing.T) {
	watched(t, func(w *world) {
		w.expectConfirm(3, 47, "47 PRESENT", &storagev1.EpochStart{})
		w.expectConfirm(0, 55, "50 UNKNOWN")
		w.expectConfirm(0, 50, "35 UNKNOWN", &storagev1.EpochStart{}, &storagev1.EpochStart{Epoch: 1, StartOffset: 35})
		intact := w.s.store.Manager()
		for _, answer := range []error{objectstore.ErrTransient, objectstore.ErrArchived, objectstore.ErrCredentials, context.DeadlineExceeded} {
			w.swapStore(footerStore{intact, func(ctx context.Context, m *objectstore.SegmentMetadata) error {
				if m.BaseOffset != 30 {
					return nil
				}
				if errors.Is(answer, context.DeadlineExceeded) {
					<-ctx.Done()
				}
				return answer
			}})
			w.expectConfirm(0, 50, "30 UNKNOWN")
		}
		w.swapStore(intact)
		w.expectConfirm(0, 50, "50 PRESENT")
		w.spoil(os.Remove, 10)
		w.expectConfirm(0, 50, "10 MISSING")
	})
}

func TestAReplicaDoesNotWaitForARepairThatCannotCome(t *testing.T) {
	watched(t, func(w *world) {
		w.node.local = 30
		w.addFollower(15)
		w.spoil(os.Remove, 10)
		w.expectConfirm(15, 50, "15 UNKNOWN")
		w.expectCheck(tieringclient.CheckOptions{ForgetMissing: true}, "1 repaired")
		w.expectConfirm(15, 50, "50 PRESENT")
	})
}

func TestRepairsBackOffWhileTheBucketExpiresEverything(t *testing.T) {
	watched(t, func(w *world) {
		intact := w.s.store.Manager()
		store := &forgetfulStore{Manager: intact}
		w.swapStore(store)
		w.spoil(os.Remove, 0)
		for range 4 * 60 {
			w.expectConfirm(0, 50, "0 MISSING")
			w.watchFor(time.Minute)
		}
		// The pauses double from 30 s to an hour.
		if got := store.uploads.Load(); got != 10 || !w.checked().LostAgain {
			w.t.Errorf("got %d uploads in four hours and %+v, want 10, and a report that they are lost again", got, w.checked())
		}
		w.swapStore(intact)
		w.watchFor(time.Hour)
		w.expectConfirm(0, 50, "50 PRESENT")
	})
}

// forgetfulStore loses each segment after its upload.
type forgetfulStore struct {
	objectstore.Manager
	uploads atomic.Int64
}

func (s *forgetfulStore) CopyLogSegmentData(ctx context.Context, m *objectstore.SegmentMetadata, data *objectstore.SegmentData) ([]byte, error) {
	s.uploads.Add(1)
	defer s.DeleteLogSegmentData(ctx, []*objectstore.SegmentMetadata{m})
	return s.Manager.CopyLogSegmentData(ctx, m, data)
}

func TestAnOutageIsNeitherALossNorAProof(t *testing.T) {
	watched(t, func(w *world) {
		w.node.local = 50
		w.spoil(os.Remove, 0, 10)
		w.watchRounds(1)
		ended := w.checked().Ended
		intact := w.s.store.Manager()
		w.swapStore(unlistable{intact})
		w.watchRounds(2)
		w.expectFaults("[missing 0-19]")
		if got := w.checked(); !got.Ended.Equal(ended) || !got.Overdue || got.Unchecked == "" {
			w.t.Errorf("got %+v, want a check that is overdue since %v, with the reason", got, ended)
		}
		w.swapStore(intact)
		w.watchRounds(1)
		if got := w.checked(); got.Overdue || got.Unchecked != "" {
			w.t.Errorf("after the outage: got %+v, want a check that has ended", got)
		}
	})
}

func TestAFindingEndsWithItsFault(t *testing.T) {
	for name, end := range map[string]func(*world){
		"put back": func(w *world) {
			w.spoil(alterFile, 10)
			w.expectCheck(tieringclient.CheckOptions{}, "map[], 0 repaired")
		},
		"given up": func(w *world) {
			w.expectCheck(tieringclient.CheckOptions{ForgetDamaged: true}, "map[damaged:1], 1 repaired")
		},
		"expired": func(w *world) {
			w.node.start = 20
			w.watchRounds(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			watched(t, func(w *world) {
				w.node.local = 50
				w.spoil(alterFile, 10)
				w.watchRounds(5)
				w.expectFaults("[damaged 10-19]")
				w.expectRead("of the damaged segment", -1, errcode.UnknownServerError, at(13))
				end(w)
				w.watchFor(0)
				w.expectFaults("[]")
				if got := w.s.status.Partitions()[0].Unreadable; got != nil {
					w.t.Errorf("got the unreadable segments %+v, want none", got)
				}
			})
		})
	}
}

func TestALostIndexObjectIsRebuiltFromWhatIsLeft(t *testing.T) {
	for name, tt := range map[string]struct {
		local int64
		lost  []int64
		want  string
	}{
		"alone":                       {250, nil, "[]"},
		"with segments of the leader": {120, []int64{120, 150}, "[]"},
		"with an older segment":       {120, []int64{110, 150}, "[missing 110-119]"},
		"with a range that the leader has in part": {120, []int64{110, 120, 130}, "[missing 110-119]"},
	} {
		t.Run(name, func(t *testing.T) {
			upgradedWithHistory(t, func(w *world) {
				w.node.local = tt.local
				w.deleteKey(w.s.store.Manager().IndexKey(&w.secondIndex().Object))
				w.spoil(os.Remove, tt.lost...)
				w.emptyIndexCache()
				w.expectConfirm(120, 250, "120 MISSING")
				w.watchFor(0)
				w.round()
				w.expectFaults(tt.want)
				if got := w.s.status.Partitions()[0]; got.LostOffsets > 0 || got.RemoteSegments != 25 {
					w.t.Errorf("got %+v, want all 25 segments", got)
				}
				if tt.want == "[]" {
					w.expectConfirm(0, 250, "250 PRESENT")
				}
			})
		})
	}
}

func TestTheSweepReadsNoSegment(t *testing.T) {
	watched(t, func(w *world) {
		w.spoil(os.Remove, 0, 10)
		store := w.watchStore()
		if got, err := w.s.fsck.SweepOnce(w.t.Context()); err != nil || len(got.Differences) > 0 || store.segmentReads > 0 {
			w.t.Errorf("got %+v, %v after %d reads; want missing segments to be left to the continuous check", got, err, store.segmentReads)
		}
	})
}

func TestACloneReportsAndRepairsNothing(t *testing.T) {
	watched(t, func(w *world) {
		c := w.clone()
		defer c.stop()
		c.rounds()
		w.spoil(os.Remove, 10)
		objects := w.objects()
		c.watchFor(time.Minute)
		c.expectFaults("[missing 10-19]")
		if got := c.checked().RepairFailure; !strings.Contains(got, "does not own") || w.objects() != objects {
			w.t.Errorf("got %q and %d objects, want a refusal and %d", got, w.objects(), objects)
		}
	})
}

func TestASwitchToAnEmptyStoreIsReported(t *testing.T) {
	watched(t, func(w *world) {
		w.node.local = 30
		w.restartWith("rsm.config.dir.path", otherStore(w.t))
		w.watchRounds(1)
		if got := w.checked(); len(got.Faults) > 0 || got.Unchecked == "" {
			w.t.Errorf("in the wrong store: got %+v, want the partition to be unchecked", got)
		}
		_, err := w.s.takeover.TakeOver(w.t.Context())
		must(w.t, err)
		w.watchFor(0)
		w.expectFaults("[missing 0-29]")
		w.expectConfirm(30, 50, "50 PRESENT")
	})
}

// A leader that has skipped the history has less than its followers.
func TestTheSegmentsOfALostIndexComeFromFollowers(t *testing.T) {
	for followersStart, wantLost := range map[int64]int64{0: 0, 120: 10} {
		upgradedWithHistory(t, func(w *world) {
			w.node.local = 250
			w.addFollower(followersStart)
			w.deleteKey(w.s.store.Manager().IndexKey(&w.secondIndex().Object))
			w.spoil(os.Remove, 110, 120, 150)
			w.emptyIndexCache()
			w.expectConfirm(120, 250, "120 MISSING")
			w.watchFor(0)
			if wantLost > 0 {
				w.expectFaults("[missing 110-119]")
				w.expectCheck(tieringclient.CheckOptions{ForgetMissing: true}, "map[missing:1], 1 repaired")
				w.watchFor(0)
			}
			w.round()
			w.expectFaults("[]")
			if got := w.s.status.Partitions()[0].LostOffsets; got != wantLost {
				w.t.Errorf("got %d lost offsets, want %d", got, wantLost)
			}
		})
	}
}

func TestAnObjectThatReturnsWhilePointsKeepItsSegmentIsAdopted(t *testing.T) {
	watched(t, func(w *world) {
		w.rewire(func(deps *passes.Deps) {
			deps.Needed = func(context.Context, string, uuid.UUID, time.Time) bool { return true }
		})
		w.node.local = 50
		w.spoil(alterFile, 10)
		w.expectCheck(tieringclient.CheckOptions{Verify: true, ForgetDamaged: true}, "map[damaged:1], 1 repaired")
		w.expectCheck(tieringclient.CheckOptions{Repair: true}, "map[], 0 repaired")
		w.spoil(alterFile, 10)
		w.expectCheck(tieringclient.CheckOptions{Repair: true}, "map[orphan:1], 1 repaired")
		w.round()
		w.expectRead("after the return", 13, errcode.None, at(13))
	})
}

func TestNothingIsDiscardedWhileAReplicaIsAway(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.addFollower(0)
		follower, _ := w.nodes(8)
		follower.(*fakeNode).err = errcode.NetworkException.Err()
		w.deleteObject(10)
		forget := tieringclient.CheckOptions{ForgetMissing: true}
		if got, err := w.s.fsck.Check(w.t.Context(), forget); err != nil || !strings.Contains(fmt.Sprint(got.Errors), "node 8 may have the records") {
			w.t.Fatalf("got %+v and %v, want an error that names the node", got, err)
		}
		follower.(*fakeNode).err = nil
		w.expectCheck(forget, "map[missing:1], 1 repaired")
		w.expectRead("after the return", 13, errcode.None, at(13))
	})
}

// forgetChecks leaves what a new owner of the shards knows. It reads no sample, which would soon find any damage in so few segments.
func (w *world) forgetChecks() {
	w.s.checks.Follow(nil)
	w.s.settings.SampleRate = 0
	w.look()
}

func TestANewOwnerKnowsOfAlteredBytes(t *testing.T) {
	watched(t, func(w *world) {
		w.node.local = 50
		w.spoil(alterFile, 20)
		w.watchRounds(5)
		intact := w.s.store.Manager()
		w.swapStore(unlistable{intact})
		w.watchRounds(1)
		w.swapStore(intact)

		w.forgetChecks()
		w.watchFor(0)
		w.expectFaults("[damaged 20-29]")
		w.forgetChecks()
		w.expectConfirm(0, 50, "20 MISSING")
		w.watchFor(0)
		w.expectFaults("[damaged 20-29]")
		w.forgetChecks()
		w.expectCheck(tieringclient.CheckOptions{ForgetDamaged: true}, "map[damaged:1], 1 repaired")
		w.watchFor(time.Minute)
		if got := w.view(tiered).Suspects; len(got) > 0 {
			w.t.Errorf("got the suspects %v after the segment has gone", got)
		}
	})
}

func TestAMissingObjectBringsTheOtherPartitionsChecksForwardOnceAnHour(t *testing.T) {
	run(t, func(w *world) {
		w.node.end = 55
		w.round()
		w.watchFor(time.Minute)
		for i, want := range []bool{true, false} {
			before := w.s.status.Partitions()[1].Check.Ended
			base := int64(10 * i)
			w.spoil(os.Remove, base)
			w.expectConfirm(0, 50, fmt.Sprint(base, " MISSING"))
			w.watchFor(time.Minute)
			if got := w.s.status.Partitions()[1].Check.Ended.After(before); got != want {
				w.t.Errorf("after loss %d: the other partition was checked: %t, want %t", i+1, got, want)
			}
		}
	})
}
