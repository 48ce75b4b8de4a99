// Package segmentstore builds a RemoteStorageManager on any blob.Store.
//
// It owns what all stores share: single and multipart uploads, fallbacks for missing features, retries, timeouts, the concurrency
// limit, the circuit breaker, the health check and the metrics. It must never know which store is used, nor keep a segment's
// state between calls.
package segmentstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/lib/backoff"
	"chancery.example/chancery.git/services/lib/lifecycle"
	"chancery.example/chancery.git/services/lib/telemetry"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// Config controls how a store is used. DefaultConfig suits S3.
type Config struct {
	// ClusterID and Prefix begin all keys, and Layout determines the rest.
	ClusterID string
	Prefix    string
	Layout    segmentobject.Layout
	// PutMaxBytes is the largest segment that is put in one request; larger ones go in parts.
	PutMaxBytes int64
	// PartBytes is the size of parts, PartConcurrency how many of one object are in flight.
	PartBytes       int64
	PartConcurrency int
	// RequestConcurrency is how many requests of all kinds are in flight at most.
	RequestConcurrency int
	// IfAbsent asks the store to refuse to replace an object.
	IfAbsent bool
	// Checksums are those sent with uploads, if the store takes them.
	Checksums blob.Checksums
	// DeleteVersions deletes objects by version id, so that a versioned bucket keeps nothing of them.
	DeleteVersions bool
	// Attempts is the maximum number of attempts per request.
	Attempts int
	// RequestTimeout is a request's base timeout; each MinBytesPerSecond of body adds a second.
	RequestTimeout    time.Duration
	MinBytesPerSecond int64
	// StallTimeout aborts a read that receives no data for this long.
	StallTimeout time.Duration
	// PutDollars and GetDollars are the prices of a request.
	PutDollars, GetDollars float64
}

// DefaultConfig returns the default settings.
func DefaultConfig() Config {
	return Config{
		PutMaxBytes: 64 << 20, PartBytes: 16 << 20, PartConcurrency: 4, RequestConcurrency: 64, IfAbsent: true,
		Attempts: 4, RequestTimeout: 10 * time.Second, MinBytesPerSecond: 1 << 20, StallTimeout: 5 * time.Second,
	}
}

// maxParts is how many parts S3 lets an object have.
const maxParts = 10000

// Check validates a configuration.
func (c *Config) Check() error {
	switch {
	case c.ClusterID == "" || c.ClusterID == "." || c.ClusterID == ".." || segmentobject.CheckPrefix(c.ClusterID) != nil:
		return fmt.Errorf("cluster id %q cannot be part of a key", c.ClusterID)
	case c.PutMaxBytes <= 0, c.PartConcurrency <= 0, c.RequestConcurrency <= 0, c.Attempts <= 0, c.MinBytesPerSecond <= 0:
		return errors.New("sizes, numbers and rates must be above 0")
	case c.RequestTimeout <= 0, c.StallTimeout <= 0:
		return errors.New("time-outs must be above 0")
	case c.PartBytes < 5<<20 || c.PartBytes%objectstore.BlockBytes != 0:
		return fmt.Errorf("parts of %d bytes: want at least 5 MiB, in whole MiB", c.PartBytes)
	}
	if err := segmentobject.CheckPrefix(c.Prefix); err != nil {
		return fmt.Errorf("prefix: %w", err)
	}
	return nil
}

// Deps are the dependencies of a manager.
type Deps struct {
	Metrics *telemetry.Metrics
	Logger  *slog.Logger
	// HasSegments reports whether the metadata lists segments in the store. A directory needs it to tell a new store from a missing
	// mount. It may be nil.
	HasSegments func(context.Context) (bool, error)
	// Step is called at each named step of a copy or a deletion, for tests that stop there: an error ends the operation
	// at once, and leaves everything as a crash would. Nil outside tests.
	Step func(name string) error
}

// Manager is a RemoteStorageManager with an Inventory.
type Manager struct {
	store             blob.Store
	config            Config
	deps              Deps
	gate              *gate
	breaker           breaker
	races             raceBudget
	metrics           *metrics
	unregisterMetrics func()

	// requestFailed wakes Watch; unavailable is its verdict.
	requestFailed chan struct{}
	unavailable   atomic.Pointer[error]

	// What was learned about the store: how it takes segments up to and above PutMaxBytes, how slow it is, and what it lacks.
	smallUploads, largeUploads atomic.Pointer[fallback]
	slowness                   atomic.Int32
	noBatchDelete              atomic.Bool
}

var _ objectstore.Manager = (*Manager)(nil)

// New creates a manager. It closes the store when it is closed.
func New(store blob.Store, config Config, deps Deps) (*Manager, error) {
	if err := config.Check(); err != nil {
		return nil, err
	}
	m := &Manager{store: store, config: config, deps: deps, gate: newGate(config.RequestConcurrency), requestFailed: make(chan struct{}, 1)}
	m.metrics = newMetrics()
	m.unregisterMetrics = deps.Metrics.Register(m.collect)
	return m, nil
}

// Close stops the manager and its store.
func (m *Manager) Close() error {
	m.unregisterMetrics()
	return m.store.Close()
}

// errStopped marks the error of a Step.
var errStopped = errors.New("stopped at a step")

func (m *Manager) step(name string) error {
	if m.deps.Step == nil {
		return nil
	}
	if err := m.deps.Step(name); err != nil {
		return fmt.Errorf("%w %s: %w", errStopped, name, err)
	}
	return nil
}

// The waits before a request is retried. They are short, since a caller is waiting.
var (
	retryBackoff    = backoff.Policy{Base: 50 * time.Millisecond, Max: 2 * time.Second}
	throttleBackoff = backoff.Policy{Base: 300 * time.Millisecond, Max: 5 * time.Second}
)

// opComplete ends a multipart upload; after a conflict it cannot be made again, only the whole upload can.
const opComplete = "complete_upload"

// credentialAttempts is the number of attempts when credentials are rejected: they may just have been renewed.
const credentialAttempts = 2

// do is retry with a deadline for each attempt. bytes is how much data the store has to process.
func (m *Manager) do(ctx context.Context, op, key string, bytes int64, request func(context.Context) error) error {
	return m.retry(ctx, op, key, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, m.timeout(bytes))
		defer cancel()
		return request(ctx)
	})
}

// retry sends a request until it succeeds, fails permanently, or runs out of attempts.
func (m *Manager) retry(ctx context.Context, op, key string, request func(context.Context) error) error {
	for attempt := 1; ; attempt++ {
		err := m.once(ctx, op, key, request)
		if err == nil || !m.shouldRetry(ctx, attempt, err) || op == opComplete && errors.Is(err, blob.ErrConflict) {
			return err
		}
		m.metrics.ops.Of(op).retries.Add(1)
		m.deps.Logger.Debug("retrying a request to the object store", "op", op, "key", key, "attempt", attempt, "error", err)
		if wait(ctx, attempt, err) != nil {
			return err
		}
	}
}

// shouldRetry reports whether a request is worth another attempt.
func (m *Manager) shouldRetry(ctx context.Context, attempt int, err error) bool {
	limit := m.config.Attempts
	if errors.Is(err, objectstore.ErrCredentials) {
		limit = min(limit, credentialAttempts)
	}
	return objectstore.MayRetry(err) && !errors.Is(err, errCircuitOpen) && attempt < limit && ctx.Err() == nil
}

// wait waits before the next attempt.
func wait(ctx context.Context, failures int, err error) error {
	policy := retryBackoff
	if errors.Is(err, objectstore.ErrThrottled) {
		policy = throttleBackoff
	}
	return lifecycle.Sleep(ctx, backoff.Jitter(policy.Delay(failures)))
}

// errCircuitOpen is the cause when a request was not made because the store is unavailable.
var errCircuitOpen = errors.New("too many consecutive failures")

// circuitOpen says why no request is made, and for how long.
func (m *Manager) circuitOpen(wait time.Duration) error {
	var last *objectstore.Error
	if errors.As(m.breaker.reason(), &last) && last.Err != nil {
		return fmt.Errorf("%w: %w; next attempt in %s", errCircuitOpen, last.Err, wait.Round(time.Millisecond))
	}
	return fmt.Errorf("%w; next attempt in %s", errCircuitOpen, wait.Round(time.Millisecond))
}

// enter takes a slot for a request, unless the store is unavailable.
func (m *Manager) enter(ctx context.Context, op, key string) error {
	if err := m.gate.enter(ctx); err != nil {
		return &objectstore.Error{Kind: objectstore.ErrTransient, Op: op, Key: key, Err: err}
	}
	if d, ok := m.breaker.allow(time.Now(), key); !ok {
		m.gate.leave(time.Now(), false, false)
		return &objectstore.Error{Kind: objectstore.ErrTransient, Op: op, Key: key, Err: m.circuitOpen(d)}
	}
	return nil
}

// leave releases a request's slot and records its outcome.
func (m *Manager) leave(ctx context.Context, key string, err error) {
	o := answered
	switch {
	case err != nil && ctx.Err() != nil:
		o = unknown
	case errors.Is(err, objectstore.ErrTransient):
		o = unreachable
	}
	if o != unknown {
		m.observe(err)
	}
	m.breaker.done(time.Now(), key, o, err, rand.Float64())
	m.gate.leave(time.Now(), errors.Is(err, objectstore.ErrThrottled), err == nil)
}

func (m *Manager) once(ctx context.Context, op, key string, request func(context.Context) error) error {
	if err := m.enter(ctx, op, key); err != nil {
		return err
	}
	begun := time.Now()
	err := withKind(op, key, request(ctx))
	m.metrics.requested(op, err, time.Since(begun))
	m.leave(ctx, key, err)
	return err
}

// timeout returns the timeout for a request with a body.
func (m *Manager) timeout(bytes int64) time.Duration {
	return m.config.RequestTimeout + time.Duration(bytes/m.config.MinBytesPerSecond)*time.Second
}

// withKind makes sure that an error is of a kind.
func withKind(op, key string, err error) error {
	if err == nil || objectstore.KindName(err) != "other" {
		return err
	}
	return &objectstore.Error{Kind: objectstore.ErrTransient, Op: op, Key: key, Err: err}
}
