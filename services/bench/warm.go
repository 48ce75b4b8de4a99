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

// isWarm reports whether the cost of a unit of work has stopped falling, given that of each window so far. One window without a gain may be
// chance, so it takes two.
func isWarm(costs []float64) bool {
	if len(costs) < warmUpWindows {
		return false
	}
	earlier := costs[:len(costs)-2]
	latest := costs[len(costs)-2:]
	return slices.Min(latest) >= stillFalling*slices.Min(earlier) && !math.IsInf(slices.Max(latest), 0)
}

func (o options) warmsJVM(c *deployment, round int) bool {
	return round == 0 && c.isKafka() && o.firstWarmUp > 0
}

// warmUp lets a running load go on until it may be measured, and reports whether a JVM was still not warm at the limit. Its time counts
// from the first answer, after connecting and logging in.
func warmUp(ctx context.Context, o options, c *deployment, w work, round int, t *tally, done <-chan error) (cold bool, err error) {
	if !w.silent {
		if err := awaitAnswer(ctx, t, 0, done); err != nil {
			return false, err
		}
	}
	if o.warmsJVM(c, round) {
		cold, err = warmJVM(ctx, max(o.firstWarmUp, w.jvmWarmUp), c, t, done)
		if err != nil {
			return false, err
		}
	}
	return cold, o.goOn(ctx, max(o.warmUp, w.warmUp), t, done)
}

// warmJVM lets a running load go on until the cluster is warm, for at least the given time.
func warmJVM(ctx context.Context, least time.Duration, c *deployment, t *tally, done <-chan error) (cold bool, err error) {
	var costs []float64
	for before := read(c, t); !isWarm(costs) && len(costs) < maxWarmUpFactor*warmUpWindows; {
		if err := pause(ctx, least/warmUpWindows, done); err != nil {
			return false, err
		}
		now := read(c, t)
		cost := now.since(before)[cpuPerRequest]
		if math.IsNaN(cost) { // No request was finished.
			cost = math.Inf(1)
		}
		costs = append(costs, cost)
		before = now
	}
	fmt.Fprintf(os.Stderr, "warmed %s up for %s; CPU µs for a request went %.0f\n", c.name, least/warmUpWindows*time.Duration(len(costs)), costs)
	return !isWarm(costs), nil
}
