package lifecycle

import (
	"context"
	"time"
)

// UntilTick returns how long periodic work waits for its next turn: the interval, shortened so that it ends at a round time of the
// clock. Timers that end together wake an idle process once, and waking it costs far more than most checks do.
//
// A round time is a multiple of the longest step that divides both the interval and a second. So only the first wait is shortened,
// by less than a second, unless the work takes longer than that step.
func UntilTick(now time.Time, interval time.Duration) time.Duration {
	step := time.Second
	for rest := interval; rest > 0; {
		step, rest = rest, step%rest
	}
	return interval - time.Duration(now.Nanosecond())%step
}

// Tick is Sleep for periodic work; see UntilTick.
func Tick(ctx context.Context, interval time.Duration) error {
	return Sleep(ctx, UntilTick(time.Now(), interval))
}
