package segmentstore

import (
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/backoff"
)

// breakerFailures in a row say that the store is unavailable.
const breakerFailures = 8

// breakerBackoff is how long nobody asks a store that is unavailable, before one request tries.
var breakerBackoff = backoff.Policy{Base: 500 * time.Millisecond, Max: 15 * time.Second}

// maxFailedKeys bounds the keys that a breaker remembers.
const maxFailedKeys = 4096

// breaker stops retries against a store that keeps failing. While it is open, requests for keys that have failed are refused,
// except for one probe at a time. Any other key gets an attempt, so that bad objects cannot block good ones. Any response from the
// store, even a refusal, closes it.
type breaker struct {
	mu       sync.Mutex
	failures int
	rounds   int
	until    time.Time
	probing  bool
	failed   map[string]bool
	// last is why the store was last considered unavailable.
	last error
}

// allow reports whether a request may go out, and otherwise when to ask again.
func (b *breaker) allow(now time.Time, key string) (wait time.Duration, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failures < breakerFailures || !b.failed[key] {
		return 0, true
	}
	if now.Before(b.until) {
		return b.until.Sub(now), false
	}
	if b.probing {
		return breakerBackoff.Base, false
	}
	b.probing = true
	return 0, true
}

// outcome of a request for the breaker.
type outcome int

const (
	answered outcome = iota
	unreachable
	// unknown says nothing about the store, such as when the caller has given up.
	unknown
)

func (b *breaker) done(now time.Time, key string, o outcome, err error, random float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	wasProbe := b.probing && b.failed[key]
	b.probing = b.probing && !wasProbe
	switch o {
	case answered:
		b.failures = 0
		b.rounds = 0
		b.last = nil
		b.failed = nil
		b.probing = false
	case unreachable:
		if b.failed == nil || len(b.failed) >= maxFailedKeys {
			b.failed = map[string]bool{}
			b.probing = false
		}
		b.failed[key] = true
		b.failures++
		b.last = err
		if b.failures == breakerFailures || b.failures > breakerFailures && wasProbe {
			b.rounds++
			b.until = now.Add(backoff.Shorten(breakerBackoff.Delay(b.rounds), random/2))
		}
	case unknown:
	}
}

// reason is why the store was last considered unavailable; nil for no reason.
func (b *breaker) reason() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.last
}
