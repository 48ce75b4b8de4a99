package segmentstore

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// DeletesVersions implements objectstore.Versions.
func (l *lane) DeletesVersions() bool { return l.config.DeleteVersions }

// IsVersioned implements objectstore.Versions.
func (l *lane) IsVersioned(ctx context.Context, key string) (bool, error) {
	info, err := l.Head(ctx, key)
	return info.VersionID != "", err
}

// ListVersions implements objectstore.Versions.
func (l *lane) ListVersions(ctx context.Context, prefix string, wanted func(blob.Version) bool) ([]blob.Version, error) {
	store, ok := l.store.(blob.Versioned)
	if !ok {
		return nil, &objectstore.Error{Kind: objectstore.ErrRejected, Op: "list_versions", Key: prefix, Err: blob.ErrUnsupported}
	}
	var versions []blob.Version
	err := l.doGrowing(ctx, "list_versions", prefix, func(ctx context.Context, progress func()) error {
		versions = nil
		return store.ListVersions(ctx, prefix, func(v blob.Version) {
			progress()
			if wanted(v) {
				versions = append(versions, v)
			}
		})
	})
	if err != nil {
		return nil, err
	}
	return versions, nil
}

// Erase implements objectstore.Versions. It takes two requests for each folder to find the version ids, and deletes those in batches.
// Without the right to list versions, it goes object by object.
func (l *lane) Erase(ctx context.Context, keys []string) []error {
	store, ok := l.store.(blob.SingleDeleter)
	if !ok {
		return l.DeleteVersions(ctx, blob.Unversioned(keys))
	}
	folders := byFolder(keys)
	found := make([][]blob.Version, len(folders))
	searches := l.each(len(folders), func(i int) (err error) {
		found[i], err = l.versionsOf(ctx, folders[i])
		return err
	})
	failures := map[string]error{}
	var unlisted []string
	for i, err := range searches {
		if objectstore.IsRefusal(err) {
			unlisted = append(unlisted, folders[i]...)
			continue
		}
		for _, key := range folders[i] {
			failures[key] = err
		}
	}
	versions := slices.Concat(found...)
	for i, err := range l.DeleteVersions(ctx, versions) {
		if err != nil {
			failures[versions[i].Key] = err
		}
	}
	singly := l.each(len(unlisted), func(i int) error { return l.eraseOne(ctx, store, unlisted[i]) })
	for i, key := range unlisted {
		failures[key] = singly[i]
	}
	errs := make([]error, len(keys))
	for i, key := range keys {
		errs[i] = failures[key]
	}
	return objectstore.AnyFailed(errs)
}

// byFolder returns the sorted keys of each folder.
func byFolder(keys []string) [][]string {
	folders := map[string][]string{}
	for _, key := range slices.Sorted(slices.Values(keys)) {
		folder := path.Dir(key)
		folders[folder] = append(folders[folder], key)
	}
	return slices.Collect(maps.Values(folders))
}

// versionsOf returns what must be deleted of some sorted keys of one folder.
func (l *lane) versionsOf(ctx context.Context, keys []string) ([]blob.Version, error) {
	// Names begin with a time or an offset. If the newest object has no version, the bucket had no versioning when the others were written.
	first := keys[0]
	last := keys[len(keys)-1]
	switch versioned, err := l.IsVersioned(ctx, last); {
	case errors.Is(err, objectstore.ErrNotFound): // A delete marker may hide it.
	case err != nil:
		return nil, err
	case !versioned:
		return blob.Unversioned(keys), nil
	}
	prefix := first
	for !strings.HasPrefix(last, prefix) {
		prefix = prefix[:len(prefix)-1]
	}
	return l.ListVersions(ctx, prefix, func(v blob.Version) bool {
		_, wanted := slices.BinarySearch(keys, v.Key)
		return wanted
	})
}

// eraseOne deletes an object's newest version until the store says that it is gone: each attempt to upload it may have left one.
func (l *lane) eraseOne(ctx context.Context, store blob.SingleDeleter, key string) error {
	for range max(l.config.Attempts, patientAttempts) + 1 {
		info, err := l.Head(ctx, key)
		if err == nil {
			err = l.do(ctx, "delete", key, 0, func(ctx context.Context) error { return store.DeleteOne(ctx, key, info.VersionID) })
		}
		if errors.Is(err, objectstore.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return &objectstore.Error{Kind: objectstore.ErrTransient, Op: "delete", Key: key, Err: errors.New("the object still exists")}
}
