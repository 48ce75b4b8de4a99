package segmentstore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentobject"
)

// DeleteLogSegmentData deletes the objects of segments, in batches.
func (m *Manager) DeleteLogSegmentData(ctx context.Context, segments []*objectstore.SegmentMetadata) []error {
	keys := make([]string, len(segments))
	for i, s := range segments {
		key, err := m.ObjectKey(s)
		if err != nil {
			// Without custom metadata, use the key that a copy would get now.
			key = m.config.Layout.Key(m.config.Prefix, m.config.ClusterID, s)
		}
		keys[i] = key
	}
	return m.DeleteObjects(ctx, keys)
}

// DeleteObjects deletes objects by their keys.
func (m *Manager) DeleteObjects(ctx context.Context, keys []string) []error {
	var errs []error
	for batch := range slices.Chunk(keys, blob.MaxDelete) {
		errs = append(errs, m.deleteBatch(ctx, batch)...)
	}
	return objectstore.AnyFailed(errs)
}

// deleteBatch deletes keys with one request if it can, and otherwise one by one.
func (m *Manager) deleteBatch(ctx context.Context, keys []string) []error {
	errs := make([]error, len(keys))
	store, ok := m.store.(blob.SingleDeleter)
	var refusal error
	if !ok || !m.config.DeleteVersions && !m.noBatchDelete.Load() {
		err := m.step(StepDeleteBegun)
		if err == nil {
			errs = m.deleteSome(ctx, keys, 1)
			err = m.step(StepObjectsDeleted)
		}
		if err != nil {
			return slices.Repeat([]error{err}, len(keys))
		}
		if refusal = allOf(errs); !ok || !errors.Is(refusal, blob.ErrUnsupported) {
			return errs
		}
	}
	for i, key := range keys {
		if i > 0 && errs[i-1] != nil && m.Unavailable() != nil {
			errs[i] = errs[i-1]
			continue
		}
		errs[i] = m.deleteOne(ctx, store, key)
	}
	if refusal != nil && errs[0] == nil && m.refusesBatch(ctx, keys[0]) && !m.noBatchDelete.Swap(true) {
		m.deps.Logger.Warn("the object store lacks batch deletion; objects are deleted one by one", "error", refusal)
	}
	return errs
}

// refusesBatch repeats a refused batch deletion for a key that has been deleted since: the first refusal may have been a passing one.
func (m *Manager) refusesBatch(ctx context.Context, key string) bool {
	err := m.do(ctx, "delete", key, 0, func(ctx context.Context) error { return allOf(m.store.Delete(ctx, []string{key})) })
	return errors.Is(err, blob.ErrUnsupported)
}

// deleteOne deletes an object until the store says that it is gone: each attempt to upload it may have left a version.
func (m *Manager) deleteOne(ctx context.Context, store blob.SingleDeleter, key string) error {
	for range m.config.Attempts + 1 {
		info, err := m.head(ctx, key)
		if !m.config.DeleteVersions {
			info.VersionID = ""
		}
		if err == nil {
			err = m.do(ctx, "delete", key, 0, func(ctx context.Context) error { return store.DeleteOne(ctx, key, info.VersionID) })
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

// deleteSome deletes one request's worth of keys, retrying only those that failed.
func (m *Manager) deleteSome(ctx context.Context, keys []string, attempt int) []error {
	errs := make([]error, len(keys))
	err := m.do(ctx, "delete", keys[0], 0, func(ctx context.Context) error {
		clear(errs)
		copy(errs, m.store.Delete(ctx, keys))
		if slices.ContainsFunc(errs, func(err error) bool { return errors.Is(err, blob.ErrUnanswered) }) {
			return nil
		}
		return allOf(errs)
	})
	if err != nil {
		return slices.Repeat([]error{err}, len(keys))
	}
	var again []string
	var places []int
	var cause error
	for i, key := range keys {
		if errors.Is(errs[i], blob.ErrUnanswered) {
			errs[i] = m.isDeleted(ctx, key)
		}
		if objectstore.MayRetry(errs[i]) {
			again, places, cause = append(again, key), append(places, i), errs[i]
		}
	}
	if m.shouldRetry(ctx, attempt, cause) && wait(ctx, attempt, cause) == nil {
		for i, err := range m.deleteSome(ctx, again, attempt+1) {
			errs[places[i]] = err
		}
	}
	return errs
}

// isDeleted checks an object that the delete response omitted: a proxy may have responded instead of the store. It returns nil
// if the object is gone.
func (m *Manager) isDeleted(ctx context.Context, key string) error {
	switch _, err := m.head(ctx, key); {
	case errors.Is(err, objectstore.ErrNotFound):
		return nil
	case err != nil:
		return err
	}
	return &objectstore.Error{Kind: objectstore.ErrTransient, Op: "delete", Key: key, Err: blob.ErrUnanswered}
}

// allOf returns the overall error of a multi-key request: the error shared by all keys, or nil if some were deleted.
func allOf(each []error) error {
	if slices.Contains(each, nil) {
		return nil
	}
	return cmp.Or(each...)
}

// ObjectKey returns the key of a segment's object.
func (m *Manager) ObjectKey(s *objectstore.SegmentMetadata) (string, error) {
	return m.config.Layout.KeyOf(m.config.Prefix, m.config.ClusterID, s)
}

// maxListSlowness is how many request timeouts the last attempt at a page of a listing may take.
const maxListSlowness = 16

// ListObjects lists the objects of a scope.
func (m *Manager) ListObjects(ctx context.Context, scope objectstore.Scope, visit func(objectstore.Object) error) error {
	keys := m.config.Prefix
	if scope.Former != nil {
		keys = *scope.Former
		if err := segmentobject.CheckPrefix(keys); err != nil {
			return &objectstore.Error{Kind: objectstore.ErrRejected, Op: "list", Key: keys, Err: err}
		}
	}
	prefix := segmentobject.Root(keys, m.config.ClusterID)
	if !scope.TopicID.IsZero() && scope.Partition != objectstore.AllPartitions {
		prefix = m.config.Layout.ListPrefix(keys, m.config.ClusterID, scope.TopicID, scope.Partition)
	}
	for token := ""; ; {
		var page blob.Page
		// A page cannot be resumed, so on a slow link each attempt needs more time than the one before.
		timeout := m.config.RequestTimeout
		err := m.retry(ctx, "list", prefix, func(ctx context.Context) (err error) {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			timeout = min(2*timeout, m.config.RequestTimeout*maxListSlowness)
			page, err = m.store.List(ctx, prefix, token)
			return err
		})
		if err != nil {
			return err
		}
		for _, info := range page.Objects {
			o := objectstore.Object{Key: info.Key, Prefix: keys, SizeBytes: info.Bytes, LastModified: info.LastModified}
			if s, ok := segmentobject.ParseKey(keys, m.config.ClusterID, info.Key); ok {
				o.Segment = s
			}
			if !inScope(scope, o.Segment) {
				continue
			}
			if err := visit(o); err != nil {
				return err
			}
		}
		if page.Next != "" && page.Next == token {
			return &objectstore.Error{Kind: objectstore.ErrTransient, Op: "list", Key: prefix, Err: errors.New("the store repeats a page of the listing")}
		}
		if token = page.Next; token == "" {
			return nil
		}
	}
}

func inScope(scope objectstore.Scope, s *objectstore.SegmentMetadata) bool {
	return scope.TopicID.IsZero() ||
		s != nil && s.TopicID == scope.TopicID && (scope.Partition == objectstore.AllPartitions || s.Partition == scope.Partition)
}

// AbortStaleUploads aborts uploads that were begun before a time.
func (m *Manager) AbortStaleUploads(ctx context.Context, begunBefore time.Time, dryRun bool) (int, error) {
	store, ok := m.store.(blob.Unfinished)
	if !ok {
		return 0, nil
	}
	var stale []blob.Upload
	prefix := segmentobject.Root(m.config.Prefix, m.config.ClusterID)
	err := m.do(ctx, "list_uploads", prefix, 0, func(ctx context.Context) error {
		stale = nil
		return store.ListUploads(ctx, prefix, func(u blob.Upload) error {
			if u.Begun.Before(begunBefore) {
				stale = append(stale, u)
			}
			return nil
		})
	})
	if errors.Is(err, blob.ErrUnsupported) {
		m.deps.Logger.Warn("the object store cannot list unfinished uploads; let a lifecycle rule abort them", "error", err)
		return 0, nil
	}
	if err != nil || dryRun {
		return len(stale), err
	}
	for i, u := range stale {
		err := m.do(ctx, "abort_upload", u.Key, 0, func(ctx context.Context) error { return store.AbortUpload(ctx, u.Key, u.UploadID) })
		if err != nil {
			return i, err
		}
	}
	return len(stale), nil
}
