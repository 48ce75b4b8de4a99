// Package saturate is arithmetic that stops at the ends of the range instead of wrapping around.
//
// Users write the largest long to mean "forever" or "no limit". Any 64-bit setting or request field must go through this
// package before it is added, scaled or turned into a duration; otherwise "forever" wraps around to "immediately".
package saturate

import (
	"math"
	"time"
)

// Forever is the longest duration that Duration returns, about 73 years. It is a quarter of the type's range, so callers
// can add a grace period or jitter to a converted duration, or double it, with ordinary arithmetic.
const Forever = time.Duration(math.MaxInt64 / 4)

// Duration returns n units, limited to ±Forever.
func Duration(n int64, unit time.Duration) time.Duration {
	return min(max(Mul(time.Duration(n), unit), -Forever), Forever)
}

// Millis returns ms milliseconds, limited to ±Forever.
func Millis(ms int64) time.Duration { return Duration(ms, time.Millisecond) }

// Add returns a+b, or the nearest value that fits.
func Add[T ~int64](a, b T) T {
	if sum := a + b; (sum > a) == (b > 0) {
		return sum
	}
	return limit[T](b > 0)
}

// Sub returns a-b, or the nearest value that fits.
func Sub[T ~int64](a, b T) T {
	if difference := a - b; (difference < a) == (b > 0) {
		return difference
	}
	return limit[T](b < 0)
}

// Mul returns a*b, or the nearest value that fits.
func Mul[T ~int64](a, b T) T {
	if a == 0 || b == 0 {
		return 0
	}
	positive := (a > 0) == (b > 0)
	if product := a * b; product/b == a && (product > 0) == positive {
		return product
	}
	return limit[T](positive)
}

func limit[T ~int64](positive bool) T {
	if positive {
		return math.MaxInt64
	}
	return math.MinInt64
}
