// Package backoff computes pauses that double. It must never read a clock or wait, so that pure machines can use all but Jitter.
package backoff

import (
	"math/rand/v2"
	"time"
)

// Policy is a pause that starts at Base, and doubles with each failure in a row up to Max.
type Policy struct{ Base, Max time.Duration }

// Next returns the pause that follows the last one, which is zero at first.
func (p Policy) Next(last time.Duration) time.Duration { return min(max(2*last, p.Base), p.Max) }

// Delay returns the pause after a number of failures in a row, counted from 1.
func (p Policy) Delay(failures int) (pause time.Duration) {
	for i := 0; i < failures && pause < p.Max; i++ {
		pause = p.Next(pause)
	}
	return pause
}

// Jitter shortens a pause by up to a half, so that those who failed together do not retry together.
func Jitter(pause time.Duration) time.Duration { return Shorten(pause, rand.Float64()/2) }

// Shorten takes a fraction off a pause, for callers that bring their own random number.
func Shorten(pause time.Duration, fraction float64) time.Duration {
	return pause - time.Duration(fraction*float64(pause))
}
