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
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/rpc/tieringclient"
	"chancery.example/chancery.git/tiering/internal/keeper"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

// watchedStore counts what a check asks of a store, and fails the reads of one index object.
type watchedStore struct {
	objectstore.Manager
	listings, segmentReads int
	unreadable             uuid.UUID
	failure                error
}

func (s *watchedStore) ListObjects(ctx context.Context, scope objectstore.Scope, visit func(objectstore.Object) error) error {
	s.listings++
	return s.Manager.ListObjects(ctx, scope, visit)
}

func (s *watchedStore) CheckFooter(ctx context.Context, m *objectstore.SegmentMetadata) error {
	s.segmentReads++
	return s.Manager.CheckFooter(ctx, m)
}

func (s *watchedStore) FetchIndex(ctx context.Context, o *remotelog.IndexObject) (remotelog.Rows, error) {
	if o.ID == s.unreadable {
		return remotelog.Rows{}, s.failure
	}
	return s.Manager.FetchIndex(ctx, o)
}

func (w *world) watchStore() *watchedStore {
	store := &watchedStore{Manager: w.s.store.Manager()}
	w.swapStore(store)
	return store
}

// secondIndex returns the index of the first partition's offsets 80 to 159.
func (w *world) secondIndex() *remotelog.Index {
	indexes := w.view(tiered).Segments.Indexes()
	return indexes[slices.IndexFunc(indexes, func(x *remotelog.Index) bool { return x.StartOffset == 80 })]
}

func (w *world) deleteKey(key string) {
	if errs := w.s.store.Manager().DeleteObjects(w.t.Context(), []string{key}); errs != nil {
		w.t.Fatal(errs)
	}
}

const wholeHistory = "75 objects, 75 segments, map[], 0 repaired"

func TestACheckListsEachRecordedPrefixOnce(t *testing.T) {
	upgradedWithHistory(t, func(w *world) {
		for listings, prefix := range []string{"", "next"} {
			w.s.settings.Properties["rsm.config.prefix"] = prefix
			if err := errors.Join(w.s.closeStore(), w.s.open(w.t.Context())); err != nil {
				w.t.Fatal(err)
			}
			store := w.watchStore()
			w.expectCheck(tieringclient.CheckOptions{}, wholeHistory)
			if store.listings != listings+1 || store.segmentReads > 0 {
				w.t.Errorf("prefix %q: got %d listings and %d reads of segments, want %d and none", prefix, store.listings, store.segmentReads, listings+1)
			}
		}
	})
}

func TestACheckFindsAMissingSegmentOfAnIndexObject(t *testing.T) {
	upgradedWithHistory(t, func(w *world) {
		entries, err := remotestate.EntriesOf(w.secondIndex(), remoteindex.Fetch(w.t.Context(), w.s.store.Manager()))
		if err != nil {
			w.t.Fatal(err)
		}
		key, _ := w.s.store.Manager().ObjectKey(keeper.SegmentMetadata(&entries[3]))
		w.deleteKey(key)
		w.expectCheck(tieringclient.CheckOptions{}, "74 objects, 75 segments, map[missing:1], 0 repaired")
		w.expectCheck(tieringclient.CheckOptions{ForgetMissing: true}, "map[missing:1], 1 repaired")
		w.round()
		w.expectCheck(tieringclient.CheckOptions{}, "74 objects, 74 segments, map[], 0 repaired")
	})
}

func TestACheckRebuildsALostIndexObject(t *testing.T) {
	upgradedWithHistory(t, func(w *world) {
		w.deleteKey(w.s.store.Manager().IndexKey(&w.secondIndex().Object))
		w.expectCheck(tieringclient.CheckOptions{ForgetOrphans: true, OlderThan: ever}, "75 objects, 75 segments, map[missing:1], 0 repaired")
		w.expectCheck(repairAll, "75 objects, 75 segments, map[missing:1], 1 repaired")
		w.round()
		w.expectCheck(tieringclient.CheckOptions{Verify: true}, wholeHistory)
	})
}

func TestACheckSaysThatARebuildHasDiscardedOffsets(t *testing.T) {
	upgradedWithHistory(t, func(w *world) {
		entries, err := remotestate.EntriesOf(w.secondIndex(), remoteindex.Fetch(w.t.Context(), w.s.store.Manager()))
		if err != nil {
			w.t.Fatal(err)
		}
		key, _ := w.s.store.Manager().ObjectKey(keeper.SegmentMetadata(&entries[3]))
		w.deleteKey(key)
		w.deleteKey(w.s.store.Manager().IndexKey(&w.secondIndex().Object))
		report, err := w.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{ForgetMissing: true})
		if err != nil || len(report.Differences) != 2 || !strings.Contains(fmt.Sprint(report.Differences), "discarded offsets 110-119") {
			w.t.Errorf("got %+v, %v; want the rebuild, and a repair that names its loss", report, err)
		}
	})
}

func TestAnObjectThatReturnsAfterARebuildIsUsed(t *testing.T) {
	for name, notice := range map[string]func(w *world){
		"while a reader waits": func(w *world) {
			w.expectRead("before the next check", -1, errcode.UnknownServerError, at(113))
			w.watchFor(w.s.settings.Interval + 2*time.Second)
		},
		"when orphans are discarded": func(w *world) {
			w.expectCheck(tieringclient.CheckOptions{ForgetOrphans: true, OlderThan: ever}, "map[missing:1], 1 repaired")
		},
	} {
		upgradedWithHistory(t, func(w *world) {
			var path string
			aside := filepath.Join(storetest.Dir(t), "object")
			w.spoil(func(file string) error {
				path = file
				return os.Rename(file, aside)
			}, 110)
			w.deleteKey(w.s.store.Manager().IndexKey(&w.secondIndex().Object))
			w.watchFor(20 * time.Minute) // The pauses between the checks grow meanwhile.
			w.expectFaults("[missing 110-119]")
			w.expectRead("behind the missing range", 123, errcode.None, at(123))
			must(w.t, os.Rename(aside, path))
			notice(w)
			w.expectRead(name, 113, errcode.None, at(113))
		})
	}
}

func TestAnUnreadableIndexObjectMakesNoOrphans(t *testing.T) {
	for _, failure := range []error{objectstore.ErrTransient, objectstore.ErrArchived, objectstore.ErrCredentials} {
		upgradedWithHistory(t, func(w *world) {
			objects := w.objects()
			store := w.watchStore()
			store.unreadable = w.secondIndex().Object.ID
			store.failure = failure
			report, err := w.s.fsck.Check(w.t.Context(), tieringclient.CheckOptions{Repair: true, ForgetOrphans: true, ForgetMissing: true, OlderThan: ever})
			if err != nil || len(report.Differences) > 0 || len(report.Errors) != 1 || !strings.Contains(report.Errors[0], "80-159 of tiered-0 are not checked") {
				w.t.Errorf("%v: got %+v, %v; want only the error that its offsets are not checked", failure, report, err)
			}
			if got := w.objects(); got != objects {
				w.t.Errorf("%v: got %d objects, want all %d", failure, got, objects)
			}
		})
	}
}

func TestAnIndexObjectThatNothingRefersToIsDeleted(t *testing.T) {
	upgradedWithHistory(t, func(w *world) {
		stray := w.secondIndex().Object
		stray.ID = uuid.Random()
		if err := w.s.store.Manager().PutIndex(w.t.Context(), &stray, []byte("late")); err != nil {
			w.t.Fatal(err)
		}
		w.expectCheck(tieringclient.CheckOptions{OlderThan: ever}, "map[orphan:1], 0 repaired")
		w.expectCheck(repairAll, "map[orphan:1], 1 repaired")
		w.expectCheck(repairAll, wholeHistory)
	})
}
