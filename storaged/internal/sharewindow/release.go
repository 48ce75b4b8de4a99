package sharewindow

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka/sharestate"
)

// Expire ends the locks and the backoffs whose time is up, and returns the number of records that were locked.
func (w *Window) Expire(now time.Duration) int64 {
	w.endBackoffs(now)
	return w.release(now, func(r *run) bool { return r.deadline <= now })
}

// ReleaseOwners ends the locks of owners that have left, as failed deliveries, and returns the number of records.
func (w *Window) ReleaseOwners(now time.Duration, match func(*Owner) bool) int64 {
	return w.release(now, func(r *run) bool { return match(r.owner) })
}

func (w *Window) release(now time.Duration, match func(*run) bool) (records int64) {
	for i := range w.runs {
		if r := &w.runs[i]; r.state == sharestate.Acquired && match(r) {
			records += r.size()
			w.apply(now, r, Release)
		}
	}
	w.normalize()
	return records
}

// Revoke ends locks for a reason of the cluster's own, such as a new leader or a gateway that stops, and returns the number of records.
// Their owners have not failed, so a record's last delivery is not counted, and no backoff begins.
func (w *Window) Revoke(match func(*Owner) bool) (records int64) {
	for i := range w.runs {
		if r := &w.runs[i]; r.state == sharestate.Acquired && match(r.owner) {
			records += r.size()
			r.count = min(r.count, w.Limits.DeliveryCountLimit-1)
			r.become(sharestate.Available)
		}
	}
	w.normalize()
	return records
}

// IsLockedBy reports whether an owner that matches holds a lock.
func (w *Window) IsLockedBy(match func(*Owner) bool) bool {
	return slices.ContainsFunc(w.runs, func(r run) bool { return r.state == sharestate.Acquired && match(r.owner) })
}
