package s3wire

import (
	"errors"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// deniedRenewalInterval is how often denials alone make a client fetch its credentials again.
const deniedRenewalInterval = time.Minute

// RenewalMargin keeps a token from expiring while a request is under way, or by the store's clock.
const RenewalMargin = 2 * time.Minute

// Renewal decides when a client discards its credentials. It is safe for concurrent use.
type Renewal struct {
	deniedAt atomic.Pointer[time.Time]
}

// IsDue reports whether a failure calls for new credentials. A denial usually means valid ones that lack a permission, and each
// renewal may be a call to a token service. But a session that has been revoked is denied too, and so is any wrong key by Garage.
func (r *Renewal) IsDue(s *Settings, e *objectstore.Error) bool {
	if !errors.Is(e.Kind, objectstore.ErrCredentials) {
		return false
	}
	isDenial := e.Code == "AccessDenied" || e.Code == "Forbidden" // Amazon's client names a denied HEAD after its status.
	if !isDenial || s.NamesKeys() {
		return true
	}
	last := r.deniedAt.Load()
	if last != nil && time.Since(*last) < deniedRenewalInterval {
		return false
	}
	return r.deniedAt.CompareAndSwap(last, new(time.Now()))
}
