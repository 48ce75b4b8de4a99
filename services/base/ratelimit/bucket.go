package ratelimit

import (
	"maps"
	"time"
)

// maxDelay keeps a huge debt at a tiny rate from overflowing a time.Duration.
const maxDelay = time.Hour

// DelayOf converts a wait in seconds, which may be negative or huge, to a duration of at most an hour.
func DelayOf(seconds float64) time.Duration {
	return time.Duration(min(max(seconds, 0), maxDelay.Seconds()) * float64(time.Second))
}

// Bucket is a token bucket that may go into debt: work of any size is admitted, and later work waits until it is paid off.
// The zero value is unlimited. It is not safe for concurrent use.
type Bucket struct {
	// Burst is how far callers may run ahead of the rate without a delay.
	Burst time.Duration

	// perSecond is 0 when unlimited.
	perSecond float64
	debt      float64
	asOf      time.Time
}

// SetRate changes the rate, for the outstanding debt too. Rates below 1 count as 1, so that nobody waits forever.
func (b *Bucket) SetRate(now time.Time, perSecond float64) {
	b.Take(now, 0)
	b.perSecond = max(1, perSecond)
	if perSecond >= Unlimited {
		*b = Bucket{Burst: b.Burst}
	}
}

// Take charges n tokens; a negative n refunds them. A time in the future reserves the tokens for then.
func (b *Bucket) Take(at time.Time, n int64) {
	if b.perSecond == 0 {
		return
	}
	if at.After(b.asOf) {
		b.debt = max(0, b.debt-b.perSecond*at.Sub(b.asOf).Seconds())
		b.asOf = at
	}
	b.debt = max(0, b.debt+float64(n))
}

// Delay returns how long the next work has to wait, at most an hour.
func (b *Bucket) Delay(now time.Time) time.Duration {
	if b.perSecond == 0 {
		return 0
	}
	seconds := b.debt/b.perSecond - now.Sub(b.asOf).Seconds() - b.Burst.Seconds()
	return DelayOf(seconds)
}

// Full reports whether everything taken has been paid off, so that the bucket is as good as a new one.
func (b *Bucket) Full(now time.Time) bool { return b.debt <= b.perSecond*now.Sub(b.asOf).Seconds() }

// Buckets has a Bucket for each key, and drops the full ones as it grows. The zero value is empty. It is not safe for concurrent use.
type Buckets[K comparable] struct {
	byKey   map[K]*Bucket
	pruneAt int
}

// Get returns the bucket of a key, set to a rate and a burst. It is valid until the next call.
func (s *Buckets[K]) Get(now time.Time, key K, perSecond float64, burst time.Duration) *Bucket {
	if s.byKey == nil {
		s.byKey = map[K]*Bucket{}
	}
	if len(s.byKey) >= s.pruneAt {
		maps.DeleteFunc(s.byKey, func(_ K, b *Bucket) bool { return b.Full(now) })
		s.pruneAt = 2*len(s.byKey) + 1
	}
	b := s.byKey[key]
	if b == nil {
		b = new(Bucket)
		s.byKey[key] = b
	}
	b.Burst = burst
	b.SetRate(now, perSecond)
	return b
}
