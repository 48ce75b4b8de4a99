package instance

import (
	"context"
	"errors"
	"fmt"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/tiering/internal/checks/inspect"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/coldread"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/ownership"
	"chancery.example/chancery.git/tiering/internal/points"
	"chancery.example/chancery.git/tiering/internal/remoteindex"
)

// OpenStore creates the configured store. The cluster id, which is part of the keys, may be unknown until the
// metadata has loaded.
func (s *Instance) OpenStore(ctx context.Context, hasSegments func(context.Context) (bool, error)) (objectstore.Manager, *stores.Config, error) {
	config, err := s.Settings.Store(s.Config, s.Deps.Metadata.Image().ClusterID())
	if err != nil {
		return nil, nil, err
	}
	if to := metadata.ClusterRestore(s.Deps.Metadata.Image()).Moves.Resolve(config.Store.Prefix); to != config.Store.Prefix {
		return nil, nil, fmt.Errorf("rsm.config.prefix is the original's, %q, but this cluster was restored from the copy under %q", config.Store.Prefix, to)
	}
	store, err := stores.Open(ctx, s.Settings.Node.String(stores.ClassNameConfig), config, segmentstore.Deps{
		Metrics: s.Deps.Metrics, Logger: s.Deps.Logger, HasSegments: hasSegments, Moves: s.Moves,
	})
	return store, config, err
}

// SetStore creates what depends on the store, which it closes if that fails.
func (s *Instance) SetStore(store objectstore.Manager, config *stores.Config) error {
	reader, err := coldread.New(store, config.ColdRead, coldread.Deps{Metrics: s.Deps.Metrics, Logger: s.Deps.Logger, FetchLimiter: s.Settings.Limits.Fetching})
	if err != nil {
		return fmt.Errorf("remote fetches: %w", errors.Join(err, store.Close()))
	}
	reader.SetIndexBytes(s.Settings.Limits.IndexBytes.Load())
	s.Store = store
	s.Reader = reader
	s.Location = config.Location(s.Settings.Node.String(stores.ClassNameConfig))
	s.Indexes = remoteindex.NewCache(store, s.Settings.Node.Long("remote.log.metadata.index.cache.bytes"))
	s.Claims = ownership.Claims{Store: store.Objects(objectstore.ForClaims), ClusterID: config.Store.ClusterID, Prefix: config.Store.Prefix}
	return nil
}

// PointsBucket returns where the recovery points are.
func (s *Instance) PointsBucket() points.Bucket {
	return points.Bucket{Store: s.Store.Objects(objectstore.ForPoints), Prefix: s.Claims.Prefix, ClusterID: s.Claims.ClusterID}
}

// Inspector returns the reader for checks, which counts towards the quota of fetches.
func (s *Instance) Inspector() inspect.Reader {
	return inspect.Reader{Store: s.Store, Quota: s.Settings.Limits.Fetching}
}

// StoreFull returns why the store takes no more objects, or nil.
func (s *Instance) StoreFull() error {
	if !s.IsOpen() {
		return nil
	}
	return s.Store.Full()
}
