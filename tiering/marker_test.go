package tiering

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/mem"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/relay"
)

func (w *world) register(id int32) {
	w.push(&metarecord.RegisterServiceRecord{Kind: int8(metadata.Tiering), ID: id, Epoch: w.image.Offset() + 1, IncarnationID: uuid.Random()})
}

// recordMarker does the controller's part.
func (w *world) recordMarker(_ context.Context, m clustersettings.StoreMarker) error {
	_, text := recovery.Parse(m.Request())
	records, err := clustersettings.DecideStoreMarker(w.Image(), text)
	if len(records) > 0 {
		w.apply(records...)
	}
	return err
}

// restartWith gives the instance another setting of its store.
func (w *world) restartWith(key, value string) {
	w.s.settings.Properties[key] = value
	w.s.ownership.Reset()
	w.register(1)
	must(w.t, errors.Join(w.s.closeStore(), w.s.open(w.t.Context())))
}

// otherStore returns a directory that does not look like a missing mount.
func otherStore(t *testing.T) string {
	dir := storetest.Dir(t)
	must(t, os.Mkdir(filepath.Join(dir, ".unfinished"), 0o755))
	return dir
}

func TestAnotherStoreStaysEmptyUntilItIsTakenOver(t *testing.T) {
	for name, upgraded := range map[string]bool{"with a marker": false, "after an upgrade": true} {
		t.Run(name, func(t *testing.T) {
			threeRemote(t, func(w *world) {
				if upgraded {
					w.push(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceSettings), ResourceName: "store", Name: "marker"})
				}
				ctx := w.t.Context()
				dir := otherStore(t)
				w.restartWith("rsm.config.dir.path", dir)
				w.node.end = 55
				w.rounds()
				w.expectRead("in the wrong store", -1, errcode.NotCoordinator, at(13))
				_, checkErr := w.s.fsck.Check(ctx, tieringclient.CheckOptions{ForgetMissing: true})
				_, uploadErr := peers{s: w.s}.Upload(ctx, &tieringv1.UploadRequest{TopicId: tieredID[:]})
				w.register(2)
				_, takeOverErr := w.s.takeover.TakeOver(ctx)
				for what, err := range map[string]error{
					"the store's state": w.s.ownership.StoreUnavailable(), "fsck": checkErr, "an upload for another instance": uploadErr,
					"the relay's sweep": w.s.relay.MayDelete(), "a take-over beside another instance": takeOverErr,
				} {
					if !errors.Is(err, ownership.ErrWrongStore) {
						t.Errorf("%s: got %v, want the wrong store", what, err)
					}
				}
				if written, _ := filepath.Glob(dir + "/[a-z]*"); len(written) > 0 {
					t.Errorf("the other store has %q, want nothing", written)
				}

				w.push(&metarecord.UnregisterServiceRecord{Kind: int8(metadata.Tiering), ID: 2, Epoch: w.image.Service(metadata.Tiering, 2).Epoch})
				_, err := w.s.takeover.TakeOver(ctx)
				w.rounds()
				if err != nil || w.objects() != 6 {
					t.Errorf("after a take-over: got %v and %d objects, want the 6 new ones", err, w.objects())
				}
			})
		})
	}
}

func TestTheRelayUploadsOnlyIntoTheClustersStore(t *testing.T) {
	for name, c := range map[string]struct{ other, upgraded bool }{
		"its store":                      {},
		"another store":                  {other: true},
		"its store after an upgrade":     {upgraded: true},
		"another store after an upgrade": {other: true, upgraded: true},
	} {
		threeRemote(t, func(w *world) {
			w.s.settings.Rack = "a"
			dir := w.s.settings.Properties["rsm.config.dir.path"]
			if c.other {
				dir = otherStore(t)
			}
			w.restartWith("rsm.config.dir.path", dir)
			if c.upgraded {
				w.push(&metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceSettings), ResourceName: "store", Name: "marker"})
				w.rounds()
			}
			_, err := w.s.relay.Upload(w.t.Context(), &storagerpc.RelayBytes{Payload: mem.BufferSlice{mem.SliceBuffer("records")}})
			if refused := errors.Is(err, relay.ErrNoRelay); refused != c.other || !refused && err != nil {
				t.Errorf("%s: got %v, want refused=%t", name, err, c.other)
			}
		})
	}
}

func TestAFormerPrefixMayBeDeleted(t *testing.T) {
	threeRemote(t, func(w *world) {
		w.restartWith("rsm.config.prefix", "new")
		w.round()
		must(t, os.RemoveAll(filepath.Join(w.s.settings.Properties["rsm.config.dir.path"], "owner")))
		w.restartWith("rsm.config.prefix", "new")
		if err := w.s.ownership.RecognizeStore(w.t.Context()); err != nil {
			t.Errorf("got %v, want the cluster's store", err)
		}
	})
}

func (w *world) storeDir() string { return w.s.settings.Properties["rsm.config.dir.path"] }

func (w *world) markers() []string {
	files, _ := filepath.Glob(filepath.Join(w.storeDir(), "owner/*/store.*"))
	return files
}

func TestALostMarkerIsWrittenAgainOnlyBesideCurrentClaims(t *testing.T) {
	restart := func(w *world) { w.restartWith("rsm.config.dir.path", w.storeDir()) }
	for name, c := range map[string]struct {
		then    func(w *world)
		written bool
	}{
		"while the instance runs": {func(*world) {}, true},
		"after a restart":         {restart, true},
		"without claims": {func(w *world) {
			must(w.t, os.RemoveAll(filepath.Join(w.storeDir(), "owner")))
			restart(w)
		}, false},
		"with claims from before a take-over": {func(w *world) {
			former := w.storeDir()
			w.restartWith("rsm.config.dir.path", otherStore(w.t))
			_, err := w.s.takeover.TakeOver(w.t.Context())
			must(w.t, err)
			w.restartWith("rsm.config.dir.path", former)
		}, false},
		"in a drill": {func(w *world) {
			for _, o := range w.s.shards.Serving() { // The log goes back to before the last claim.
				snapshot, _ := o.Claim(w.t.Context())
				must(w.t, w.s.ownership.GuardOf(o).Renew(w.t.Context()))
				must(w.t, o.Write(w.t.Context(), snapshot.Record(0)))
			}
			restart(w)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			threeRemote(t, func(w *world) {
				must(w.t, os.Remove(w.markers()[0]))
				c.then(w)
				ctx, cancel := context.WithTimeout(w.t.Context(), 11*max(w.s.settings.Interval, time.Second))
				defer cancel()
				w.s.ownership.WatchMarker(ctx, w.s.takeover.UsesStore)
				if err := w.s.ownership.WrongStore(); (len(w.markers()) == 1) != c.written || (err == nil) != c.written {
					w.t.Errorf("got the markers %q and %v, want the store to be marked and used: %t", w.markers(), err, c.written)
				}
			})
		})
	}
}

// Such a cluster makes no claims, and its bucket may well have a rule that expires everything.
func TestAClusterThatOnlyRelaysWritesALostMarkerAgain(t *testing.T) {
	for _, onlyRelays := range []bool{true, false} {
		threeRemote(t, func(w *world) {
			must(t, os.RemoveAll(filepath.Join(w.storeDir(), "owner")))
			w.s.ownership.NoteRelayed()
			ctx, cancel := context.WithTimeout(w.t.Context(), 11*max(w.s.settings.Interval, time.Second))
			defer cancel()
			w.s.ownership.WatchMarker(ctx, func() bool { return !onlyRelays })
			w.restartWith("rsm.config.dir.path", w.storeDir())
			if got := w.s.ownership.MayRelay(w.t.Context()); got != onlyRelays {
				t.Errorf("may relay after a restart: got %t, want %t", got, onlyRelays)
			}
		})
	}
}

func TestAnEmptiedMarkerCounts(t *testing.T) {
	threeRemote(t, func(w *world) {
		must(w.t, os.Truncate(w.markers()[0], 0))
		w.restartWith("rsm.config.dir.path", w.storeDir())
		must(w.t, w.s.ownership.RecognizeStore(w.t.Context()))
	})
}

func TestOfTwoFirstMarkersOneCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.stop()
		w.record = func(ctx context.Context, m clustersettings.StoreMarker) error {
			return errors.Join(w.recordMarker(ctx, clustersettings.StoreMarker{ID: "faster"}), w.recordMarker(ctx, m))
		}
		if err := w.s.ownership.UseStore(t.Context()); !errors.Is(err, ownership.ErrWrongStore) {
			t.Errorf("got %v, want the wrong store", err)
		}
		if has, err := w.s.ownership.Claims().HasObjects(t.Context(), nil); has || err != nil {
			t.Errorf("got %t and %v, want an empty store", has, err)
		}
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
