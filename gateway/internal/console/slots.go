package console

import (
	"context"
	"net/http"
	"sync"
)

// slots bounds the requests in progress, and so their memory, without letting one owner take them all.
type slots struct {
	limit, ownerLimit int

	mu      sync.Mutex
	used    int
	byOwner map[string]int
	freed   chan struct{}
}

func newSlots(limit, ownerLimit int) *slots {
	return &slots{limit: limit, ownerLimit: ownerLimit, byOwner: map[string]int{}, freed: make(chan struct{})}
}

func (s *slots) acquire(ctx context.Context, owner string) error {
	for {
		s.mu.Lock()
		if s.used < s.limit && s.byOwner[owner] < s.ownerLimit {
			s.used++
			s.byOwner[owner]++
			s.mu.Unlock()
			return nil
		}
		freed := s.freed
		s.mu.Unlock()
		select {
		case <-freed:
		case <-ctx.Done():
			return refuse(http.StatusServiceUnavailable, "Too many console requests are in progress. Try again in a moment.")
		}
	}
}

func (s *slots) release(owner string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used--
	if s.byOwner[owner]--; s.byOwner[owner] == 0 {
		delete(s.byOwner, owner)
	}
	close(s.freed)
	s.freed = make(chan struct{})
}
