package segmentstore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

func TestOnlyPointsOutlastThrottling(t *testing.T) {
	t.Run("SlowDown", func(t *testing.T) { outlast(t, objectstore.ErrThrottled, nil) })
	t.Run("a bare 503", func(t *testing.T) { outlast(t, objectstore.ErrTransient, blob.ErrUnavailable) })
}

func outlast(t *testing.T, kind, cause error) {
	for use, wantStored := range map[objectstore.Use]bool{objectstore.ForPoints: true, objectstore.ForClaims: false, objectstore.ForRelay: false} {
		synctest.Test(t, func(t *testing.T) {
			store := newFakeStore()
			began := time.Now()
			store.before = func(_ context.Context, op string, _ int) error {
				if time.Since(began) < 15*time.Second {
					return refused(kind, op, cause)
				}
				return nil
			}
			err := storetest.Manager(t, store).Objects(use).Put(t.Context(), "k", []byte("x"))
			if (err == nil) != wantStored || (store.count("put") == 1) != (use == objectstore.ForRelay) {
				t.Errorf("%s: got %v after %d attempts, want stored: %t, and a single attempt only by the relay", use, err, store.count("put"), wantStored)
			}
		})
	}
}

func TestALockedObjectTakesOnlyItsOwnBytesAgain(t *testing.T) {
	bucket := &storetest.Bucket{Locked: true}
	bucket.Set("k", "same")
	for data, want := range map[string]error{"same": nil, "sam": objectstore.ErrRejected, "else": objectstore.ErrRejected} {
		if err := storetest.Objects(t, bucket).Put(t.Context(), "k", []byte(data)); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", data, err, want)
		}
	}
}

func TestATruncatedAnswerIsNoShortObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newFakeStore()
		store.objects["k"] = fakeObject{data: []byte("whole")}
		store.body = func(body io.ReadCloser) io.ReadCloser {
			store.body = nil
			return io.NopCloser(io.LimitReader(body, 2))
		}
		if got, err := storetest.Objects(t, store).Get(t.Context(), "k", 1, 100); string(got) != "hole" {
			t.Errorf("got %q and %v, want the rest of the object", got, err)
		}
	})
}

func TestListingsTakeAnyPrefixAndHaveNoFolders(t *testing.T) {
	bucket := new(storetest.Bucket)
	for _, key := range []string{"a/", "a/b/", "a/b_$folder$", "a/b/1", "a/c"} {
		bucket.Set(key, "")
	}
	var got []blob.Info
	err := storetest.Objects(t, bucket).List(t.Context(), "a/b", func(page []blob.Info) error {
		got = append(got, page...)
		return nil
	})
	if err != nil || len(got) != 1 || got[0].Key != "a/b/1" {
		t.Errorf("got %v and %v, want only a/b/1", got, err)
	}
}

func TestVersionsAreDeletedInBatches(t *testing.T) {
	for _, mayList := range []bool{true, false} {
		var requests atomic.Int64
		bucket := &storetest.Bucket{Versioned: true, Deny: func(op, _ string) bool {
			requests.Add(1)
			return op == "list_versions" && !mayList
		}}
		bucket.Set("packs/10.kept", "")
		var keys []string
		for i := range 300 {
			keys = append(keys, fmt.Sprint("packs/", i))
			bucket.Set(keys[i], "first")
			bucket.Set(keys[i], "second")
		}
		errs := storetest.Objects(t, bucket).Erase(t.Context(), keys)
		if left := bucket.Holding(""); errs != nil || !slices.Equal(left, []string{"packs/10.kept"}) {
			t.Errorf("with the right to list: %t: got %v, and %q is left; want only the other object", mayList, errs, left)
		}
		if mayList && requests.Load() != 4 {
			t.Errorf("got %d requests, want a HEAD, a listing, the deletion, and the listing that checks it", requests.Load())
		}
	}
}

func TestOnlyAcceptedUploadsCountAsTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newFakeStore()
		store.before = func(_ context.Context, op string, attempt int) error {
			if attempt <= 2 {
				return refused(objectstore.ErrTransient, op, syscall.ECONNREFUSED)
			}
			return nil
		}
		m := storetest.Manager(t, store)
		err := m.Objects(objectstore.ForPoints).Put(t.Context(), "k", []byte("12345"))
		if got, want := m.Traffic(), (objectstore.Traffic{UploadBytes: 5, Requests: 3, Failures: 2}); err != nil || got != want {
			t.Errorf("got %+v and %v, want %+v", got, err, want)
		}
	})
}
