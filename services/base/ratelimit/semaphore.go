package ratelimit

import (
	"context"
	"slices"
	"sync"
)

// Semaphore bounds concurrency, first come first served. It is safe for concurrent use.
type Semaphore struct {
	mu          sync.Mutex
	size, taken int
	// waiting has a channel for each waiter, closed when it has a slot.
	waiting []chan struct{}
}

// NewSemaphore returns a semaphore with size slots.
func NewSemaphore(size int) *Semaphore { return &Semaphore{size: size} }

// Acquire waits for a slot.
func (s *Semaphore) Acquire(ctx context.Context) error {
	turn := make(chan struct{})
	s.mu.Lock()
	s.waiting = append(s.waiting, turn)
	s.admit()
	s.mu.Unlock()
	select {
	case <-turn:
		return nil
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.waiting, turn); i >= 0 {
		s.waiting = slices.Delete(s.waiting, i, i+1)
	} else { // the slot was granted at the same time
		s.taken--
		s.admit()
	}
	return context.Cause(ctx)
}

// Release frees a slot.
func (s *Semaphore) Release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken--
	s.admit()
}

// IdlePercent returns the share of slots that are free.
func (s *Semaphore) IdlePercent() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(max(0, 100*(s.size-s.taken)/max(1, s.size)))
}

// Size returns the number of slots.
func (s *Semaphore) Size() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size
}

// Resize changes the number of slots. Holders keep theirs when it shrinks.
func (s *Semaphore) Resize(size int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.size = size
	s.admit()
}

// admit hands free slots to waiters. The mutex is held.
func (s *Semaphore) admit() {
	for s.taken < s.size && len(s.waiting) > 0 {
		close(s.waiting[0])
		s.waiting = s.waiting[1:]
		s.taken++
	}
}
