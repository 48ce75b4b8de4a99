package remoteindex

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// slowStore takes a second for each object.
type slowStore struct {
	objectstore.IndexStore
	gets atomic.Int64
	err  error
}

func (s *slowStore) FetchIndex(ctx context.Context, _ *remotelog.IndexObject) (remotelog.Rows, error) {
	s.gets.Add(1)
	select {
	case <-time.After(time.Second):
		return remotelog.Rows{}, s.err
	case <-ctx.Done():
		return remotelog.Rows{}, ctx.Err()
	}
}

func object(id byte) *remotelog.IndexObject {
	return &remotelog.IndexObject{ID: uuid.UUID{id}, SizeBytes: 1000}
}

func TestTheCacheKeepsWhatWasUsedLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 2 * (1000 + overheadBytes)
		store := &slowStore{}
		cache := NewCache(store, size)
		for _, id := range []byte{1, 2, 1, 3, 1, 3} {
			cache.Loader(t.Context())(object(id))
		}
		if _, kept := cache.Cached(object(2).ID); kept || store.gets.Load() != 3 || cache.objects.Size() != size {
			t.Errorf("got %d requests and %d bytes, want 3 and %d, without the second object", store.gets.Load(), cache.objects.Size(), size)
		}
	})
}

func TestReadersShareARequestButNotItsCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &slowStore{}
		cache := NewCache(store, 1<<20)
		errs := make(chan error)
		ctx, cancel := context.WithCancel(t.Context())
		go cache.Loader(ctx)(object(1))
		synctest.Wait()
		for range 5 {
			go func() {
				_, err := cache.Loader(t.Context())(object(1))
				errs <- err
			}()
		}
		synctest.Wait()
		cancel()
		for range 5 {
			if err := <-errs; err != nil || store.gets.Load() != 2 {
				t.Errorf("got %v after %d requests, want no error after 2", err, store.gets.Load())
			}
		}
	})
}

func TestOnlyALossAsksForARebuild(t *testing.T) {
	for _, failure := range []error{objectstore.ErrNotFound, objectstore.ErrCorrupt, objectstore.ErrArchived, objectstore.ErrTransient} {
		synctest.Test(t, func(t *testing.T) {
			store := &slowStore{err: failure}
			cache := NewCache(store, 1<<20)
			id := object(1).ID
			load := cache.Loader(t.Context())
			load(object(1))
			if _, err := load(object(1)); !errors.Is(err, failure) || store.gets.Load() != 1 {
				t.Errorf("a retry at once: got %v after %d requests, want %v after 1", err, store.gets.Load(), failure)
			}
			if cache.NeedsRebuild(id) != IsLost(failure) || (cache.Failure(id) == nil) != errors.Is(failure, objectstore.ErrTransient) {
				t.Errorf("%v: got a rebuild: %t, and the failure %v", failure, cache.NeedsRebuild(id), cache.Failure(id))
			}
			store.err = nil
			time.Sleep(retryAfter)
			if _, err := load(object(1)); err != nil || cache.Failure(id) != nil || cache.NeedsRebuild(id) {
				t.Errorf("after %v has passed: got %v", failure, err)
			}
		})
	}
}
