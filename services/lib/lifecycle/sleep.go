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
