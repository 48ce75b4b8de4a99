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

// In a versioned bucket, an ordinary deletion only hides an object behind a delete marker, and its records stay. To erase an object is to
// delete all its versions and markers by their ids. This file does that with as few requests and permissions as the store allows.

// DeletesVersions implements objectstore.Versions.
func (l *lane) DeletesVersions() bool { return l.config.DeleteVersions }

// KeepsVersions implements objectstore.Versions.
func (l *lane) KeepsVersions() bool { return l.config.KeepVersions }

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

// Erase implements objectstore.Versions. It finds the version ids by a listing for each folder, and deletes them in batches. Without the
// right to list versions, it goes object by object.
func (l *lane) Erase(ctx context.Context, keys []string) []error {
	store, ok := l.store.(blob.SingleDeleter)
	if !ok {
		return l.DeleteVersions(ctx, blob.Unversioned(keys))
	}
	e := &erasure{lane: l, outcomes: map[string]error{}, deleted: map[blob.Version]bool{}}
	e.run(ctx, byFolder(keys))
	// A store may cut a listing without saying so. A key that none has shown gets one of its own, and is then asked for.
	e.run(ctx, slices.Collect(slices.Chunk(e.unseen(keys), 1)))
	rest := append(e.unseen(keys), e.unlisted...)
	for i, err := range l.each(len(rest), func(i int) error { return l.eraseOne(ctx, store, rest[i]) }) {
		e.outcomes[rest[i]] = err
	}
	errs := make([]error, len(keys))
	for i, key := range keys {
		errs[i] = e.outcomes[key]
	}
	return objectstore.AnyFailed(errs)
}

// erasure is an Erase in progress.
type erasure struct {
	*lane
	// outcomes has the result so far for each key that a listing has shown, or for which a listing has failed. unlisted are the keys
	// whose listing the store has refused.
	outcomes map[string]error
	unlisted []string
	// deleted has the versions whose deletion has been requested. If a later listing still shows one, the store has not deleted it.
	deleted map[blob.Version]bool
}

var errStillThere = errors.New("the object still exists after its deletion")

func (e *erasure) unseen(keys []string) []string {
	return slices.DeleteFunc(slices.Clone(keys), func(key string) bool {
		_, seen := e.outcomes[key]
		return seen
	})
}

// run lists and deletes the versions of groups of sorted keys, until the listings show none that can be deleted.
func (e *erasure) run(ctx context.Context, groups [][]string) {
	for isFirst := true; len(groups) > 0; isFirst = false {
		found := make([][]blob.Version, len(groups))
		searches := e.each(len(groups), func(i int) (err error) {
			found[i], err = e.versionsOf(ctx, groups[i], isFirst)
			return err
		})
		var versions []blob.Version
		var again [][]string
		for i, keys := range groups {
			due, isListed := e.dueVersions(keys, found[i], searches[i])
			versions = append(versions, due...)
			if isListed && len(due) > 0 {
				again = append(again, keys)
			}
		}
		for i, err := range e.DeleteVersions(ctx, versions) {
			if err != nil {
				e.outcomes[versions[i].Key] = err
			}
		}
		groups = again
	}
}

// dueVersions takes the result of a search for some keys, and returns what to delete. isListed means that a listing can check that.
func (e *erasure) dueVersions(keys []string, found []blob.Version, searchErr error) (due []blob.Version, isListed bool) {
	if searchErr != nil {
		for _, key := range keys {
			switch {
			case e.outcomes[key] != nil:
			case errors.Is(searchErr, errNoVersions):
				e.outcomes[key] = nil
				due = append(due, blob.Version{Key: key})
			case objectstore.IsRefusal(searchErr):
				e.outcomes[key] = nil
				e.unlisted = append(e.unlisted, key)
			default:
				e.outcomes[key] = searchErr
			}
		}
		return due, false
	}
	for _, v := range found {
		// An object from a time without versioning needs no right to delete versions. A marker that this leaves is found next.
		if v.ID == "null" && v.IsLatest && !v.IsDeleteMarker {
			v.ID = ""
		}
		v.IsLatest = false
		switch {
		case e.outcomes[v.Key] != nil:
		case e.deleted[v], v.ID == "" && v.IsDeleteMarker:
			e.outcomes[v.Key] = &objectstore.Error{Kind: objectstore.ErrTransient, Op: "delete", Key: v.Key, Err: errStillThere}
		default:
			e.outcomes[v.Key] = nil
			e.deleted[v] = true
			due = append(due, v)
		}
	}
	return due, true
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

// errNoVersions means that an ordinary deletion leaves nothing of some objects.
var errNoVersions = errors.New("the objects have no versions")

// versionsOf lists the versions of some sorted keys of one folder.
func (l *lane) versionsOf(ctx context.Context, keys []string, isFirst bool) ([]blob.Version, error) {
	// Without the setting, the bucket is expected to have no versioning, and the right to list versions is not.
	if isFirst && !l.config.DeleteVersions {
		if err := l.mayHaveVersions(ctx, keys); err != nil {
			return nil, err
		}
	}
	prefix := keys[0]
	for !strings.HasPrefix(keys[len(keys)-1], prefix) {
		prefix = prefix[:len(prefix)-1]
	}
	versions, err := l.ListVersions(ctx, prefix, func(v blob.Version) bool {
		_, wanted := slices.BinarySearch(keys, v.Key)
		return wanted
	})
	if isFirst && errors.Is(err, blob.ErrUnsupported) {
		if err := l.mayHaveVersions(ctx, keys); err != nil {
			return nil, err
		}
	}
	return versions, err
}

// mayHaveVersions fails with errNoVersions if neither the newest nor the oldest of some sorted objects has a version. Names begin with
// a time or an offset, and versioning may have been enabled or suspended between the two.
func (l *lane) mayHaveVersions(ctx context.Context, keys []string) error {
	for _, key := range slices.Compact([]string{keys[len(keys)-1], keys[0]}) {
		switch versioned, err := l.IsVersioned(ctx, key); {
		case errors.Is(err, objectstore.ErrNotFound): // A delete marker may hide it.
			return nil
		case err != nil || versioned:
			return err
		}
	}
	return errNoVersions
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
	return &objectstore.Error{Kind: objectstore.ErrTransient, Op: "delete", Key: key, Err: errStillThere}
}
