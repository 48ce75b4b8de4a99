package points

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

// strictStore fails its test if an object is overwritten, or a listed prefix is no folder.
type strictStore struct {
	blob.Store
	t testing.TB
	// dir, if set, takes the objects' bytes in place of the memory.
	dir string
	// refuses decides whether a request to "put" or "delete" fails. For "confirm", a put fails after it has stored the object.
	refuses func(op string) bool

	mu sync.Mutex
	// sizes also has synthetic packs, which have no bytes.
	sizes    map[string]int64
	data     map[string][]byte
	putBytes int64
	uploads  int
}

var errRefused = &objectstore.Error{Kind: objectstore.ErrRejected, Err: errors.New("the test refuses it")}

func newStrictBucket(t testing.TB) (Bucket, *strictStore) {
	s := &strictStore{t: t, refuses: func(string) bool { return false }, sizes: map[string]int64{}, data: map[string][]byte{}}
	return Bucket{Store: storetest.Objects(t, s), ClusterID: "cluster"}, s
}

func (s *strictStore) file(key string) string { return filepath.Join(s.dir, filepath.Base(key)) }

func (s *strictStore) Put(_ context.Context, o blob.PutObject) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refuses("put") {
		return errRefused
	}
	if _, exists := s.sizes[o.Key]; exists {
		s.t.Errorf("%s is overwritten", o.Key)
	}
	data := make([]byte, o.Bytes)
	o.Body.ReadAt(data, 0)
	s.sizes[o.Key] = o.Bytes
	s.putBytes += o.Bytes
	s.uploads++
	if s.dir != "" {
		return os.WriteFile(s.file(o.Key), data, 0o600)
	}
	s.data[o.Key] = data
	if s.refuses("confirm") {
		return errRefused
	}
	return nil
}

func (s *strictStore) Head(context.Context, string) (blob.Info, error) {
	return blob.Info{}, errRefused
}

func (s *strictStore) Get(_ context.Context, key string, start, end int64) (io.ReadCloser, int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	size, exists := s.sizes[key]
	if !exists {
		return nil, 0, &objectstore.Error{Kind: objectstore.ErrNotFound, Op: "get", Key: key}
	}
	data := s.data[key]
	if s.dir != "" {
		data, _ = os.ReadFile(s.file(key))
	}
	return io.NopCloser(bytes.NewReader(data[start:min(end, size)])), size, nil
}

func (s *strictStore) Delete(_ context.Context, keys []string) []error {
	s.mu.Lock()
	defer s.mu.Unlock()
	errs := make([]error, len(keys))
	for i, key := range keys {
		if s.refuses("delete") {
			errs[i] = errRefused
			continue
		}
		delete(s.sizes, key)
		delete(s.data, key)
	}
	return errs
}

func (s *strictStore) List(_ context.Context, prefix, _ string) (page blob.Page, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !strings.HasSuffix(prefix, "/") {
		s.t.Errorf("%s is listed, which is no folder", prefix)
	}
	for key, size := range s.sizes {
		if strings.HasPrefix(key, prefix) {
			page.Objects = append(page.Objects, blob.Info{Key: key, Bytes: size})
		}
	}
	return page, nil
}

func (s *strictStore) Close() error { return nil }

func succeed(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const minute ID = 60_000

// site is a writer's core with a store and a clock, but without a cluster.
type site struct {
	t      testing.TB
	bucket Bucket
	store  *strictStore
	chain  *chain

	now, retention ID
	maxPieces      int
	inspection     inspection
	restoreEpoch   int32
	restore        recovery.Cluster
}

func newSite(t testing.TB, retention ID) *site {
	s := &site{t: t, now: 1_800_000_000_000, retention: retention, maxPieces: maxSharedPieces}
	s.bucket, s.store = newStrictBucket(t)
	s.restart()
	return s
}

// restart forgets all that is not in the store.
func (s *site) restart() {
	newest, _, err := s.bucket.newest(s.t.Context(), ID(0).Time())
	succeed(s.t, err)
	if newest == nil {
		newest = new(Point)
	}
	s.inspection = inspection{}
	s.chain, err = openChain(s.t.Context(), s.bucket, newest, s.restoreEpoch, s.restore)
	succeed(s.t, err)
}

func (s *site) upkeep() upkeep {
	return upkeep{oldBefore: s.now - s.retention, pointsKept: int64(s.retention / minute), maxPieces: s.maxPieces, inspection: s.inspection}
}

// draft begins the next minute's point.
func (s *site) draft(topics []cutTopic) *draft {
	s.now += minute
	return newDraft(&cut{id: s.chain.nextID(s.now), topics: topics}, s.chain.last, s.chain.copied, s.upkeep())
}

// grow adds bytes to a synthetic pack, and returns their position.
func (s *site) grow(key string, size int64) int64 {
	key = s.bucket.root() + key
	if s.store.sizes[key] == 0 {
		s.store.uploads++
	}
	s.store.sizes[key] += size
	return s.store.sizes[key] - size
}

func (s *site) finish(d *draft) *Point {
	p := d.finish(s.now.Time(), func(uuid.UUID) bool { return true }, (s.now - s.retention).Time())
	p.IntervalMs = int64(minute)
	p.Metadata = Piece{Key: packKey(metadataFolder, p.ID, uuid.Zero), Bytes: 1}
	s.grow(p.Metadata.Key, 1)
	return p
}

func (s *site) commit(p *Point) error {
	if err := s.chain.putIndex(s.t.Context(), p, s.upkeep()); err != nil {
		return err
	}
	return s.chain.commit(s.t.Context(), p)
}

// beginSweep returns a sweep that may run at any later time.
func (s *site) beginSweep() func() error {
	sweep := newSweep(s.bucket, s.chain.last, s.now-s.retention)
	return func() error {
		_, err := sweep.run(s.t.Context(), func(f inspection) { s.inspection = f })
		return err
	}
}
