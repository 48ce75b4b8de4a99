package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"time"
)

const (
	// The least warm-up of a JVM has this many windows, and the longest maxWarmUpFactor times as many.
	warmUpWindows   = 5
	maxWarmUpFactor = 3
	// stillFalling is the share of the best earlier cost below which a window counts as a gain and not as noise.
	stillFalling = 0.97
)

// isWarm reports whether the cost of a unit of work has stopped falling, given that of each window so far.
func isWarm(costs []float64) bool {
	last := len(costs) - 1
	return len(costs) >= warmUpWindows && costs[last] >= stillFalling*slices.Min(costs[:last]) && !math.IsInf(costs[last], 0)
}

// warmUp lets a running load go on until it may be measured. Its time counts from the first answer, after all connecting and logging in.
func warmUp(ctx context.Context, o options, c *cluster, w work, round int, t *tally, done <-chan error) error {
	for began := time.Now(); t.requests.Load() == 0 && !w.silent; {
		if time.Since(began) > startTimeout {
			return fmt.Errorf("no request was answered in %s", startTimeout)
		}
		if err := pause(ctx, 10*time.Millisecond, done); err != nil {
			return err
		}
	}
	if round == 0 && c.mayBeJVM() {
		if err := warmJVM(ctx, o.firstWarmUp, c, t, done); err != nil {
			return err
		}
	}
	return pause(ctx, max(o.warmUp, w.warmUp), done)
}

// warmJVM lets a running load go on until the cluster is warm, for at least the given time.
func warmJVM(ctx context.Context, least time.Duration, c *cluster, t *tally, done <-chan error) error {
	var costs []float64
	for before := read(c, t); !isWarm(costs); {
		if len(costs) == maxWarmUpFactor*warmUpWindows {
			fmt.Fprintf(os.Stderr, "%s was still getting cheaper when its warm-up reached the limit; raise --jvm-warm-up\n", c.name)
			break
		}
		if err := pause(ctx, least/warmUpWindows, done); err != nil {
			return err
		}
		now := read(c, t)
		cost := now.since(before)[cpuPerRequest]
		if math.IsNaN(cost) { // No request was finished.
			cost = math.Inf(1)
		}
		costs, before = append(costs, cost), now
	}
	fmt.Fprintf(os.Stderr, "warmed %s up for %s; CPU µs for a request went %.0f\n", c.name, least/warmUpWindows*time.Duration(len(costs)), costs)
	return nil
}
