package remoteindex

import (
	"context"
	"maps"
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka/remotelog"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/tiering/internal/lru"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/remotestate"
)

const (
	// overheadBytes is what a cached object takes beside its bytes.
	overheadBytes = 1024
	// retryAfter keeps consumers that retry at once from causing requests.
	retryAfter = 500 * time.Millisecond
	// failureTTL is how long a failure is remembered after it last happened.
	failureTTL = 10 * time.Minute
)

// Cache keeps the index objects that were used last. Callers that want the same one share a request. It is safe for concurrent use.
type Cache struct {
	store    objectstore.IndexStore
	maxBytes int64

	mu      sync.Mutex
	objects lru.Map[uuid.UUID, remotelog.Rows]
	// loading has a channel for each request in flight, which is closed at its end.
	loading  map[uuid.UUID]chan struct{}
	failures map[uuid.UUID]*failure
}

type failure struct {
	err error
	at  time.Time
}

// NewCache creates an empty cache.
func NewCache(store objectstore.IndexStore, maxBytes int64) *Cache {
	return &Cache{
		store: store, maxBytes: maxBytes,
		loading: map[uuid.UUID]chan struct{}{}, failures: map[uuid.UUID]*failure{},
	}
}

// Loader returns a loader that goes through the cache.
func (c *Cache) Loader(ctx context.Context) remotestate.Loader {
	return func(o *remotelog.IndexObject) (remotelog.Rows, error) { return c.load(ctx, o) }
}

// Cached returns an object only if that takes no request.
func (c *Cache) Cached(id uuid.UUID) (remotelog.Rows, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.objects.Get(id)
}

// load returns an object from the cache or the store. If another caller is fetching it, load waits for that request and takes its result.
func (c *Cache) load(ctx context.Context, o *remotelog.IndexObject) (remotelog.Rows, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.loading[o.ID] != nil && ctx.Err() == nil {
		done := c.loading[o.ID]
		c.mu.Unlock()
		select {
		case <-done:
		case <-ctx.Done():
		}
		c.mu.Lock()
	}
	if rows, ok := c.objects.Get(o.ID); ok {
		return rows, nil
	}
	if err := ctx.Err(); err != nil {
		return remotelog.Rows{}, err
	}
	if f := c.failures[o.ID]; f != nil && time.Since(f.at) < retryAfter {
		return remotelog.Rows{}, f.err
	}

	done := make(chan struct{})
	c.loading[o.ID] = done
	c.mu.Unlock()
	rows, err := c.store.FetchIndex(ctx, o)
	c.mu.Lock()
	delete(c.loading, o.ID)
	close(done)
	if err == nil {
		c.add(o, rows)
	} else if ctx.Err() == nil { // Otherwise the next caller makes a request of its own.
		c.noteFailure(o.ID, err)
	}
	return rows, err
}

func (c *Cache) add(o *remotelog.IndexObject, rows remotelog.Rows) {
	delete(c.failures, o.ID)
	c.objects.Put(o.ID, rows, int64(o.SizeBytes)+overheadBytes)
	for c.objects.Size() > c.maxBytes {
		c.objects.Remove(c.objects.Oldest())
	}
}

func (c *Cache) noteFailure(id uuid.UUID, err error) {
	maps.DeleteFunc(c.failures, func(_ uuid.UUID, f *failure) bool { return time.Since(f.at) >= failureTTL })
	if c.failures[id] == nil {
		c.failures[id] = &failure{}
	}
	c.failures[id].err = err
	c.failures[id].at = time.Now()
}

// Forget drops an object that nobody reads any more.
func (c *Cache) Forget(id uuid.UUID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.failures, id)
	c.objects.Remove(id)
}

// Failure returns why an object could not be loaded recently, or nil. An outage of the store says nothing about the object.
func (c *Cache) Failure(id uuid.UUID) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.failures[id]; f != nil && time.Since(f.at) < failureTTL && !objectstore.MayRetry(f.err) {
		return f.err
	}
	return nil
}

// NeedsRebuild reports whether an object was found to be lost.
func (c *Cache) NeedsRebuild(id uuid.UUID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.failures[id]
	return f != nil && IsLost(f.err)
}
