package replicaset

import (
	"sync"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/storaged/internal/log"
	"chancery.example/chancery.git/storaged/internal/replica"
)

// maxHoldTime ends the holds of a recovery point however often they are renewed.
const maxHoldTime = 6 * time.Hour

// holds are the logs that the recovery point in progress is copying. A hold (log.Hold) keeps a log readable as it was when the hold
// began, whatever is deleted or compacted meanwhile. That costs disk space, so the point's writer must keep renewing its holds, and the
// node ends them if it needs the space.
type holds struct {
	mu sync.Mutex
	// id is the point's. It stays when the holds end, so that a late call cannot begin them again.
	id             int64
	began, expires time.Time
	// ofReplica is nil once the holds have ended. A replica whose own hold is lost keeps its entry, for the same reason.
	ofReplica map[*replica.Replica]*log.Hold
}

func (h *holds) releaseAll() {
	for _, hold := range h.ofReplica {
		hold.Release()
	}
	h.ofReplica = nil
}

// HoldLogs begins the holds of a recovery point on some replicas, and lets all its holds last for a time from now on. A timeout of zero
// releases them. Only one point has holds at a time, so a point with a higher id replaces the current one. A call with a lower id does so
// only if it names replicas: it is then no late renewal, but comes from a new writer whose clock is behind.
func (s *Set) HoldLogs(id int64, timeout time.Duration, replicas []*replica.Replica) {
	h := &s.holds
	h.mu.Lock()
	if id > h.id || id < h.id && len(replicas) > 0 {
		h.releaseAll()
		h.id = id
		h.began = time.Now()
		h.ofReplica = map[*replica.Replica]*log.Hold{}
	}
	if id == h.id {
		h.expires = time.Now().Add(timeout)
		if timeout <= 0 {
			h.releaseAll()
		}
	}
	h.mu.Unlock()
	for _, r := range replicas {
		s.BeginHold(id, r)
	}
}

// BeginHold adds a replica to the holds of a point. It returns nil if they have ended, if the replica has had its hold, or if
// its disk does not work.
func (s *Set) BeginHold(id int64, r *replica.Replica) *log.Hold {
	h := &s.holds
	isWanted := func() bool { return h.id == id && h.ofReplica != nil && h.ofReplica[r] == nil }
	h.mu.Lock()
	wanted := isWanted()
	h.mu.Unlock()
	l := r.Log()
	if !wanted || l == nil || r.View().Failed || r.Disk().Hung {
		return nil
	}
	// This waits for a removal of segments that is in progress, and a slow disk must not keep the holds on others locked.
	hold := l.BeginHold(id)
	h.mu.Lock()
	defer h.mu.Unlock()
	if !isWanted() {
		hold.Release()
		return nil
	}
	h.ofReplica[r] = hold
	return hold
}

// Hold returns a point's hold on a replica, or nil.
func (s *Set) Hold(id int64, r *replica.Replica) *log.Hold {
	h := &s.holds
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.id != id {
		return nil
	}
	return h.ofReplica[r]
}

// limitHolds ends the holds that have lasted too long, and those that keep space which producers are about to need.
func (s *Set) limitHolds() {
	h := &s.holds
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ofReplica == nil {
		return
	}
	if time.Now().After(h.expires) || time.Since(h.began) > maxHoldTime {
		s.o.Logger.Warn("releasing the logs of a recovery point that has stalled or takes too long", "held_for", time.Since(h.began))
		h.releaseAll()
		return
	}
	for r, hold := range h.ofReplica {
		bytes := hold.KeptBytes()
		if bytes > 0 && s.needsSpace(r) {
			s.o.Logger.Warn("releasing segments that were kept for a recovery point, because the disk or the tenant is nearly full",
				"partition", r.String(), "bytes", bytes)
			hold.Release()
		}
	}
}

func (s *Set) needsSpace(r *replica.Replica) bool {
	if d := r.Dir(); d != nil && d.Volume().IsNearlyFull() {
		return true
	}
	t := s.Newest().Tenants().Get(tenant.PrefixOf(r.Topic()))
	return t != nil && s.isNearlyFull(t)
}
