package ratelimit_test

import (
	"math"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
)

func TestBucket(t *testing.T) {
	now := time.Unix(1000, 0)
	var b ratelimit.Bucket
	for _, step := range []struct {
		name string
		do   func()
		want time.Duration
	}{
		{"the zero value is unlimited", func() { b.Take(now, math.MaxInt64) }, 0},
		{"debt", func() { b.SetRate(now, 100); b.Take(now, 400) }, 4 * time.Second},
		{"refund", func() { b.Take(now, -200) }, 2 * time.Second},
		{"a new rate applies to the debt", func() { b.SetRate(now, 200) }, time.Second},
		{"reservation", func() { b.Take(now.Add(5*time.Second), 200) }, 6 * time.Second},
		{"no overflow", func() { b.Take(now, math.MaxInt64) }, time.Hour},
		{"unlimited clears the debt", func() { b.SetRate(now, math.MaxFloat64); b.SetRate(now, 1) }, 0},
	} {
		step.do()
		if got := b.Delay(now); got != step.want {
			t.Fatalf("%s: delay %s, want %s", step.name, got, step.want)
		}
	}
}
