// Package stores creates the RemoteStorageManager selected by a process's settings.
//
// It owns the names of stores and the settings under rsm.config., with their defaults and validation messages. It must never
// talk to a store.
package stores

import (
	"context"
	"fmt"
	"log/slog"
	"path"

	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/dirstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/miniostore"
	"chancery.example/chancery.git/tiering/internal/objectstore/s3store"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
)

// ClassNameConfig is the setting that names the store.
const ClassNameConfig = "remote.log.storage.manager.class.name"

// Dir is the name of the store that is a directory.
const Dir = "dir"

// Open creates the manager of a name.
func Open(ctx context.Context, name string, config *Config, deps segmentstore.Deps) (*segmentstore.Manager, error) {
	store, err := open(ctx, name, config, deps.Logger, deps.HasSegments)
	if err != nil {
		return nil, err
	}
	managed := config.Store
	if name == Dir {
		managed.Layout = segmentobject.ByTopicName
		managed.PutDollars = 0
		managed.GetDollars = 0
	} else {
		managed.Encryption = config.S3.SSE
	}
	m, err := segmentstore.New(store, managed, deps)
	if err != nil {
		store.Close()
		return nil, fmt.Errorf("remote storage %s: %w", name, err)
	}
	return m, nil
}

func open(ctx context.Context, name string, config *Config, logger *slog.Logger, hasSegments func(context.Context) (bool, error),
) (store blob.Store, err error) {
	switch name {
	case Dir:
		err = config.checkDir()
		if err == nil {
			folder := segmentobject.Root(config.Store.Prefix, config.Store.ClusterID)
			store, err = dirstore.Open(dirstore.Config{Root: config.DirPath, ClusterFolder: folder, HasSegments: hasSegments})
		}
	case "s3":
		store, err = s3store.Open(ctx, config.s3Settings(logger))
	case "minio":
		store, err = miniostore.Open(config.s3Settings(logger))
	default:
		return nil, unknownStore(name)
	}
	if err != nil {
		return nil, fmt.Errorf("remote storage %s: %w", name, err)
	}
	return store, nil
}

// Location tells people where the store of a name keeps its objects.
func (c *Config) Location(name string) string {
	if name == Dir {
		return path.Join(c.DirPath, c.Store.Prefix)
	}
	return "s3://" + path.Join(c.S3.Bucket, c.Store.Prefix)
}

func unknownStore(name string) error {
	return fmt.Errorf("%s is %q, expected one of dir, minio, s3", ClassNameConfig, name)
}
