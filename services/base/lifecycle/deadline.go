package lifecycle

import (
	"context"
	"errors"
	"time"
)

const (
	// abortTimeout bounds the cleanup after a failed start.
	abortTimeout = 10 * time.Second
	// overrun is how long Start or Stop may keep running after its context is done.
	overrun = 5 * time.Second
)

// ErrStuck reports a service that ignored its context, typically because it is blocked on a disk. The process must exit.
var ErrStuck = errors.New("still blocked after its deadline")

// Abort calls stop after a failed start. It has a deadline of its own, since ctx may be what interrupted the start.
func Abort(ctx context.Context, stop func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	return bounded(ctx, stop)
}

// bounded runs step, and abandons it if it outlives ctx by more than overrun.
func bounded(ctx context.Context, step func(context.Context) error) error {
	done := make(chan error, 1)
	go func() { done <- step(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(overrun):
		return ErrStuck
	}
}
