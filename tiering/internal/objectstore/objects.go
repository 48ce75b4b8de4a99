package objectstore

import (
	"context"
	"errors"

	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// Use says what requests are for. Each use has its own limit of requests in flight, so that none waits for another, and its own costs.
type Use string

// The uses, as in the metrics.
const (
	ForSegments Use = "segments"
	// ForPoints waits for a store that throttles for about half a minute.
	ForPoints Use = "points"
	ForClaims Use = "claims"
	// ForRelay makes each request once, because producers wait for it and have another way.
	ForRelay      Use = "relay"
	ForRelaySweep Use = "relay_sweep"
)

// Objects keeps objects that fit into memory, in the bucket's default storage class: they live briefly, and other classes bill weeks.
// Its requests are retried, limited and counted like those for segments. All methods may be called from any goroutine.
type Objects interface {
	Uploads
	// Get reads a range. It returns fewer bytes only if the object ends earlier.
	Get(ctx context.Context, key string, position, length int64) ([]byte, error)
	// Head describes an object without reading it.
	Head(ctx context.Context, key string) (blob.Info, error)
	// List calls visit, until that fails, for each page of the objects whose keys begin with a prefix. The order is the store's. It costs
	// a listing of the prefix's whole folder, and leaves out the empty objects that some tools make for folders.
	List(ctx context.Context, prefix string, visit func([]blob.Info) error) error
	// Delete is as Inventory.DeleteObjects.
	Delete(ctx context.Context, keys []string) (errs []error)
	Versions
}

// Uploads is the part of Objects that stores them.
type Uploads interface {
	// Put creates or replaces an object. If that has these bytes already, it succeeds even in a bucket that forbids overwriting.
	Put(ctx context.Context, key string, data []byte) error
	// MayPutRecords fails with ErrUnencrypted once the store has ignored rsm.config.sse in a test, which it makes if one is due.
	MayPutRecords(ctx context.Context) error
}

// Versions reaches what a versioned bucket keeps of objects that were replaced or deleted.
type Versions interface {
	// DeletesVersions reports whether rsm.config.delete.versions is true, and KeepsVersions whether it is set to false.
	DeletesVersions() bool
	KeepsVersions() bool
	// IsVersioned reports whether an existing object has a version id. That needs no right beyond reading it.
	IsVersioned(ctx context.Context, key string) (bool, error)
	// ListVersions returns the wanted ones of the versions and delete markers under a prefix.
	ListVersions(ctx context.Context, prefix string, wanted func(blob.Version) bool) ([]blob.Version, error)
	// DeleteVersions deletes listed versions for good.
	DeleteVersions(ctx context.Context, versions []blob.Version) (errs []error)
	// Erase deletes objects with their versions, whatever rsm.config.delete.versions says, and fails for those that are left.
	Erase(ctx context.Context, keys []string) (errs []error)
}

// FormerVersions lists what a versioned bucket has kept of the deleted objects under a prefix. existing is the key of an object that was
// stored lately, or empty. If that has no version id, there is no listing, for which a bucket without versioning need not grant the right.
func FormerVersions(ctx context.Context, store Versions, prefix, existing string) ([]blob.Version, error) {
	if existing != "" {
		if isVersioned, err := store.IsVersioned(ctx, existing); err != nil || !isVersioned {
			return nil, err
		}
	}
	former, err := store.ListVersions(ctx, prefix, func(v blob.Version) bool { return !v.IsLatest && !v.IsDeleteMarker })
	if existing == "" && errors.Is(err, blob.ErrUnsupported) {
		return nil, nil
	}
	return former, err
}
