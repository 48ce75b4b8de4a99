package ratelimit

import (
	"context"
	"math"
	"sync"
	"time"
)

// Limiter blocks callers to keep them to a rate. Unlike a Quota it never forgets a debt, so it also holds for work that takes
// longer than all windows, such as the upload of a large segment. It is safe for concurrent use.
type Limiter struct {
	mu     sync.Mutex
	bucket Bucket
	// changed is closed to wake the waiters when the rate is set.
	changed chan struct{}
}

// NewLimiter returns a limiter whose callers may run ahead of the rate by burst.
func NewLimiter(perSecond float64, burst time.Duration) *Limiter {
	l := &Limiter{bucket: Bucket{Burst: burst}, changed: make(chan struct{})}
	l.bucket.SetRate(time.Now(), perSecond)
	return l
}

// BurstOf converts Kafka's quota window settings to a burst: all windows but the current one.
func BurstOf(windows int, length time.Duration) time.Duration {
	n := time.Duration(max(1, windows-1))
	return n * min(length, math.MaxInt64/n)
}

// SetRate changes the rate, also for callers that are waiting.
func (l *Limiter) SetRate(perSecond float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bucket.SetRate(time.Now(), perSecond)
	close(l.changed)
	l.changed = make(chan struct{})
}

// Wait blocks until earlier work is paid off, then charges n tokens.
func (l *Limiter) Wait(ctx context.Context, n int64) error {
	for {
		l.mu.Lock()
		now := time.Now()
		delay := l.bucket.Delay(now)
		changed := l.changed
		if delay == 0 {
			l.bucket.Take(now, n)
			l.mu.Unlock()
			return nil
		}
		l.mu.Unlock()
		select {
		case <-time.After(delay):
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Delay returns how long Wait would block now.
func (l *Limiter) Delay() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bucket.Delay(time.Now())
}
