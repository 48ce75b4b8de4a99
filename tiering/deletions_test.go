package tiering

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

const pointsRetention = time.Hour

// oldHistory is threeRemote with recovery points. The segments were copied long before the only point, which expire deletes.
func oldHistory(t *testing.T, play func(w *world, expire func())) {
	run(t, func(w *world) {
		// The passes get their horizon, but no writer runs.
		stopped, stop := context.WithCancel(w.t.Context())
		stop()
		w.s.points.Start(stopped, &w.s.loops)

		w.node.end = 35
		w.round()
		w.node.local = 30
		time.Sleep(5 * pointsRetention)

		objects := w.s.points.Bucket().Store
		key := fmt.Sprintf("recovery/c/points/%013d.0", time.Now().UnixMilli())
		if err := objects.Put(w.t.Context(), key, []byte("a manifest")); err != nil {
			w.t.Fatal(err)
		}
		play(w, func() {
			if err := errors.Join(objects.Delete(w.t.Context(), []string{key})...); err != nil {
				w.t.Fatal(err)
			}
			time.Sleep(2 * pointsRetention)
		})
	}, "recovery.points.enable", "true", "recovery.points.retention.ms", fmt.Sprint(pointsRetention.Milliseconds()))
}

func (w *world) wantObjects(when string, want int) {
	w.t.Helper()
	if got := w.objects(); got != want {
		w.t.Fatalf("%s: got %d objects, want %d", when, got, want)
	}
}

func (w *world) firstSegment() *objectstore.SegmentMetadata {
	return keeper.SegmentMetadata(&slices.Collect(w.view(tiered).Segments.All())[0])
}

func (w *world) damage(s *objectstore.SegmentMetadata) {
	w.t.Helper()
	files, _ := filepath.Glob(filepath.Join(w.s.settings.Properties["rsm.config.dir.path"], "v1/c/tiered/*/*/*"+s.ID.String()+"*"))
	if len(files) == 0 {
		w.t.Fatalf("segment %s has no files", s.ID)
	}
	for _, name := range files {
		if err := os.WriteFile(name, make([]byte, s.SizeBytes), 0o644); err != nil {
			w.t.Fatal(err)
		}
	}
}

// orphanAt stores a copy of one of the first partition's segments, of which the metadata knows nothing.
func (w *world) orphanAt(base int64) {
	s := w.firstSegment()
	s.ID = uuid.UUID{5}
	s.Custom = nil
	s.BaseOffset = base
	s.SizeBytes = int64(len(w.node.data(base)))
	w.copy(s)
}

func recoveryRecord(resource, key, value string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceRecovery), ResourceName: resource, Name: key, Value: &value}
}

func TestOldSegmentsWaitForThePointsThatNeedThem(t *testing.T) {
	for name, tt := range map[string]struct {
		giveUp func(w *world)
		left   int
	}{
		"retention":      {func(w *world) { w.configure("retention.ms", "1") }, 0},
		"DeleteRecords":  {func(w *world) { w.node.start = 10 }, 6},
		"topic deletion": {func(w *world) { w.push(&metarecord.RemoveTopicRecord{TopicID: tieredID}) }, 0},
		"tiering off": {func(w *world) {
			w.node.local = 0
			w.configure("remote.log.delete.on.disable", "true")
			w.configure("remote.storage.enable", "false")
		}, 0},
		"damage": {func(w *world) {
			w.damage(keeper.SegmentMetadata(&slices.Collect(w.view(tiered).Segments.All())[1]))
			w.expectCheck(tieringclient.CheckOptions{Verify: true, ForgetDamaged: true}, "1 repaired")
		}, 8},
	} {
		t.Run(name, func(t *testing.T) {
			oldHistory(t, func(w *world, expire func()) {
				tt.giveUp(w)
				w.round()
				w.wantObjects("while the point is within its retention", 9)
				time.Sleep(2 * pointsRetention)
				w.round()
				w.wantObjects("while the point is kept beyond its retention", 9)
				expire()
				w.rounds()
				w.wantObjects("without the point", tt.left)
			})
		})
	}
}

func TestATopicIsTieredAgainWhilePointsKeepItsOldSegments(t *testing.T) {
	oldHistory(t, func(w *world, expire func()) {
		w.node.local = 0
		w.node.remoteEnd = 0
		w.configure("remote.log.delete.on.disable", "true")
		w.configure("remote.storage.enable", "false")
		w.round()
		w.configure("remote.storage.enable", "true")
		w.round()
		w.wantObjects("with the old and the new copies", 18)
		w.node.local = 30
		expire()
		w.rounds()
		w.expectCheck(repairAll, "9 objects, 9 segments, map[], 0 repaired")
	})
}

func TestAnOrphanWaitsForThePointsFromBeforeARestore(t *testing.T) {
	oldHistory(t, func(w *world, expire func()) {
		w.orphanAt(10)
		w.push(recoveryRecord(recovery.ClusterResource, recovery.ValueKey, fmt.Sprintf(`{"since_ms":%d}`, time.Now().UnixMilli())))
		w.expectCheck(repairAll, "map[orphan:1], 0 repaired")
		w.wantObjects("with the point", 10)
		expire()
		w.expectCheck(repairAll, "map[orphan:1], 1 repaired")
	})
}

func TestOnlyARepairAdoptsAnOrphan(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.loseMetadata()
		w.expectCheck(tieringclient.CheckOptions{ForgetOrphans: true, OlderThan: ever}, "map[orphan:3], 0 repaired")
		w.wantObjects("after --forget-orphans", 9)
	})
}

// The mark was made by the owner, so only the fresh read of the claim stands between it and the deletion.
func TestMarkedSegmentsStayOnceTheClaimIsLost(t *testing.T) {
	threeRemote(t, func(w *world) {
		c := w.clone()
		defer c.stop()
		w.configure("file.delete.delay.ms", "3600000")
		w.node.start = 10
		w.round()
		if got := w.remote(tiered); !strings.Contains(got, "0 DELETE_SEGMENT_STARTED") {
			w.t.Fatalf("got %s, want the first segment marked", got)
		}
		c.takeOver()
		time.Sleep(time.Hour)
		w.round()
		w.wantObjects("after another cluster's take-over", 9)
	})
}

// withUpload is a store with one incomplete upload.
type withUpload struct {
	objectstore.Manager
	began   time.Time
	aborted bool
}

func (s *withUpload) AbortStaleUploads(_ context.Context, before time.Time, dryRun bool) (int, error) {
	if !s.began.Before(before) {
		return 0, nil
	}
	s.aborted = s.aborted || !dryRun
	return 1, nil
}

func TestWhatKeepsAnIncompleteUpload(t *testing.T) {
	loseShard := func(w *world, shard int32) {
		w.push(&metarecord.ShardRecord{Kind: int8(metadata.RemoteLogShard), Shard: shard, Owner: 2, Epoch: 6})
	}
	for name, keep := range map[string]func(*world, *tieringclient.CheckOptions){
		"nothing":   func(*world, *tieringclient.CheckOptions) {},
		"its age":   func(_ *world, o *tieringclient.CheckOptions) { o.OlderThan = 3 * time.Hour },
		"no repair": func(_ *world, o *tieringclient.CheckOptions) { o.Repair = false },
		"no shard": func(w *world, _ *tieringclient.CheckOptions) {
			loseShard(w, 0)
			loseShard(w, 1)
		},
		"the claim of one shard": func(w *world, _ *tieringclient.CheckOptions) {
			c := w.clone()
			defer c.stop()
			loseShard(c, 0)
			c.takeOver()
		},
	} {
		t.Run(name, func(t *testing.T) {
			threeRemote(t, func(w *world) {
				w.rounds()
				options := tieringclient.CheckOptions{Repair: true, OlderThan: time.Hour}
				keep(w, &options)
				store := &withUpload{Manager: w.s.store.Manager(), began: time.Now().Add(-2 * time.Hour)}
				w.swapStore(store)
				_, err := w.s.fsck.Check(w.t.Context(), options)
				if want := name == "nothing"; err != nil || store.aborted != want {
					w.t.Errorf("got aborted=%t and %v, want aborted=%t", store.aborted, err, want)
				}
			})
		})
	}
}

// unlistable is a store that fails only listings.
type unlistable struct{ objectstore.Manager }

func (unlistable) ListObjects(context.Context, objectstore.Scope, func(objectstore.Object) error) error {
	return objectstore.ErrTransient
}

func TestNothingIsGivenUpWithoutAListing(t *testing.T) {
	threeRemote(t, func(w *world) {
		unfinished := keeper.RecordOf("tiered", w.firstSegment(), 0)
		unfinished.State = remotelog.CopyStarted
		w.loseMetadata()
		w.write(unfinished)
		intact := w.s.store.Manager()
		w.swapStore(unlistable{intact})
		w.rounds()
		w.expectRead("while listings fail", -1, errcode.CoordinatorLoadInProgress, at(15))
		w.swapStore(intact)
		w.wantObjects("after listings have failed", 9)
		w.rounds()
		w.expectRead("after a listing", 5, errcode.None, at(5))
	})
}

func TestUntieringWaitsForEachReplica(t *testing.T) {
	for name, follower := range map[string]*fakeNode{"incomplete": {local: 1, end: 35}, "failing": {err: errors.New("timed out")}} {
		threeRemote(t, func(w *world) {
			nodes := map[int32]*fakeNode{9: w.node, 8: follower}
			w.nodes = func(id int32) (storage.Node, error) { return nodes[id], nil }
			w.node.local = 0
			w.push(&metarecord.PartitionRecord{TopicID: tieredID, Replicas: []int32{9, 8}, ISR: []int32{9, 8}, Leader: 9})
			w.configure("remote.log.delete.on.disable", "true")
			w.configure("remote.storage.enable", "false")
			w.round()
			w.wantObjects("with a follower that is "+name, 3)
		})
	}
}

func (w *world) inventory() (backup.Log, *Shortfall) {
	w.t.Helper()
	inventory, short, err := TakeInventory(w.t.Context(), w.s.settings.Properties, w.image, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		w.t.Fatal(err)
	}
	return inventory.Logs[slices.IndexFunc(inventory.Logs, func(l backup.Log) bool { return l.TopicID == tieredID })], short
}

func TestAnInventoryThatLeavesOffsetsOutIsRefused(t *testing.T) {
	for want, lose := range map[string]func(*world){
		"<nil>":               func(w *world) { w.deleteObject(0) },
		"the missing offsets": func(w *world) { w.deleteObject(10) },
		"the skipped objects": func(w *world) { w.damage(w.firstSegment()) },
	} {
		threeRemote(t, func(w *world) {
			lose(w)
			l, short := w.inventory()
			if err := short.Refusal(); !strings.Contains(fmt.Sprint(err), want) || err == nil && (l.Start != 10 || l.End != 30) {
				w.t.Errorf("got %v and the offsets from %d up to %d, want %s", err, l.Start, l.End, want)
			}
		})
	}
}

func TestAnOrphanNeedsTheClaim(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.orphanAt(10)
		c := w.clone()
		defer c.stop()
		c.expectCheck(repairAll, "map[orphan:1], 0 repaired")
		w.wantObjects("after a clone's repair", 10)
		w.expectCheck(repairAll, "map[orphan:1], 1 repaired")
	})
}

func TestAnOrphanOfATopicThatIsNotTieredStays(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.orphanAt(10)
		w.configure("remote.storage.enable", "false")
		w.expectCheck(repairAll, "map[orphan:1], 0 repaired")
		w.wantObjects("after a repair", 10)
	})
}

func (w *world) doubtTheTime(pause time.Duration) {
	w.s.deps.Clock.Take(clustertime.Answer{Time: time.Now(), Confirmed: true, Pause: pause})
}

func TestNoSegmentExpiresWhileTheTimeIsInDoubt(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.doubtTheTime(24 * time.Hour)
		w.configure("retention.ms", "1")
		w.rounds()
		w.wantObjects("in doubt", 9)
		if w.node.start != 0 {
			w.t.Errorf("the log starts at %d, want 0", w.node.start)
		}
		w.doubtTheTime(0)
		w.rounds()
		w.wantObjects("afterwards", 0)
	})
}

func TestAnOrphanStaysWhileTheTimeIsInDoubt(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.orphanAt(10)
		w.doubtTheTime(time.Hour)
		_, err := w.s.fsck.Check(w.t.Context(), repairAll)
		must(w.t, err)
		w.wantObjects("in doubt", 10)
		w.doubtTheTime(0)
		w.expectCheck(repairAll, "map[orphan:1], 1 repaired")
	})
}
