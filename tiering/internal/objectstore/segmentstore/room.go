package segmentstore

import (
	"context"
	"errors"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// Few stores say that they are full. SeaweedFS answers with an internal error, and Garage with a denial. So a store also counts as
// full once its uploads keep failing while its listings work.
const (
	// That takes so many uploads in a row, each with all its attempts, over failingTime. A store that asks for patience gets more.
	failingUploads  = 3
	failingTime     = 10 * time.Second
	failingBusyTime = time.Minute
	// refusalLifetime is how long a failure counts if nothing repeats the upload.
	refusalLifetime = 10 * time.Minute
)

// room follows the uploads of one use. A quota may leave room for a claim, but not for a segment.
type room struct {
	mu sync.Mutex
	// failures have come from first to last. The smallest of their objects had bytes.
	failures    int
	first, last time.Time
	bytes       int64
	// full is set while the last upload has found no room.
	full error
}

// succeeded forgets the failures, unless the object was much smaller than theirs.
func (r *room) succeeded(bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.full = nil
	if bytes >= r.bytes/2 {
		r.failures = 0
	}
}

// failed returns the error as an objectstore.ErrFull if the store counts as full, and otherwise nil. listedAt is when a listing has
// last worked.
func (r *room) failed(now, listedAt time.Time, bytes int64, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failures == 0 || now.Sub(r.last) >= refusalLifetime {
		r.failures = 0
		r.first = now
		r.bytes = bytes
	}
	r.failures++
	r.last = now
	r.bytes = min(r.bytes, bytes)
	patience := failingTime
	if objectstore.IsBusy(err) {
		patience = failingBusyTime
	}
	answer, isTheStores := errors.AsType[*objectstore.Error](err)
	switch {
	case errors.Is(err, objectstore.ErrFull):
		r.full = err
	// Uploads have failed for long enough, and a listing has worked well after the first failure, so this is no outage.
	case isTheStores && r.failures >= failingUploads && now.Sub(r.first) >= patience && listedAt.Sub(r.first) >= patience/2:
		r.full = &objectstore.Error{Kind: objectstore.ErrMayBeFull, Op: answer.Op, Key: answer.Key, Code: answer.Code, Err: answer.Err}
	default:
		r.full = nil
	}
	return r.full
}

// refusal returns the error with which the store has recently refused an upload for lack of room, or nil.
func (r *room) refusal(now time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.last) >= refusalLifetime {
		return nil
	}
	return r.full
}

// observeUpload takes the outcome of a whole upload, and returns the error for its caller.
func (l *lane) observeUpload(ctx context.Context, bytes int64, err error) error {
	if err == nil {
		l.room.succeeded(bytes)
		return nil
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return err
	}
	lifecycle.Wake(l.requestFailed) // Watch then tries a listing.
	var listedAt time.Time
	if at := l.listedAt.Load(); at != nil && l.Unavailable() == nil {
		listedAt = *at
	}
	full := l.room.failed(time.Now(), listedAt, bytes, err)
	if full == nil || objectstore.IsRefusal(err) { // A refusal stays what it is, because the bucket may be locked instead.
		return err
	}
	return full
}

// Full implements objectstore.Monitor.
func (m *Manager) Full() error {
	for _, use := range []objectstore.Use{objectstore.ForSegments, objectstore.ForPoints, objectstore.ForClaims} {
		if err := m.lanes[use].room.refusal(time.Now()); err != nil {
			return err
		}
	}
	return nil
}
