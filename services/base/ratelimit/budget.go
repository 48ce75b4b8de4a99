package ratelimit

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// Budget bounds the bytes that a process holds in memory for one purpose. Waiters are served in order, and flow control passes the
// backpressure on to the client.
type Budget struct {
	total int64
	sem   *semaphore.Weighted
}

// NewBudget creates a budget of a number of bytes.
func NewBudget(bytes int64) *Budget {
	return &Budget{total: bytes, sem: semaphore.NewWeighted(bytes)}
}

// Acquire waits for n bytes and returns the number acquired, which the caller must release. A request larger than the whole
// budget acquires all of it, so that it runs alone instead of blocking forever.
func (b *Budget) Acquire(ctx context.Context, n int64) (int64, error) {
	n = min(n, b.total)
	return n, b.sem.Acquire(ctx, n)
}

// TryAcquire acquires n bytes, capped at the whole budget. It returns false if it would have to wait.
func (b *Budget) TryAcquire(n int64) (taken int64, ok bool) {
	n = min(n, b.total)
	return n, b.sem.TryAcquire(n)
}

// Release returns n bytes to the budget.
func (b *Budget) Release(n int64) { b.sem.Release(n) }
