package storetest

import (
	"log/slog"
	"testing"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
)

// Manager returns the manager of the cluster "cluster" in a store, with the default settings unless they are changed.
func Manager(t testing.TB, store blob.Store, changes ...func(*segmentstore.Config)) *segmentstore.Manager {
	t.Helper()
	config := segmentstore.DefaultConfig()
	config.ClusterID = "cluster"
	for _, change := range changes {
		change(&config)
	}
	m, err := segmentstore.New(store, config, segmentstore.Deps{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// Objects returns a store as recovery points use it.
func Objects(t testing.TB, store blob.Store) objectstore.Objects {
	t.Helper()
	return Manager(t, store).Objects(objectstore.ForPoints)
}
