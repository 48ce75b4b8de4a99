package deploy

import (
	"context"
	"fmt"
	"math"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
)

// remaining is what a wait has before it. An amount of 0 ends it.
type remaining struct {
	amount int64
	text   string
}

// unknown is for a look that has failed in a way that may pass. It is never progress.
func unknown(err error) remaining { return remaining{math.MaxInt64, err.Error()} }

const (
	pollInterval = time.Second
	// reportInterval is the least time between two lines about one wait.
	reportInterval = 10 * time.Second
)

// stalled is a wait that has run out of patience.
type stalled struct{ error }

func (r *run) await(ctx context.Context, look func(context.Context) (remaining, error)) error {
	return r.awaitWithin(ctx, r.Patience, look)
}

// awaitWithin looks until nothing remains or a look fails. Only an amount below all earlier ones is progress, so a replica that
// chases a busy leader for ever does not keep the wait alive.
func (r *run) awaitWithin(ctx context.Context, patience time.Duration, look func(context.Context) (remaining, error)) error {
	least := int64(math.MaxInt64)
	progressed := time.Now()
	reported := time.Now()
	for {
		left, err := look(ctx)
		if err != nil || left.amount == 0 {
			return err
		}
		if left.amount < least {
			least = left.amount
			progressed = time.Now()
		}
		if time.Since(progressed) > patience {
			return stalled{fmt.Errorf("there was no progress for %s: %s", patience, left.text)}
		}
		if time.Since(reported) > reportInterval {
			fmt.Fprintf(r.Warnings, "      waiting: %s\n", left.text)
			reported = time.Now()
		}
		if err := lifecycle.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// insist repeats a request that may meet a gateway or a controller in the middle of a change. Each must be harmless to repeat.
func (r *run) insist(ctx context.Context, request func(context.Context) error) error {
	return r.await(ctx, func(ctx context.Context) (remaining, error) {
		if err := request(ctx); err != nil {
			return unknown(err), nil
		}
		return remaining{}, nil
	})
}
