package segmentstore

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/workers"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// requestsAtOnce is how many requests a deletion has in flight where the store takes no batch.
const requestsAtOnce = 16

// Delete implements objectstore.Objects.
func (l *lane) Delete(ctx context.Context, keys []string) []error {
	if l.config.DeleteVersions {
		return l.Erase(ctx, keys)
	}
	return l.DeleteVersions(ctx, blob.Unversioned(keys))
}

// DeleteVersions implements objectstore.Versions.
func (l *lane) DeleteVersions(ctx context.Context, objects []blob.Version) []error {
	var errs []error
	for batch := range slices.Chunk(objects, blob.MaxDelete) {
		errs = append(errs, l.deleteBatch(ctx, batch)...)
	}
	return objectstore.AnyFailed(errs)
}

// deleteBatch deletes objects with one request if it can, and otherwise one by one. A store may lack that request, or deny it although
// it permits each deletion, as Ceph does.
func (l *lane) deleteBatch(ctx context.Context, objects []blob.Version) []error {
	store, deletesSingly := l.store.(blob.SingleDeleter)
	oneByOne := func() []error {
		return l.each(len(objects), func(i int) error { return l.deleteOne(ctx, store, objects[i]) })
	}
	if at := l.batchRefusedAt.Load(); at != nil && time.Since(*at) < fallbackLifetime {
		return oneByOne()
	}
	if err := l.step(StepDeleteBegun); err != nil {
		return slices.Repeat([]error{err}, len(objects))
	}
	errs := l.deleteSome(ctx, objects, 1)
	if err := l.step(StepObjectsDeleted); err != nil {
		return slices.Repeat([]error{err}, len(objects))
	}
	refusal := allOf(errs)
	if !deletesSingly || !l.mayBeAboutBatches(refusal) {
		return errs
	}
	// The whole batch was refused. One single deletion shows whether the store objects to batches or to deletions. It takes a random
	// object, because a fixed choice might always hit one that is locked.
	gone := []blob.Version{objects[rand.IntN(len(objects))]}
	if err := l.deleteOne(ctx, store, gone[0]); err != nil {
		if errors.Is(refusal, blob.ErrUnsupported) {
			return oneByOne()
		}
		return errs
	}
	// The refusal may have been a passing one, so it is tried again with the object that is gone.
	err := l.do(ctx, "delete", gone[0].Key, 0, func(ctx context.Context) error { return allOf(l.sendBatch(ctx, gone)) })
	if l.mayBeAboutBatches(err) && l.batchRefusedAt.Swap(new(time.Now())) == nil {
		l.deps.Logger.Warn("the object store refuses batch deletions; objects are deleted one by one", "error", refusal)
	}
	if len(objects) == 1 {
		return []error{nil}
	}
	return oneByOne()
}

// mayBeAboutBatches reports whether single deletions are worth a try after a batch has failed as a whole.
func (l *lane) mayBeAboutBatches(err error) bool {
	answer, ok := errors.AsType[*objectstore.Error](err)
	switch {
	case ok && answer.Code == "NoSuchBucket":
		return false
	case objectstore.IsRefusal(err):
		return true
	}
	return ok && answer.Code != "" && errors.Is(err, objectstore.ErrTransient) && !objectstore.IsBusy(err) && l.Unavailable() == nil
}

// each runs some requests side by side. Once one has failed and the store is unavailable, the rest fail without being made.
func (l *lane) each(count int, request func(i int) error) []error {
	errs := make([]error, count)
	var failed atomic.Bool
	workers.Each(count, requestsAtOnce, func(i int) {
		if away := l.Unavailable(); away != nil && failed.Load() {
			errs[i] = away
			return
		}
		errs[i] = request(i)
		if errs[i] != nil {
			failed.Store(true)
		}
	})
	return errs
}

func (l *lane) sendBatch(ctx context.Context, objects []blob.Version) []error {
	if store, ok := l.store.(blob.Versioned); ok {
		return store.DeleteVersions(ctx, objects)
	}
	keys := make([]string, len(objects))
	for i, o := range objects {
		keys[i] = o.Key
	}
	return l.store.Delete(ctx, keys)
}

func (l *lane) deleteOne(ctx context.Context, store blob.SingleDeleter, o blob.Version) error {
	err := l.do(ctx, "delete", o.Key, 0, func(ctx context.Context) error { return store.DeleteOne(ctx, o.Key, o.ID) })
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		return nil
	case err != nil:
		return err
	}
	return l.isDeleted(ctx, o) // The answer has no body, so a proxy may have given it.
}

// deleteSome deletes one request's worth of objects, retrying only those that failed.
func (l *lane) deleteSome(ctx context.Context, objects []blob.Version, attempt int) []error {
	errs := make([]error, len(objects))
	err := l.do(ctx, "delete", objects[0].Key, 0, func(ctx context.Context) error {
		clear(errs)
		copy(errs, l.sendBatch(ctx, objects))
		if slices.ContainsFunc(errs, func(err error) bool { return errors.Is(err, blob.ErrUnanswered) }) {
			return nil
		}
		return allOf(errs)
	})
	if err != nil {
		return slices.Repeat([]error{err}, len(objects))
	}
	var again []blob.Version
	var places []int
	var cause error
	for i, o := range objects {
		if errors.Is(errs[i], blob.ErrUnanswered) {
			errs[i] = l.isDeleted(ctx, o)
		}
		if objectstore.MayRetry(errs[i]) {
			again = append(again, o)
			places = append(places, i)
			cause = errs[i]
		}
	}
	if l.shouldRetry(ctx, attempt, cause) && l.wait(ctx, attempt, cause) == nil {
		for i, err := range l.deleteSome(ctx, again, attempt+1) {
			errs[places[i]] = err
		}
	}
	return errs
}

// isDeleted returns nil if the store itself says that an object or a version is gone.
func (l *lane) isDeleted(ctx context.Context, o blob.Version) error {
	stillThere := &objectstore.Error{Kind: objectstore.ErrTransient, Op: "delete", Key: o.Key, Err: blob.ErrUnanswered}
	if o.ID != "" {
		left, err := l.ListVersions(ctx, o.Key, func(v blob.Version) bool { return v.Key == o.Key && v.ID == o.ID })
		if len(left) > 0 {
			return stillThere
		}
		return err
	}
	switch _, err := l.Head(ctx, o.Key); {
	case errors.Is(err, objectstore.ErrNotFound):
		return nil
	case err != nil:
		return err
	}
	return stillThere
}

// allOf returns the overall error of a request for several keys: the first error if all have failed, and nil if any was deleted.
func allOf(each []error) error {
	if slices.Contains(each, nil) {
		return nil
	}
	return objectstore.FirstFailure(each)
}
