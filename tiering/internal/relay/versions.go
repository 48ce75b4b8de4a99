package relay

import (
	"context"

	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// delete deletes objects with their versions, because a versioned bucket would keep and bill every relayed byte. Where the store
// refuses that, they get an ordinary deletion. The next sweep finds again what has failed.
func (r *Relay) delete(ctx context.Context, keys []string) error {
	var refused []string
	var refusal, failure error
	for i, err := range r.deps.Sweeps.Erase(ctx, keys) {
		if objectstore.IsRefusal(err) {
			refused = append(refused, keys[i])
			refusal = err
		} else if err != nil {
			failure = err
		}
	}
	errs := r.deps.Sweeps.Delete(ctx, refused)
	if errs != nil { // The refusal was not about versions.
		return objectstore.FirstFailure(errs)
	}
	r.noteVersions(refusal)
	return failure
}

// noteVersions records whether the bucket keeps versions against the relay's will.
func (r *Relay) noteVersions(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil && r.versionErr == nil {
		r.deps.Logger.Warn("the bucket is versioned, and keeps every relayed byte: grant s3:DeleteObjectVersion, or expire noncurrent "+
			"versions with a lifecycle rule; with Object Lock, turn the relay off", "prefix", r.config.Prefix, "error", err)
	}
	r.versionErr = err
}
