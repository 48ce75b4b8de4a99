package objectstore

import "time"

// Backoff is a job's retry delay: Base doubles with each consecutive failure up to Max, and a fraction Jitter of it is
// randomized so that jobs that failed together do not retry together. It is a plain value with no clock.
type Backoff struct {
	Base   time.Duration
	Max    time.Duration
	Jitter float64
}

// Delay returns the wait after the given number of consecutive failures, counted from 1. random is in [0, 1).
func (b Backoff) Delay(failures int, random float64) time.Duration {
	if failures <= 0 {
		return 0
	}
	d := b.Base
	for i := 1; i < failures && d < b.Max; i++ {
		d *= 2
	}
	d = min(d, b.Max)
	return d - time.Duration(b.Jitter*random*float64(d))
}
