package segmentstore

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// maxFailedAborts bounds the memory for a store that begins uploads, and can neither finish nor abort them.
const maxFailedAborts = 1000

// failedAborts are the uploads that an outage kept this instance from aborting. MinIO lists no uploads by a prefix, so nothing else
// would find them there.
type failedAborts struct {
	mu      sync.Mutex
	uploads []blob.Upload
}

func (f *failedAborts) add(u blob.Upload) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.uploads) < maxFailedAborts {
		f.uploads = append(f.uploads, u)
	}
}

func (f *failedAborts) remove(u blob.Upload) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.uploads = slices.DeleteFunc(f.uploads, sameUpload(u))
}

// appendUnlisted adds those to a listing that it lacks.
func (f *failedAborts) appendUnlisted(listed []blob.Upload) []blob.Upload {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, u := range f.uploads {
		if !slices.ContainsFunc(listed, sameUpload(u)) {
			listed = append(listed, u)
		}
	}
	return listed
}

func sameUpload(u blob.Upload) func(blob.Upload) bool {
	return func(other blob.Upload) bool { return other.Key == u.Key && other.UploadID == u.UploadID }
}

// abort aborts an upload that has failed. What it cannot end, AbortStaleUploads finds later.
func (m *Manager) abort(ctx context.Context, u blob.Upload) {
	store, ok := m.store.(blob.Unfinished)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), m.config.RequestTimeout)
	defer cancel()
	// Try even if the breaker is open: this upload's own failures opened it.
	begun := time.Now()
	err := store.AbortUpload(ctx, u.Key, u.UploadID)
	m.metrics.requested(m.use, "abort_upload", err, time.Since(begun))
	if err == nil {
		return
	}
	m.deps.Logger.Warn("an unfinished upload stays in the object store until the sweeper finds it", "key", u.Key, "upload", u.UploadID, "error", err)
	if !objectstore.IsRefusal(err) { // A refusal would come again, and fail every sweep.
		m.failedAborts.add(u)
	}
}

// AbortStaleUploads aborts uploads that were begun before a time.
func (m *Manager) AbortStaleUploads(ctx context.Context, begunBefore time.Time, dryRun bool) (int, error) {
	store, ok := m.store.(blob.Unfinished)
	if !ok {
		return 0, nil
	}
	listed, err := m.listUploads(ctx, store)
	if err != nil {
		return 0, err
	}
	stale := slices.DeleteFunc(m.failedAborts.appendUnlisted(listed), func(u blob.Upload) bool { return !u.Begun.Before(begunBefore) })
	if dryRun {
		return len(stale), nil
	}
	for i, u := range stale {
		err := m.do(ctx, "abort_upload", u.Key, 0, func(ctx context.Context) error { return store.AbortUpload(ctx, u.Key, u.UploadID) })
		if err == nil || objectstore.IsRefusal(err) {
			m.failedAborts.remove(u)
		}
		if err != nil {
			return i, err
		}
	}
	return len(stale), nil
}

func (m *Manager) listUploads(ctx context.Context, store blob.Unfinished) (listed []blob.Upload, err error) {
	prefix := segmentobject.Root(m.config.Prefix, m.config.ClusterID)
	err = m.do(ctx, "list_uploads", prefix, 0, func(ctx context.Context) error {
		listed = nil
		return store.ListUploads(ctx, prefix, func(u blob.Upload) error {
			listed = append(listed, u)
			return nil
		})
	})
	if errors.Is(err, blob.ErrUnsupported) {
		m.deps.Logger.Warn("the object store cannot list unfinished uploads; let a lifecycle rule abort them", "error", err)
		return nil, nil
	}
	return listed, err
}
