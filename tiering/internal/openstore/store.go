// Package openstore opens a tiering instance's object store, and holds it for the parts.
//
// The parts exist before the store does: the cluster id is in its keys, and may be unknown until the metadata has loaded.
package openstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/tiering/internal/clusterview"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storecheck"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
	"chancery.example/chancery.git/tiering/internal/settings"
)

// Store is an open store, with its caches. It never changes.
type Store struct {
	Manager objectstore.Manager
	Reader  *coldread.Reader
	Indexes *remoteindex.Cache
	// Prefix and ClusterID begin the keys. Location names the store for people.
	Prefix, ClusterID, Location string
	// readDrawbacks is nil unless the store is a bucket.
	readDrawbacks func(context.Context) storecheck.Drawbacks
}

// Deps are what a Holder uses.
type Deps struct {
	Settings *settings.Settings
	Limits   *settings.Limits
	View     *clusterview.View
	Reread   func(key string) string
	Metrics  *telemetry.Metrics
	Logger   *slog.Logger
}

// Holder is safe for concurrent use. It gets its store before any loop starts. Requests may come earlier, and must ask IsOpen.
type Holder struct {
	deps Deps
	// store stays after Close, for the requests that are still running.
	store  atomic.Pointer[Store]
	isOpen atomic.Bool

	drawbacks drawbacks
}

// NewHolder returns a holder whose store is not open.
func NewHolder(deps Deps) *Holder {
	s := &Holder{deps: deps}
	s.store.Store(new(Store))
	return s
}

// Open creates the configured store, for Hold.
func (s *Holder) Open(ctx context.Context, hasSegments func(context.Context) (bool, error)) (*Store, error) {
	config, err := s.deps.Settings.Store(s.deps.View.Applied().ClusterID())
	if err != nil {
		return nil, err
	}
	if to := metadata.ClusterRestore(s.deps.View.Applied()).Moves.Resolve(config.Store.Prefix); to != config.Store.Prefix {
		return nil, fmt.Errorf("rsm.config.prefix is the original's, %q, but this cluster was restored from the copy under %q", config.Store.Prefix, to)
	}
	config.S3.Reread = s.deps.Reread
	name := configdef.RemoteLogStorageManagerClassName.Of(s.deps.Settings.Node)
	manager, err := stores.Open(ctx, name, config, segmentstore.Deps{
		Metrics: s.deps.Metrics, Logger: s.deps.Logger, HasSegments: hasSegments, Moves: s.deps.View.Moves,
	})
	if err != nil {
		return nil, err
	}
	store, err := s.Wrap(manager, config)
	if err == nil && name != stores.Dir {
		store.readDrawbacks = func(ctx context.Context) storecheck.Drawbacks { return storecheck.ReadDrawbacks(ctx, manager, config) }
	}
	return store, err
}

// Wrap gives a store its caches, and closes it if that fails.
func (s *Holder) Wrap(store objectstore.Manager, config *stores.Config) (*Store, error) {
	reader, err := coldread.New(store, config.ColdRead, coldread.Deps{
		Metrics: s.deps.Metrics, Logger: s.deps.Logger, FetchLimiter: s.deps.Limits.Fetching,
	})
	if err != nil {
		return nil, fmt.Errorf("remote fetches: %w", errors.Join(err, store.Close()))
	}
	reader.SetIndexBytes(s.deps.Limits.IndexBytes.Load())
	return &Store{
		Manager:   store,
		Reader:    reader,
		Indexes:   remoteindex.NewCache(store, configdef.RemoteLogMetadataIndexCacheBytes.Of(s.deps.Settings.Node)),
		Prefix:    config.Store.Prefix,
		ClusterID: config.Store.ClusterID,
		Location:  config.Location(configdef.RemoteLogStorageManagerClassName.Of(s.deps.Settings.Node)),
	}, nil
}

// Hold lets the parts use a store.
func (s *Holder) Hold(store *Store) {
	s.store.Store(store)
	s.isOpen.Store(true)
}

// Close closes the store, if it is open.
func (s *Holder) Close() error {
	if !s.isOpen.Swap(false) {
		return nil
	}
	store := s.Current()
	return errors.Join(store.Reader.Close(), store.Manager.Close())
}

// IsOpen reports whether the store may be used.
func (s *Holder) IsOpen() bool { return s.isOpen.Load() }

// Current returns the store, which is empty before Hold.
func (s *Holder) Current() *Store { return s.store.Load() }

// Manager is that of the current store.
func (s *Holder) Manager() objectstore.Manager { return s.Current().Manager }

// Reader is that of the current store.
func (s *Holder) Reader() *coldread.Reader { return s.Current().Reader }

// Indexes is that of the current store.
func (s *Holder) Indexes() *remoteindex.Cache { return s.Current().Indexes }

// Prefix is that of the current store.
func (s *Holder) Prefix() string { return s.Current().Prefix }

// FollowLimits resizes the cache of indexes after the limits have changed.
func (s *Holder) FollowLimits() {
	if reader := s.Current().Reader; reader != nil {
		reader.SetIndexBytes(s.deps.Limits.IndexBytes.Load())
	}
}

// Unencrypted says why the store gets no records, if it ignores rsm.config.sse.
func (s *Holder) Unencrypted() string {
	if !s.IsOpen() {
		return ""
	}
	if err := s.Manager().Unencrypted(); err != nil {
		return err.Error()
	}
	return ""
}

// Full returns why the store takes no more objects, or nil.
func (s *Holder) Full() error {
	if !s.IsOpen() {
		return nil
	}
	return s.Current().Manager.Full()
}
