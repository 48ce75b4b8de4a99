package tiering

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/ownership"
)

var repairAll = tieringclient.CheckOptions{Repair: true, OlderThan: ever}

// clone starts a cluster with copies of the logs and the same store. The original renews its claims afterwards.
func (w *world) clone() *world {
	c := w.restarted()
	w.s.takeover.RenewBeforeStop(w.t.Context())
	return c
}

// restarted starts an instance with copies of the logs, the same store, and some more settings.
func (w *world) restarted(properties ...string) *world {
	c := newWorld(w.t, append(properties, "rsm.config.dir.path", w.s.settings.Properties["rsm.config.dir.path"])...)
	c.node.local = w.node.local
	c.node.end = w.node.end
	for number, o := range w.s.shards.Serving() {
		claim, _ := o.Claim(w.t.Context())
		c.s.shards.Serving()[number].Write(w.t.Context(), claim.Record(0))
		views, _ := o.List(w.t.Context())
		for _, v := range views {
			for e := range v.Segments.All() {
				finished := *e.Segment
				finished.State = e.State
				finished.CustomMetadata = e.CustomMetadata
				c.write(&finished)
			}
		}
	}
	return c
}

// rounds runs long enough for any wait for a claim to end.
func (w *world) rounds() {
	for range 20 {
		w.s.ownership.EachGuard(w.t.Context(), (*ownership.Guard).Tend)
		w.round()
	}
}

// loseMetadata makes the first partition's shard forget its segments.
func (w *world) loseMetadata() {
	w.write(&remotelog.PartitionDelete{Topic: "tiered", Partition: tiered, State: remotelog.PartitionFinished})
}

func TestARepairSparesAFormerPrefixThatAnotherClusterClaims(t *testing.T) {
	for isClaimed, want := range map[bool]int{false: 0, true: 9} {
		threeRemote(t, func(w *world) {
			former := filepath.Join(w.storeDir(), "former")
			must(w.t, os.CopyFS(filepath.Join(former, "v1"), os.DirFS(filepath.Join(w.storeDir(), "v1"))))
			w.push(&metarecord.RemoveTopicRecord{TopicID: tieredID})
			w.rounds()
			if isClaimed {
				theirs := fmt.Appendf(nil, "%020d %s\n", 1<<40, uuid.UUID{1})
				for _, key := range []string{"former/owner/c/0", "former/owner/c/1"} {
					must(w.t, w.s.ownership.Claims().Store.Put(w.t.Context(), key, theirs))
				}
			}
			report, err := w.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{Repair: true, OlderThan: ever, FormerPrefixes: []string{"former"}})
			must(w.t, err)
			if left, _ := filepath.Glob(filepath.Join(former, "v1/c/tiered/*/*/*.log")); len(report.Differences) != 9 || len(left) != want {
				w.t.Errorf("claimed %t: got %d objects left and %+v, want %d of 9 orphans", isClaimed, len(left), report, want)
			}
		})
	}
}

func TestACloneChangesNoObject(t *testing.T) {
	for name, do := range map[string]func(c *world){
		"copies":         func(c *world) { c.node.end = 95 },
		"retention":      func(c *world) { c.configure("retention.ms", "1") },
		"DeleteRecords":  func(c *world) { c.node.start = 30 },
		"topic deletion": func(c *world) { c.push(&metarecord.RemoveTopicRecord{TopicID: tieredID}) },
		"tiering off": func(c *world) {
			c.node.local = 0
			c.configure("remote.log.delete.on.disable", "true")
			c.configure("remote.storage.enable", "false")
		},
	} {
		t.Run(name, func(t *testing.T) {
			threeRemote(t, func(w *world) {
				c := w.clone()
				defer c.stop()
				w.node.end = 55
				w.round()
				do(c)
				c.rounds()
				report, err := c.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{Repair: true, ForgetOrphans: true, OlderThan: ever})
				if err != nil || report.NotOwner == "" || c.s.status.Partitions()[0].NotOwner == "" || w.objects() != 15 {
					t.Fatalf("got %+v, %v and %d objects; want a cluster that is not the owner, and 15", report, err, w.objects())
				}
				if c.s.relay.MayDelete() == nil {
					t.Error("the clone deletes relay objects, want a refusal")
				}
				w.node.end = 75
				w.node.start = 10
				w.round()
				if w.objects() != 18 {
					t.Errorf("%d objects after the original has copied 6 and expired 3, want 18", w.objects())
				}
			})
		})
	}
}

func TestATakeOverKeepsTopicsThatTheMetadataLacks(t *testing.T) {
	threeRemote(t, func(w *world) {
		c := w.clone()
		defer c.stop()
		c.push(&metarecord.RemoveTopicRecord{TopicID: tieredID})
		if report, err := c.s.takeover.TakeOver(w.t.Context()); err != nil || report.Shards != 2 {
			t.Fatalf("got %+v, %v; want 2 shards", report, err)
		}
		c.rounds()
		c.expectCheck(repairAll, "9 objects, 0 segments, map[orphan:9], 0 repaired")
		w.configure("retention.ms", "1")
		w.round()
		if w.objects() != 9 {
			t.Errorf("the former owner has left %d objects, want 9", w.objects())
		}
		c.expectCheck(tieringclient.CheckOptions{ForgetOrphans: true, OlderThan: ever}, "map[orphan:9], 9 repaired")
	})
}

func TestLostMetadataIsAdoptedAgain(t *testing.T) {
	for name, again := range map[string]func(w *world){
		"by a pass": (*world).round,
		"by fsck":   func(w *world) { w.expectCheck(repairAll, "map[orphan:3], 3 repaired") },
		"although the copy seems unfinished": func(w *world) {
			w.s.store.Manager().ListObjects(w.t.Context(), objectstore.Scope{TopicID: tieredID}, func(o objectstore.Object) error {
				s := keeper.RecordOf("tiered", o.Segment, 0)
				s.State = remotelog.CopyStarted
				w.write(s)
				return nil
			})
			w.round()
		},
	} {
		t.Run(name, func(t *testing.T) {
			threeRemote(t, func(w *world) {
				w.loseMetadata()
				again(w)
				w.expectCheck(repairAll, "9 objects, 9 segments, map[], 0 repaired")
				for _, offset := range []int64{0, 15, 29} {
					w.expectRead("an adopted segment", offset, errcode.None, at(offset))
				}
			})
		})
	}
}

func TestAGapDoesNotMoveTheLogStart(t *testing.T) {
	threeRemote(t, func(w *world) {
		first := keeper.SegmentMetadata(&slices.Collect(w.view(tiered).Segments.All())[0])
		w.deleteObject(0)
		w.loseMetadata()
		w.round()
		if got := w.s.status.Partitions()[0]; w.node.start != 0 || got.LostOffsets != 10 {
			t.Fatalf("log start %d, status %+v; want 0, and 10 lost offsets", w.node.start, got)
		}
		w.expectRead("in the gap", 10, errcode.None, at(3))
		first.Custom = nil
		w.copy(first)
		w.expectCheck(repairAll, "map[orphan:1], 1 repaired")
		w.expectRead("when the object is back", 3, errcode.None, at(3))
	})
}

func TestOrphansGoOnlyOnEvidence(t *testing.T) {
	for name, tt := range map[string]struct {
		base    int64
		before  func(w *world, s *objectstore.SegmentMetadata)
		deleted bool
	}{
		"a duplicate":             {10, func(*world, *objectstore.SegmentMetadata) {}, true},
		"below the log start":     {0, func(w *world, _ *objectstore.SegmentMetadata) { w.node.start = 10 }, true},
		"beyond the log end":      {40, func(*world, *objectstore.SegmentMetadata) {}, false},
		"not copied otherwise":    {30, func(w *world, _ *objectstore.SegmentMetadata) { w.node.end = 45 }, false},
		"beside a missing object": {10, func(w *world, _ *objectstore.SegmentMetadata) { w.deleteObject(20) }, false},
		"of an unknown topic":     {10, func(_ *world, s *objectstore.SegmentMetadata) { s.TopicID = uuid.UUID{99} }, false},
		"of another history": {10, func(w *world, _ *objectstore.SegmentMetadata) {
			w.node.epochs = []*storagev1.EpochStart{{}, {Epoch: 1, StartOffset: 15}}
		}, false},
		"of a deleted topic": {10, func(w *world, _ *objectstore.SegmentMetadata) {
			w.push(&metarecord.RemoveTopicRecord{TopicID: tieredID})
			w.round()
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			threeRemote(t, func(w *world) {
				s := keeper.SegmentMetadata(&slices.Collect(w.view(tiered).Segments.All())[0])
				s.ID = uuid.UUID{5}
				s.Custom = nil
				s.BaseOffset = tt.base
				s.SizeBytes = int64(len(w.node.data(tt.base)))
				tt.before(w, s)
				w.copy(s)
				before := w.objects()
				if got := w.differences(repairAll); !strings.Contains(got, "orphan:1") || w.objects() < before != tt.deleted {
					t.Errorf("%s, and %d objects left; want an orphan that is deleted: %v", got, w.objects(), tt.deleted)
				}
			})
		})
	}
}

func TestTheTwinOfAMissingObjectIsAdopted(t *testing.T) {
	threeRemote(t, func(w *world) {
		twin := keeper.SegmentMetadata(&slices.Collect(w.view(tiered).Segments.All())[1])
		twin.ID = uuid.UUID{5}
		twin.Custom = nil
		w.deleteObject(10)
		w.copy(twin)
		w.expectCheck(repairAll, "9 objects, 9 segments, map[missing:1], 1 repaired")
		w.expectRead("from the twin", 13, errcode.None, at(13))
	})
}

func TestInventoryNamesGaps(t *testing.T) {
	threeRemote(t, func(w *world) {
		expect := func(want string) {
			t.Helper()
			_, short, err := TakeInventory(w.t.Context(), w.s.settings.Properties, w.image, nil, slog.New(slog.DiscardHandler))
			if err != nil || fmt.Sprint(short.Gaps) != want {
				t.Errorf("got %+v, %v; want the gaps %s", short, err, want)
			}
		}
		expect("[]")
		w.deleteObject(10)
		expect("[tiered-0 offsets 10-19]")
	})
}

func TestATakeOverWarnsOfTheOwnersPoints(t *testing.T) {
	threeRemote(t, func(w *world) {
		key := path.Join("recovery", w.s.ownership.Claims().ClusterID, "points/1772366400000.0")
		if err := w.s.points.Bucket().Store.Put(w.t.Context(), key, []byte("a manifest")); err != nil {
			t.Fatal(err)
		}
		w.rounds()
		c := w.clone()
		defer c.stop()
		if got, err := w.s.takeover.PreviewTakeOver(w.t.Context()); err != nil || got.Points != "" {
			t.Errorf("the owner got %+v and %v, want no warning", got, err)
		}
		got, err := c.s.takeover.PreviewTakeOver(w.t.Context())
		if err != nil || !strings.Contains(got.Points, "up to 2026-03-01T12:00:00Z") || c.s.ownership.WhyNotOwner() == "" {
			t.Errorf("the clone got %+v and %v, want a warning and no take-over", got, err)
		}
	})
}

func TestADiscardEndsTheWaitOfAnInstanceThatWritesNoPoints(t *testing.T) {
	threeRemote(t, func(before *world) {
		before.rounds()
		w := before.restarted("recovery.points.enable", "true")
		defer w.stop()
		stopped, stop := context.WithCancel(w.t.Context())
		stop()
		w.s.points.Start(stopped, &w.s.loops)
		w.push(&metarecord.RemoveTopicRecord{TopicID: tieredID})
		w.round()
		time.Sleep(time.Second)
		w.wantObjects("before the discard", 9)

		_, err := w.s.takeover.Unblock(w.t.Context(), url.Values{tieringclient.DiscardedAtParameter: {time.Now().Format(time.RFC3339Nano)}})
		must(w.t, err)
		w.round()
		w.wantObjects("after the discard", 0)
	})
}
