// Package stores creates the RemoteStorageManager selected by a process's settings.
//
// It owns the names of stores and the settings under rsm.config., with their defaults and validation messages. It must never
// talk to a store.
package stores

import (
	"context"
	"fmt"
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

// Factory creates a manager of a store.
type Factory func(ctx context.Context, config *Config, deps segmentstore.Deps) (objectstore.RemoteStorageManager, error)

// Table maps names to stores.
type Table map[string]Factory

// Stores returns the built-in stores.
func Stores() Table {
	return Table{
		"dir": func(_ context.Context, config *Config, deps segmentstore.Deps) (objectstore.RemoteStorageManager, error) {
			if err := config.checkDir(); err != nil {
				return nil, err
			}
			store, err := dirstore.Open(dirstore.Config{
				Root: config.DirPath, ClusterFolder: segmentobject.Root(config.Store.Prefix, config.Store.ClusterID), HasSegments: deps.HasSegments,
			})
			if err != nil {
				return nil, err
			}
			named := *config
			named.Store.Layout = segmentobject.ByTopicName
			named.Store.PutDollars, named.Store.GetDollars = 0, 0
			return managed(store, &named, deps)
		},
		"s3": func(ctx context.Context, config *Config, deps segmentstore.Deps) (objectstore.RemoteStorageManager, error) {
			store, err := s3store.Open(ctx, config.s3Settings(deps.Logger))
			if err != nil {
				return nil, err
			}
			return managed(store, config, deps)
		},
		"minio": func(_ context.Context, config *Config, deps segmentstore.Deps) (objectstore.RemoteStorageManager, error) {
			store, err := miniostore.Open(config.s3Settings(deps.Logger))
			if err != nil {
				return nil, err
			}
			return managed(store, config, deps)
		},
	}
}

// managed builds a manager of a store, and closes the store when that fails.
func managed(store blob.Store, config *Config, deps segmentstore.Deps) (objectstore.RemoteStorageManager, error) {
	m, err := segmentstore.New(store, config.Store, deps)
	if err != nil {
		store.Close()
		return nil, err
	}
	return m, nil
}

// Open creates the manager of a name.
func (t Table) Open(ctx context.Context, name string, config *Config, deps segmentstore.Deps) (objectstore.RemoteStorageManager, error) {
	factory, ok := t[name]
	if !ok {
		return nil, unknownStore(name, t)
	}
	m, err := factory(ctx, config, deps)
	if err != nil {
		return nil, fmt.Errorf("remote storage %s: %w", name, err)
	}
	return m, nil
}

func unknownStore(name string, t Table) error {
	return fmt.Errorf("%s is %q, want one of %s", ClassNameConfig, name, strings.Join(slices.Sorted(maps.Keys(t)), ", "))
}
