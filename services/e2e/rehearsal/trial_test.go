package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// trial is a testing.TB whose Fatal ends only one check, so that the rehearsal goes on and the verdict decides what the failure means.
type trial struct {
	testing.TB
	err error
}

func (t *trial) Fatal(args ...any) { t.Fatalf("%s", fmt.Sprint(args...)) }

func (t *trial) Fatalf(format string, args ...any) {
	t.err = errors.New(strings.TrimSpace(fmt.Sprintf(format, args...)))
	runtime.Goexit()
}

// try returns the failure of a function.
func try(t testing.TB, run func(testing.TB)) error {
	inner := &trial{TB: t}
	var running sync.WaitGroup
	running.Go(func() { run(inner) })
	running.Wait()
	return inner.err
}

// together runs a function for all items at once, and fails afterwards if any has failed.
func together[T any](t testing.TB, items []T, run func(testing.TB, T)) {
	failures := make([]error, len(items))
	var running sync.WaitGroup
	for i, item := range items {
		running.Go(func() {
			failures[i] = try(t, func(t testing.TB) { run(t, item) })
		})
	}
	running.Wait()
	testkit.Must(t, errors.Join(failures...))
}

// await waits until check returns nil, for as long as anything may take at this scale.
func await(t testing.TB, what string, check func() error) {
	awaitWithin(t, chosenScale().patience, what, check)
}

func awaitWithin(t testing.TB, limit time.Duration, what string, check func() error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	began := time.Now()
	wait.Within(ctx, t, what, func() (bool, error) {
		time.Sleep(min(time.Since(began)/10, 2*time.Second)) // Frequent checks would take the CPU from what they wait for.
		err := check()
		return err == nil, err
	})
}

// every calls a function periodically, until it fails, stop is called or the test ends. stop returns the failure.
func every(t testing.TB, period time.Duration, run func() error) (stop func() error) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	var err error
	running.Go(func() {
		for ticks := time.Tick(period); err == nil; {
			select {
			case <-ticks:
				err = run()
			case <-ctx.Done():
				return
			}
		}
	})
	return func() error {
		cancel()
		running.Wait()
		return err
	}
}
