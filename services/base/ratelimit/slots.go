package ratelimit

import (
	"context"
	"sync"
)

// Slots is a Semaphore of which no owner can take all. An owner's surplus waits apart, so it is not ahead of the others either.
// It is safe for concurrent use.
type Slots struct {
	all       *Semaphore
	ownerSize int

	mu     sync.Mutex
	owners map[string]*ownerSlots
}

type ownerSlots struct {
	*Semaphore
	callers int
}

// NewSlots returns size slots, at most ownerSize of them for one owner.
func NewSlots(size, ownerSize int) *Slots {
	return &Slots{all: NewSemaphore(size), ownerSize: ownerSize, owners: map[string]*ownerSlots{}}
}

// Acquire waits for a slot, and returns the function that frees it. It fails only if ctx is done first.
func (s *Slots) Acquire(ctx context.Context, owner string) (release func(), err error) {
	own := s.addCallers(owner, 1)
	err = own.Acquire(ctx)
	if err == nil {
		err = s.all.Acquire(ctx)
		if err == nil {
			return func() { s.all.Release(); own.Release(); s.addCallers(owner, -1) }, nil
		}
		own.Release()
	}
	s.addCallers(owner, -1)
	return nil, err
}

// Do holds a slot while work runs.
func (s *Slots) Do(ctx context.Context, owner string, work func()) error {
	release, err := s.Acquire(ctx, owner)
	if err != nil {
		return err
	}
	defer release()
	work()
	return nil
}

func (s *Slots) addCallers(owner string, n int) *Semaphore {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.owners[owner]
	if own == nil {
		own = &ownerSlots{Semaphore: NewSemaphore(s.ownerSize)}
		s.owners[owner] = own
	}
	own.callers += n
	if own.callers == 0 {
		delete(s.owners, owner)
	}
	return own.Semaphore
}
