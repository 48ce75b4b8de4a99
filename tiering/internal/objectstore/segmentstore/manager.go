// Package segmentstore builds a RemoteStorageManager on any blob.Store, and makes all other requests to that store too.
//
// It owns what all stores share: single and multipart uploads, fallbacks for missing features, retries, timeouts, the concurrency
// limit, the circuit breaker, object versions, the health check and the metrics. It must never know which store is used, nor keep
// a segment's state between calls.
package segmentstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/extensions/recovery"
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
	// KeepVersions leaves even the versions of the segments that compaction has replaced.
	KeepVersions bool
	// Encryption is what the store is asked to encrypt with; empty for nothing.
	Encryption string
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
		return fmt.Errorf("parts of %d bytes: expected at least 5 MiB, in whole MiB", c.PartBytes)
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
	// Moves says where segments are in a cluster that was restored from a copy. It may be nil.
	Moves func() recovery.Moves
	// Step is called at each named step of a copy or a deletion, for tests that stop there: an error ends the operation
	// at once, and leaves everything as a crash would. Nil outside tests.
	Step func(name string) error
}

// shared is what the lanes of a store have in common.
type shared struct {
	store   blob.Store
	config  Config
	deps    Deps
	metrics *metrics

	// requestFailed wakes Watch; unavailable is what that has found.
	requestFailed chan struct{}
	unavailable   atomic.Pointer[error]
	isChecked     atomic.Bool
	// listedAt is when a listing has last worked.
	listedAt atomic.Pointer[time.Time]
	// batchRefusedAt is when the store last deleted objects only one by one.
	batchRefusedAt atomic.Pointer[time.Time]
	// encryption is nil before the first test.
	encryption        atomic.Pointer[encryptionTest]
	testingEncryption *semaphore.Weighted
	// breakers are those of the lanes.
	breakers []*breaker
}

// Manager is a RemoteStorageManager with an Inventory.
type Manager struct {
	// lane is that of the segments.
	*lane
	lanes             map[objectstore.Use]*lane
	races             raceBudget
	failedAborts      failedAborts
	unregisterMetrics func()

	// How the store was found to take segments up to and above PutMaxBytes.
	smallUploads, largeUploads atomic.Pointer[fallback]
}

var _ objectstore.Manager = (*Manager)(nil)

// New creates a manager. It closes the store when it is closed.
func New(store blob.Store, config Config, deps Deps) (*Manager, error) {
	if err := config.Check(); err != nil {
		return nil, err
	}
	common := &shared{store: store, config: config, deps: deps, metrics: newMetrics(), requestFailed: make(chan struct{}, 1)}
	common.testingEncryption = semaphore.NewWeighted(1)
	lanes := map[objectstore.Use]*lane{}
	for _, use := range []objectstore.Use{
		objectstore.ForSegments, objectstore.ForPoints, objectstore.ForClaims, objectstore.ForRelay, objectstore.ForRelaySweep,
	} {
		lanes[use] = &lane{shared: common, use: use, gate: newGate(config.RequestConcurrency)}
	}
	m := &Manager{lane: lanes[objectstore.ForSegments], lanes: lanes}
	for _, use := range []objectstore.Use{objectstore.ForSegments, objectstore.ForClaims} {
		lanes[use].breaker = new(breaker)
		common.breakers = append(common.breakers, lanes[use].breaker)
	}
	m.unregisterMetrics = deps.Metrics.Register(m.collect)
	return m, nil
}

// Close stops the manager and its store.
func (m *Manager) Close() error {
	m.unregisterMetrics()
	return m.store.Close()
}

// Objects implements objectstore.Manager.
func (m *Manager) Objects(use objectstore.Use) objectstore.Objects { return m.lanes[use] }

// Request makes a request for which the manager has no method, with the usual attempts and timeout. It is for trying a bucket.
func (m *Manager) Request(ctx context.Context, op, key string, request func(context.Context, blob.Store) error) error {
	return m.do(ctx, op, key, 0, func(ctx context.Context) error { return request(ctx, m.store) })
}
