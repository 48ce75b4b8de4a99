// Package wait is how tests wait for a state that nothing announces. It works in real time and in a synctest bubble.
//
// It must never be used to retry an action that should have succeeded the first time.
package wait

import (
	"context"
	"errors"
	"testing"
	"time"
)

// DefaultLimit is long enough for a cluster of processes on a busy machine.
const DefaultLimit = 2 * time.Minute

// The pause between two checks starts short for tests within a process, and grows for those that ask other processes.
const (
	firstPause   = time.Millisecond
	longestPause = 100 * time.Millisecond
)

var errNotMet = errors.New("the condition was never met")

// For waits until met returns true, and fails the test after DefaultLimit.
func For(t testing.TB, what string, met func() bool) {
	t.Helper()
	Until(t, what, func() error {
		if met() {
			return nil
		}
		return errNotMet
	})
}

// Until waits until check returns nil. After DefaultLimit it fails the test with the last error, which should say what was seen.
func Until(t testing.TB, what string, check func() error) {
	t.Helper()
	Within(t, DefaultLimit, what, func(context.Context) error { return check() })
}

// Within is Until with another limit. The check gets a context that ends at the limit.
func Within(t testing.TB, limit time.Duration, what string, check func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), limit) // Not the test's, which has ended when a cleanup waits.
	defer cancel()
	UntilDone(ctx, t, what, func() error { return check(ctx) })
}

// UntilDone is Until with the limit of a context.
func UntilDone(ctx context.Context, t testing.TB, what string, check func() error) {
	t.Helper()
	var last error
	start := time.Now()
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		err := check()
		if err == nil {
			return
		}
		if ctx.Err() == nil || last == nil { // The deadline itself explains nothing.
			last = err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			t.Fatalf("waited %s for %s: %v", time.Since(start).Round(time.Millisecond), what, last)
			return
		}
	}
}
