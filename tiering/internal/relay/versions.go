package relay

import (
	"cmp"
	"context"
	"errors"

	"chancery.example/chancery.git/services/lib/workers"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

// versionDeleters is how many versions an instance deletes at once. At 40 ms a request, that is 200 objects a second.
const versionDeleters = 16

// deleteVersions deletes objects by their version, because a versioned bucket would keep and bill every relayed byte. It returns the
// keys that are left to an ordinary deletion: all if the bucket has no versions, and else those whose version the store will not delete.
func (r *Relay) deleteVersions(ctx context.Context, keys []string) (plain []string, failure error) {
	store, ok := r.deps.Store.(blob.SingleDeleter)
	if !ok {
		return keys, nil
	}
	deleteOne := func(key string) error {
		info, err := r.deps.Store.Head(ctx, key)
		switch {
		case err != nil:
			return err
		case info.VersionID == "":
			return errUnversioned
		}
		return store.DeleteOne(ctx, key, info.VersionID)
	}
	// The newest object tells what the bucket does now. Other instances get to it last.
	last := len(keys) - 1
	errs := make([]error, len(keys))
	if errs[last] = deleteOne(keys[last]); isRefusal(errs[last]) || errors.Is(errs[last], errUnversioned) {
		r.noteVersions(errs[last])
		return keys, nil
	}
	workers.Each(last, versionDeleters, func(i int) { errs[i] = deleteOne(keys[i]) })
	var refusal error
	for i, err := range errs {
		switch {
		case err == nil, errors.Is(err, objectstore.ErrNotFound), errors.Is(err, blob.ErrNoReason):
		case errors.Is(err, errUnversioned):
			plain = append(plain, keys[i])
		case isRefusal(err):
			plain, refusal = append(plain, keys[i]), err
		default:
			failure = cmp.Or(failure, err) // The next sweep finds the object again.
		}
	}
	r.noteVersions(refusal)
	return plain, failure
}

var errUnversioned = errors.New("the object has no version")

func isRefusal(err error) bool {
	return errors.Is(err, objectstore.ErrCredentials) || errors.Is(err, objectstore.ErrRejected)
}

// noteVersions records whether the bucket keeps versions against the relay's will.
func (r *Relay) noteVersions(err error) {
	if !isRefusal(err) {
		err = nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil && r.versionErr == nil {
		r.deps.Logger.Warn("the bucket is versioned, and keeps every relayed byte: grant s3:DeleteObjectVersion, or expire noncurrent "+
			"versions with a lifecycle rule; with Object Lock, turn the relay off", "prefix", r.config.Prefix, "error", err)
	}
	r.versionErr = err
}
