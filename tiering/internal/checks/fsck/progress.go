package fsck

import (
	"sync"
	"sync/atomic"

	"chancery.example/chancery.git/services/rpc/tieringclient"
)

// progress is how far a check is.
type progress struct {
	segments, verified, verifiedBytes atomic.Int64
}

// running has the progress of the checks whose callers have given them an id.
type running struct {
	mu   sync.Mutex
	byID map[string]*progress
}

func (r *running) add(id string, p *progress) (remove func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byID == nil {
		r.byID = map[string]*progress{}
	}
	r.byID[id] = p
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.byID, id)
	}
}

// Progress returns how far a check is. It is zero unless that runs.
func (s *Fsck) Progress(id string) tieringclient.CheckProgress {
	s.running.mu.Lock()
	defer s.running.mu.Unlock()
	p := s.running.byID[id]
	if p == nil {
		return tieringclient.CheckProgress{}
	}
	return tieringclient.CheckProgress{Segments: p.segments.Load(), Verified: p.verified.Load(), VerifiedBytes: p.verifiedBytes.Load()}
}
