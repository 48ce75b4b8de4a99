package relay

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

// versionedBucket keeps what is deleted without a version.
type versionedBucket struct {
	*world
	versions map[string]bool
	refusal  error
}

func (b *versionedBucket) Head(ctx context.Context, key string) (blob.Info, error) {
	_, err := b.request(ctx, "head", 40*time.Millisecond, nil)
	b.locked(func() {
		if _, exists := b.objects[key]; !exists {
			err = objectstore.ErrNotFound
		}
	})
	return blob.Info{VersionID: "v"}, err
}

func (b *versionedBucket) DeleteOne(ctx context.Context, key, version string) error {
	if _, err := b.request(ctx, "delete", 40*time.Millisecond, nil); err != nil || b.refusal != nil {
		return errors.Join(err, b.refusal)
	}
	b.locked(func() {
		delete(b.objects, key)
		if version == "v" {
			delete(b.versions, key)
		}
	})
	return nil
}

func (b *versionedBucket) List(context.Context, string, string) (page blob.Page, _ error) {
	for _, key := range b.keys() {
		page.Objects = append(page.Objects, blob.Info{Key: key})
	}
	return page, nil
}

func TestAVersionedBucketKeepsNothingInSilence(t *testing.T) {
	const objects = 1000
	for refusal, wantKept := range map[error]int{nil: 0, objectstore.ErrCredentials: objects} {
		synctest.Test(t, func(t *testing.T) {
			b := &versionedBucket{&world{t: t, objects: map[string][]byte{}, requests: map[string]int{}}, map[string]bool{}, refusal}
			for i := range objects {
				key := fmt.Sprintf("%s19990101T0000/00-1-%016x", prefix, i)
				b.objects[key] = nil
				b.versions[key] = true
			}
			r := New(Config{Prefix: prefix, Linger: linger, Timeout: timeout, Retention: func() time.Duration { return retention }}, b.deps(b))
			defer r.Close()
			time.Sleep(100 * time.Second) // The first sweep begins within 90 s.
			synctest.Wait()
			if state := r.State(); len(b.keys()) > 0 || len(b.versions) != wantKept || (state.KeptVersions != "") != (wantKept > 0) {
				t.Errorf("with the refusal %v: got %d objects, %d versions and %+v; want none, %d, and a report only if any are kept",
					refusal, len(b.keys()), len(b.versions), state, wantKept)
			}
		})
	}
}

// pickyStore takes objects only with a checksum, or only without.
type pickyStore struct {
	*world
	needsChecksum bool
	refused       int
}

func (s *pickyStore) Put(_ context.Context, o blob.PutObject) error {
	if (o.Checksums != blob.NoChecksums) != s.needsChecksum {
		s.refused++
		return blob.ErrUnsupported
	}
	return nil
}

func TestObjectsHaveAChecksumUnlessTheStoreRefusesIt(t *testing.T) {
	for needsChecksum, wantRefused := range map[bool]int{true: 0, false: 1} {
		s := &pickyStore{needsChecksum: needsChecksum}
		r := &Relay{deps: Deps{Store: storetest.Manager(t, s).Objects(objectstore.ForRelay)}}
		for range 3 {
			if err := r.put(t.Context(), storage.RelayObject{}, []byte("x")); err != nil {
				t.Errorf("a store that needs a checksum: %t: %v", needsChecksum, err)
			}
		}
		if s.refused != wantRefused {
			t.Errorf("a store that needs a checksum: %t: got %d refusals, want %d", needsChecksum, s.refused, wantRefused)
		}
	}
}
