// Package stores creates the RemoteStorageManager selected by a process's settings.
//
// It owns the names of stores and the settings under rsm.config., with their defaults and validation messages. It must never
// talk to a store.
package stores

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/dirstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/miniostore"
	"chancery.example/chancery.git/tiering/internal/objectstore/s3store"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
)

// ClassNameConfig is the setting that names the store.
const ClassNameConfig = "remote.log.storage.manager.class.name"

// Factory opens a store. hasSegments is that of segmentstore.Deps.
type Factory func(ctx context.Context, config *Config, logger *slog.Logger, hasSegments func(context.Context) (bool, error)) (blob.Store, error)

// Table maps names to stores.
type Table map[string]Factory

const dirStore = "dir"

// Stores returns the built-in stores.
func Stores() Table {
	return Table{
		dirStore: func(_ context.Context, config *Config, _ *slog.Logger, hasSegments func(context.Context) (bool, error)) (blob.Store, error) {
			if err := config.checkDir(); err != nil {
				return nil, err
			}
			return dirstore.Open(dirstore.Config{
				Root: config.DirPath, ClusterFolder: segmentobject.Root(config.Store.Prefix, config.Store.ClusterID), HasSegments: hasSegments,
			})
		},
		"s3": func(ctx context.Context, config *Config, logger *slog.Logger, _ func(context.Context) (bool, error)) (blob.Store, error) {
			return s3store.Open(ctx, config.s3Settings(logger))
		},
		"minio": func(_ context.Context, config *Config, logger *slog.Logger, _ func(context.Context) (bool, error)) (blob.Store, error) {
			return miniostore.Open(config.s3Settings(logger))
		},
	}
}

// Open creates the manager of a name.
func (t Table) Open(ctx context.Context, name string, config *Config, deps segmentstore.Deps) (objectstore.RemoteStorageManager, error) {
	store, err := t.open(ctx, name, config, deps.Logger, deps.HasSegments)
	if err != nil {
		return nil, err
	}
	managed := config.Store
	if name == dirStore {
		managed.Layout, managed.PutDollars, managed.GetDollars = segmentobject.ByTopicName, 0, 0
	}
	m, err := segmentstore.New(store, managed, deps)
	if err != nil {
		store.Close()
		return nil, fmt.Errorf("remote storage %s: %w", name, err)
	}
	return m, nil
}

// OpenBare opens the store of a name for objects that live for minutes, such as the relay's and claims.
// They get the default storage class, because the others
// bill weeks. It repeats none of the warnings of Open.
func (t Table) OpenBare(ctx context.Context, name string, config *Config, hasSegments func(context.Context) (bool, error)) (blob.Store, error) {
	bare := *config
	bare.S3.StorageClass = ""
	return t.open(ctx, name, &bare, slog.New(slog.DiscardHandler), hasSegments)
}

func (t Table) open(ctx context.Context, name string, config *Config, logger *slog.Logger, hasSegments func(context.Context) (bool, error)) (blob.Store, error) {
	factory, ok := t[name]
	if !ok {
		return nil, unknownStore(name, t)
	}
	store, err := factory(ctx, config, logger, hasSegments)
	if err != nil {
		return nil, fmt.Errorf("remote storage %s: %w", name, err)
	}
	return store, nil
}

func unknownStore(name string, t Table) error {
	return fmt.Errorf("%s is %q, want one of %s", ClassNameConfig, name, strings.Join(slices.Sorted(maps.Keys(t)), ", "))
}
