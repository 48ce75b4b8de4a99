package lifecycle

import (
	"context"
	"time"
)

// Sleep waits out a delay. It returns the context's error if that is done first.
func Sleep(ctx context.Context, delay time.Duration) error {
	if delay <= 0 {
		return nil
	}
	select {
	case <-time.After(delay):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Wake tells a loop that it has work, without waiting. Its channel holds one signal, which stands for all until the loop takes it.
func Wake(loop chan<- struct{}) {
	select {
	case loop <- struct{}{}:
	default:
	}
}
