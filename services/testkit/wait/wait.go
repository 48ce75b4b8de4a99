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
const DefaultLimit = 3 * time.Minute

// The pause between two checks is a quarter of the time waited so far, within these bounds.
const (
	shortestPause = time.Millisecond
	longestPause  = 200 * time.Millisecond
)

var errNotMet = errors.New("the condition was never met")

// Context ends after DefaultLimit, so that a call which hangs fails its test.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), DefaultLimit)
	t.Cleanup(cancel)
	return ctx
}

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
	ctx, cancel := context.WithTimeout(context.Background(), DefaultLimit) // Not the test's, which has ended when a cleanup waits.
	defer cancel()
	Within(ctx, t, what, func() (bool, error) {
		err := check()
		return err == nil, err
	})
}

// Within waits until met returns true, and fails the test with met's last error when the context ends.
func Within(ctx context.Context, t testing.TB, what string, met func() (bool, error)) {
	t.Helper()
	start := time.Now()
	last := errNotMet
	for {
		ok, err := met()
		if ok {
			return
		}
		if err != nil && (ctx.Err() == nil || errors.Is(last, errNotMet)) { // The deadline itself explains nothing.
			last = err
		}
		select {
		case <-time.After(min(max(time.Since(start)/4, shortestPause), longestPause)):
		case <-ctx.Done():
			t.Fatalf("waited %s for %s: %v", time.Since(start).Round(time.Millisecond), what, last)
			return
		}
	}
}
