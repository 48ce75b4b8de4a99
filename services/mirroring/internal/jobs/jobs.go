// Package jobs runs work that may outlast a report, whose client asks again until it has ended.
//
// It owns the goroutines of that work and its results. It must never keep either for a client that has stopped asking.
package jobs

import (
	"context"
	"errors"
	"sync"
	"time"
)

// ErrUnfinished means that the job goes on.
var ErrUnfinished = errors.New("the work has not ended yet")

var errBusy = errors.New("the mirroring instance is stopping, or busy with other checks; try again")

// Set has at most one job for each key. It is safe for concurrent use.
type Set[K comparable, V any] struct {
	lease time.Duration
	limit int

	mu      sync.Mutex
	byKey   map[K]*job[V]
	stopped bool
	running sync.WaitGroup
}

type job[V any] struct {
	cancel context.CancelFunc
	lease  *time.Timer
	// done is closed when result and err are set.
	done   chan struct{}
	result V
	err    error
}

// New returns a set of at most limit jobs. The lease is how long one goes on, or keeps its result, while nobody asks for it.
func New[K comparable, V any](lease time.Duration, limit int) *Set[K, V] {
	return &Set[K, V]{lease: lease, limit: limit, byKey: map[K]*job[V]{}}
}

// Await returns the result of the job with a key, which it starts if there is none, or ErrUnfinished if the context ends first.
func (s *Set[K, V]) Await(ctx context.Context, key K, run func(context.Context) (V, error)) (none V, _ error) {
	j := s.join(key, run)
	if j == nil {
		return none, errBusy
	}
	select {
	case <-j.done:
		s.drop(key, j)
		return j.result, j.err
	case <-ctx.Done():
		return none, ErrUnfinished
	}
}

// join returns nil if no job can start.
func (s *Set[K, V]) join(key K, run func(context.Context) (V, error)) *job[V] {
	s.mu.Lock()
	defer s.mu.Unlock()
	if j := s.byKey[key]; j != nil {
		j.lease.Reset(s.lease)
		return j
	}
	if s.stopped || len(s.byKey) >= s.limit {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	j := &job[V]{cancel: cancel, done: make(chan struct{})}
	j.lease = time.AfterFunc(s.lease, func() { s.drop(key, j) })
	s.byKey[key] = j
	s.running.Go(func() {
		defer close(j.done)
		j.result, j.err = run(ctx)
	})
	return j
}

func (s *Set[K, V]) drop(key K, j *job[V]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	j.lease.Stop()
	j.cancel()
	if s.byKey[key] == j {
		delete(s.byKey, key)
	}
}

// Stop cancels the jobs and waits for them. No more start.
func (s *Set[K, V]) Stop() {
	s.mu.Lock()
	s.stopped = true
	for _, j := range s.byKey {
		j.lease.Stop()
		j.cancel()
	}
	s.mu.Unlock()
	s.running.Wait()
}
