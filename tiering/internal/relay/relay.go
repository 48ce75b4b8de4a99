// Package relay carries record batches between zones through the object store.
//
// It collects the bytes that the gateways of its zone hand over, stores them as one object, has the other zones load that, and
// serves storage nodes from the objects that it has in memory. It must never know what the bytes mean, nor be needed for them:
// whoever calls it still has them, and sends them directly after any failure. So nothing here is retried.
package relay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/mem"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/storagerpc"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// Config configures a Relay.
type Config struct {
	ID   int32
	Zone string
	// Prefix is the beginning of the keys; see Prefix.
	Prefix string
	// Linger is how long an object is collected, and Timeout how long it may take from its first byte until all zones have it.
	Linger, Timeout time.Duration
	// MinObjectBytes is the least that is worth an object.
	MinObjectBytes int
	MemoryBytes    int64
	// Retention returns how long objects stay in the store.
	Retention func() time.Duration
}

// Deps are the dependencies of a Relay.
type Deps struct {
	// Store carries the objects, and Sweeps lists and deletes them.
	Store, Sweeps objectstore.Objects
	// MayDelete fails unless this cluster owns the store. The owner's relay.retention.ms may be longer.
	MayDelete func() error
	// LoadIn makes another zone load an object.
	LoadIn func(ctx context.Context, zone string, object storage.RelayObject) error
	Logger *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

// Relay is the relay of one tiering instance. It is safe for concurrent use.
type Relay struct {
	config Config
	deps   Deps
	// ctx ends with Close; running counts the work that depends on it.
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	metrics metrics
	// usedAt is when an object was last stored or loaded.
	usedAt atomic.Pointer[time.Time]
	// stuck counts the requests that have outlived their context.
	stuck atomic.Int32
	// hasListedObjects is set once a listing has shown an object of the relay.
	hasListedObjects atomic.Bool

	mu        sync.Mutex
	admission admission
	cache     cache
	// open is the object that is being collected, if there is one.
	open *collection
	// The last errors of sending an object, of a sweep, and of deleting a version. A success clears each.
	sendErr, sweepErr, versionErr error
}

var _ storagerpc.Relay = (*Relay)(nil)

// collection is an object before its outcome is known.
type collection struct {
	began   time.Time
	payload storage.Buffers
	bytes   int
	zones   []string
	// trial means that it only tests the store: its callers have been told to send their bytes.
	trial bool
	timer *time.Timer
	// done is closed once outcome and object are set.
	done    chan struct{}
	outcome tieringv1.RelayOutcome
	object  storage.RelayObject
}

// New creates a relay, which deletes old objects until it is closed.
func New(config Config, deps Deps) *Relay {
	r := &Relay{
		config: config, deps: deps, cache: newCache(config.MemoryBytes),
		admission: admission{linger: config.Linger, minBytes: config.MinObjectBytes},
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.running.Go(r.sweep)
	r.running.Go(r.expire)
	return r
}

// Close fails what is in progress, and waits for it.
func (r *Relay) Close() {
	r.mu.Lock()
	r.cancel()
	if c := r.open; c != nil {
		r.abandon(c, tieringv1.RelayOutcome_RELAY_OUTCOME_STORE_FAILED)
	}
	r.mu.Unlock()
	r.running.Wait()
}

// Upload implements storagerpc.Relay.
func (r *Relay) Upload(ctx context.Context, req *storagerpc.RelayBytes) (*tieringv1.RelayUploadResponse, error) {
	defer func() { req.Payload.Free() }()
	if n := req.Payload.Len(); n == 0 || n > storage.MaxRelayedBytes {
		return nil, errcode.InvalidRequest.Errorf("an upload of %d bytes, expected 1 to %d", n, storage.MaxRelayedBytes)
	}
	c, position, refusal := r.collect(req)
	if c == nil {
		return &tieringv1.RelayUploadResponse{Outcome: refusal}, nil
	}
	select {
	case <-c.done:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if c.outcome != tieringv1.RelayOutcome_RELAY_OUTCOME_STORED {
		return &tieringv1.RelayUploadResponse{Outcome: c.outcome}, nil
	}
	return &tieringv1.RelayUploadResponse{Outcome: c.outcome, Object: c.object.Append(nil), Position: int32(position)}, nil
}

// collect moves a payload into the open object. It returns the object if the caller should wait for it, and otherwise why not.
func (r *Relay) collect(req *storagerpc.RelayBytes) (c *collection, position int, refusal tieringv1.RelayOutcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.deps.Clock.Now()
	n := req.Payload.Len()
	if r.ctx.Err() != nil {
		return nil, 0, tieringv1.RelayOutcome_RELAY_OUTCOME_STORE_FAILED
	}
	if r.open == nil {
		decision := r.admission.offer(now, n)
		switch {
		case decision == tooLittle:
			return nil, 0, tieringv1.RelayOutcome_RELAY_OUTCOME_LOW_TRAFFIC
		case decision == broken:
			return nil, 0, tieringv1.RelayOutcome_RELAY_OUTCOME_STORE_FAILED
		case !r.cache.reserve(now, n):
			return nil, 0, tieringv1.RelayOutcome_RELAY_OUTCOME_NO_MEMORY
		}
		r.begin(now, decision == trial)
	} else if !r.cache.reserve(now, n) {
		return nil, 0, tieringv1.RelayOutcome_RELAY_OUTCOME_NO_MEMORY
	}
	c = r.open
	position = r.open.bytes
	c.payload = append(c.payload, req.Payload...)
	c.bytes += n
	req.Payload = nil
	for _, zone := range req.Zones {
		if zone != r.config.Zone && !slices.Contains(c.zones, zone) {
			c.zones = append(c.zones, zone)
		}
	}
	if c.bytes >= storage.MaxRelayedBytes {
		r.finish(c)
	}
	if c.trial {
		return nil, 0, tieringv1.RelayOutcome_RELAY_OUTCOME_STORE_FAILED
	}
	return c, position, 0
}

// begin opens an object. The mutex is held.
func (r *Relay) begin(now time.Time, trial bool) {
	c := &collection{began: now, trial: trial, done: make(chan struct{})}
	c.timer = time.AfterFunc(r.config.Linger, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.open == c {
			r.finish(c)
		}
	})
	r.open = c
}

// finish ends the collecting. The mutex is held.
func (r *Relay) finish(c *collection) {
	if !r.admission.collected(time.Now(), c.bytes) {
		r.abandon(c, tieringv1.RelayOutcome_RELAY_OUTCOME_LOW_TRAFFIC)
		return
	}
	c.timer.Stop()
	r.open = nil
	r.running.Go(func() { r.send(c) })
}

// abandon drops the open object. The mutex is held.
func (r *Relay) abandon(c *collection, outcome tieringv1.RelayOutcome) {
	c.timer.Stop()
	r.open = nil
	r.cache.release(c.bytes)
	c.payload.Free()
	c.outcome = outcome
	close(c.done)
}

// send stores an object, has it loaded, and answers those who wait for it.
func (r *Relay) send(c *collection) {
	data := c.payload.Materialize()
	c.payload.Free()
	c.payload = nil
	c.object = storage.RelayObject{
		UnixSeconds: uint32(c.began.Unix()), Origin: r.config.ID, Random: rand.Uint64(), Bytes: int32(len(data)), CRC32C: checksum(data),
	}
	ctx, cancel := context.WithDeadline(r.ctx, c.began.Add(r.config.Timeout))
	defer cancel()
	err := r.within(ctx, func() error { return r.put(ctx, c.object, data) })
	if err == nil {
		err = r.spread(ctx, c)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	c.outcome = tieringv1.RelayOutcome_RELAY_OUTCOME_STORE_FAILED
	if err == nil {
		c.outcome = tieringv1.RelayOutcome_RELAY_OUTCOME_STORED
		r.cache.settle(now, r.cache.add(now, c.object), data, nil)
	} else {
		r.cache.release(c.bytes)
		r.metrics.failedObjects.Add(1)
	}
	close(c.done)
	r.sendErr = err
	switch changed := r.admission.sent(now, err == nil); {
	case r.ctx.Err() != nil:
	case changed && err == nil:
		r.deps.Logger.Info("the relay works again")
	case changed:
		r.deps.Logger.Warn("the relay is suspended, and records cross zones directly until the object store works again", "error", err)
	}
}

// maxStuck bounds the requests that have outlived their context, since they still hold memory.
const maxStuck = 8

// within runs a request to the store, and returns when the context ends even if the request ignores that, as one to a hanging file system
// does. Such a request goes on in the background, and counts towards maxStuck.
func (r *Relay) within(ctx context.Context, request func() error) error {
	if r.stuck.Load() >= maxStuck {
		return errors.New("earlier requests to the object store still hang")
	}
	done := make(chan error, 1)
	go func() { done <- request() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		r.stuck.Add(1)
		go func() {
			<-done // The caller has already got the timeout.
			r.stuck.Add(-1)
		}()
		return fmt.Errorf("the object store has not answered within relay.timeout.ms: %w", ctx.Err())
	}
}

func checksum(data []byte) uint32 { return storage.Checksum(storage.Buffers{mem.SliceBuffer(data)}) }

func (r *Relay) put(ctx context.Context, object storage.RelayObject, data []byte) error {
	r.usedAt.Store(new(time.Now()))
	r.metrics.puts.Add(1)
	err := r.deps.Store.Put(ctx, key(r.config.Prefix, object), data)
	if err == nil {
		r.metrics.putBytes.Add(int64(len(data)))
	}
	return err
}

// spread has the object loaded in its zones.
func (r *Relay) spread(ctx context.Context, c *collection) error {
	errs := make([]error, len(c.zones))
	var loads sync.WaitGroup
	for i, zone := range c.zones {
		loads.Go(func() {
			if err := r.deps.LoadIn(ctx, zone, c.object); err != nil {
				errs[i] = fmt.Errorf("load in zone %s: %w", zone, err)
			}
		})
	}
	loads.Wait()
	return errors.Join(errs...)
}

// Load implements storagerpc.Relay.
func (r *Relay) Load(ctx context.Context, req *tieringv1.RelayLoadRequest) (*tieringv1.RelayLoadResponse, error) {
	object, err := storage.ParseRelayObject(req.GetObject())
	if err != nil {
		return nil, errcode.InvalidRequest.Wrap(err)
	}
	if _, err := r.obtain(ctx, object); err != nil {
		return nil, err
	}
	return &tieringv1.RelayLoadResponse{}, nil
}

// Resolve implements storagerpc.Relay.
func (r *Relay) Resolve(ctx context.Context, req *tieringv1.RelayResolveRequest) (*storagerpc.RelayBytes, error) {
	object, err := storage.ParseRelayObject(req.GetObject())
	if err != nil {
		return nil, errcode.InvalidRequest.Wrap(err)
	}
	total := int64(0)
	for _, part := range req.GetRanges() {
		total += int64(part.GetLength())
		if !object.Contains(part.GetPosition(), part.GetLength()) || total > int64(object.Bytes) {
			return nil, errcode.InvalidRequest.Errorf("the ranges exceed the relay object's %d bytes", object.Bytes)
		}
	}
	data, err := r.obtain(ctx, object)
	if err != nil {
		return nil, err
	}
	resp := &storagerpc.RelayBytes{Payload: make(storage.Buffers, len(req.GetRanges()))}
	for i, part := range req.GetRanges() {
		resp.Payload[i] = mem.SliceBuffer(data[part.GetPosition():][:part.GetLength()])
	}
	return resp, nil
}

// obtain returns an object's bytes. Only the first call for an object reads the store.
func (r *Relay) obtain(ctx context.Context, object storage.RelayObject) ([]byte, error) {
	r.mu.Lock()
	now := time.Now()
	e := r.cache.entries[object]
	if e == nil && r.ctx.Err() == nil && r.cache.reserve(now, int(object.Bytes)) {
		e = r.cache.add(now, object)
		r.running.Go(func() { r.load(e) })
	}
	r.mu.Unlock()
	if e == nil {
		return nil, errcode.KafkaStorageError.Errorf("the relay has no room for another object; raise relay.memory.bytes or add tiering instances")
	}
	select {
	case <-e.settled:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.err != nil {
		return nil, errcode.KafkaStorageError.Wrap(e.err)
	}
	return e.data, nil
}

func (r *Relay) load(e *entry) {
	ctx, cancel := context.WithTimeout(r.ctx, r.config.Timeout)
	defer cancel()
	var loaded, data []byte
	err := r.within(ctx, func() (err error) {
		loaded, err = r.get(ctx, e.object)
		return err
	})
	if err == nil { // Otherwise the request may still be running.
		data = loaded
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cache.settle(time.Now(), e, data, err)
}

func (r *Relay) get(ctx context.Context, object storage.RelayObject) ([]byte, error) {
	r.usedAt.Store(new(time.Now()))
	r.metrics.gets.Add(1)
	name := key(r.config.Prefix, object)
	data, err := r.deps.Store.Get(ctx, name, 0, int64(object.Bytes))
	if err != nil {
		return nil, err
	}
	r.metrics.gotBytes.Add(int64(len(data)))
	if sum := checksum(data); sum != object.CRC32C || len(data) != int(object.Bytes) {
		return nil, fmt.Errorf("%s is damaged: it has %d bytes with the checksum %08x, expected %d with %08x", name, len(data), sum, object.Bytes, object.CRC32C)
	}
	return data, nil
}

// expire frees the memory of old objects when no new ones push them out.
func (r *Relay) expire() {
	for lifecycle.Sleep(r.ctx, keepTime/2) == nil {
		r.mu.Lock()
		r.cache.expire(time.Now())
		r.mu.Unlock()
	}
}
