package tiering

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/passes"
)

// threeRemote runs a test with offsets 0 to 29 in the remote tier only.
func threeRemote(t *testing.T, play func(w *world)) {
	run(t, func(w *world) {
		w.node.end = 35
		w.round()
		w.node.local = 30
		play(w)
	})
}

func (w *world) expectCheck(o tieringclient.CheckOptions, want string) {
	w.t.Helper()
	if got := w.differences(o); !strings.HasSuffix(got, want) {
		w.t.Fatalf("check with %+v: got %q, want %q", o, got, want)
	}
}

func TestReadersGetPastAForgottenSegment(t *testing.T) {
	for name, tt := range map[string]struct{ base, logStart, lost, next int64 }{
		"first":  {0, 10, 0, -1},
		"middle": {10, 0, 10, 21},
		"last":   {20, 0, 10, 30},
	} {
		t.Run(name, func(t *testing.T) {
			threeRemote(t, func(w *world) {
				w.deleteObject(tt.base)
				w.expectRead("missing", -1, errcode.UnknownServerError, at(tt.base+3))
				if got := w.s.status.Partitions()[0].Unreadable; len(got) != 1 || got[0].Reason != "not_found" {
					t.Errorf("unreadable segments %+v, want one that is not found", got)
				}
				w.expectCheck(tieringclient.CheckOptions{ForgetMissing: true}, "map[missing:1], 1 repaired")
				if got := w.s.status.Partitions()[0]; w.node.start != tt.logStart || got.LostOffsets != tt.lost || got.Unreadable != nil {
					t.Errorf("log start %d, status %+v; want %+v", w.node.start, got, tt)
				}
				if tt.next < 0 {
					w.expectRead("before the log start", -1, errcode.OffsetOutOfRange, at(3))
					return
				}
				got, err := w.s.reads.Read(w.t.Context(), &tieringv1.ReadRequest{TopicId: tieredID[:], FetchOffset: tt.base + 3, MinOne: true})
				if err != nil || got.EndOffset != tt.next || !recordbatch.CheckCRC(got.Records.Buffers.Materialize()) {
					t.Errorf("got %+v, %v; want one valid batch up to %d", got, err, tt.next)
				}
			})
		})
	}
}

// A former owner of the shard does not know its successor's copies, and must not skip them.
func TestUnconfirmedGapIsNotSkipped(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.node.local = 40
		w.node.end = 45
		w.expectRead("copied by another instance", -1, errcode.CoordinatorLoadInProgress, at(33))
	})
}

func TestLeaderWithoutItsEpochsKeepsTheRemoteLog(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.node.epochs = []*storagev1.EpochStart{{StartOffset: 30}}
		w.round()
		if w.node.start != 0 || w.objects() != 9 {
			t.Errorf("log start %d and %d objects, want 0 and 9", w.node.start, w.objects())
		}
	})
}

func TestDamagedSegment(t *testing.T) {
	for name, tt := range map[string]struct {
		followerStart int64
		options       tieringclient.CheckOptions
		repaired      int
		first         int64
		code          errcode.Code
	}{
		"restored from a follower":      {0, tieringclient.CheckOptions{Repair: true}, 1, 13, errcode.None},
		"restored rather than given up": {0, tieringclient.CheckOptions{ForgetDamaged: true}, 1, 13, errcode.None},
		"kept without --forget-damaged": {30, tieringclient.CheckOptions{Repair: true, ForgetMissing: true}, 0, -1, errcode.UnknownServerError},
		"given up":                      {30, tieringclient.CheckOptions{ForgetDamaged: true}, 1, 20, errcode.None},
	} {
		t.Run(name, func(t *testing.T) {
			threeRemote(t, func(w *world) {
				nodes := map[int32]*fakeNode{9: w.node, 8: {follows: true, epochs: w.node.epochs, local: tt.followerStart, end: 35}}
				w.nodes = func(id int32) (storage.Node, error) { return nodes[id], nil }
				w.push(&metarecord.PartitionRecord{TopicID: tieredID, Replicas: []int32{9, 8}, ISR: []int32{9, 8}, Leader: 9})
				m := keeper.SegmentMetadata(&slices.Collect(w.view(tiered).Segments.All())[1])
				key, _ := w.s.store.Manager().ObjectKey(m)
				if err := os.WriteFile(filepath.Join(w.s.settings.Properties["rsm.config.dir.path"], key), make([]byte, m.SizeBytes), 0o644); err != nil {
					w.t.Fatal(err)
				}
				code := errcode.UnknownServerError
				if tt.followerStart == 0 {
					code = errcode.KafkaStorageError
				}
				w.expectRead("damaged", -1, code, at(13))
				w.expectCheck(tt.options, fmt.Sprintf("map[damaged:1], %d repaired", tt.repaired))
				w.expectRead("after the check", tt.first, tt.code, at(13))
			})
		})
	}
}

func (w *world) inPlaceOfPass(work func()) error {
	o, err := w.s.shards.Of(tiered)
	if err != nil {
		return err
	}
	return w.s.passes.InPlaceOfPass(w.t.Context(), passes.Job{Partition: tiered, Topic: "tiered", Shard: o}, func(*keeper.Pass, *keeper.Lag) error {
		work()
		return nil
	})
}

func TestRepairWaitsForTheRunningPass(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.node.held = make(chan struct{})
		w.round()
		claimed := make(chan error, 1)
		go func() { claimed <- w.inPlaceOfPass(func() {}) }()
		synctest.Wait()
		if len(claimed) > 0 {
			t.Error("a repair began during a pass, want it to wait")
		}
		close(w.node.held)
		must(t, <-claimed)
	})
}

func TestLargestDeleteDelayKeepsObjects(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.configure("file.delete.delay.ms", "9223372036854775807")
		w.node.start = 30
		w.round()
		time.Sleep(24 * time.Hour)
		w.round()
		if w.objects() != 9 {
			t.Errorf("%d objects, want all 9", w.objects())
		}
	})
}

func TestRestartWithoutTheMountGivesNothingUp(t *testing.T) {
	threeRemote(t, func(w *world) {
		root := w.s.settings.Properties["rsm.config.dir.path"]
		if err := errors.Join(w.s.closeStore(), os.Rename(root, root+".away"), w.s.open(w.t.Context())); err != nil {
			w.t.Fatal(err)
		}
		if report, err := w.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{ForgetMissing: true}); !errors.Is(err, objectstore.ErrTransient) {
			t.Errorf("check: got %+v, %v; want the store to be unavailable", report, err)
		}
		w.expectRead("without the mount", -1, errcode.KafkaStorageError, at(13))
		w.node.end = 55
		w.round()
		// The mount point must have stayed empty: what is written there disappears under the mount.
		if err := errors.Join(os.Remove(root), os.Rename(root+".away", root)); err != nil {
			w.t.Fatal(err)
		}
		w.expectRead("with the mount", 13, errcode.None, at(13))
	})
}

// unfindable is a store that lists its objects, but answers every read with "not found".
type unfindable struct{ objectstore.Manager }

func (unfindable) FetchIndexes(context.Context, *objectstore.SegmentMetadata) (*objectstore.Indexes, error) {
	return nil, objectstore.ErrNotFound
}

// understating is a store whose listing gives every object a size of 0.
type understating struct{ objectstore.Manager }

func (s understating) ListObjects(ctx context.Context, scope objectstore.Scope, visit func(objectstore.Object) error) error {
	return s.Manager.ListObjects(ctx, scope, func(o objectstore.Object) error {
		o.SizeBytes = 0
		return visit(o)
	})
}

func TestOnlyWhatWasReadAndFoundWrongIsGivenUp(t *testing.T) {
	threeRemote(t, func(w *world) {
		intact := w.s.store.Manager()
		for _, store := range []objectstore.Manager{unfindable{intact}, understating{intact}} {
			w.swapStore(store)
			report, err := w.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{Verify: true, ForgetDamaged: true, ForgetMissing: true})
			if err != nil || len(report.Differences) > 0 {
				t.Errorf("%T: got %+v, %v; want no differences", w.s.store.Manager(), report, err)
			}
		}
	})
}
