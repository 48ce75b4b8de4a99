package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// measureInTurns lets the clusters do a work one after the other, round by round, so that a machine whose speed changes favours none.
func measureInTurns(ctx context.Context, o options, clusters []*cluster, w work) ([]row, error) {
	var rows []row
	for round := range o.rounds {
		for _, c := range clusters {
			if !w.basic && (c.program == floorProgram || c.name == replicatedShape && w.bare == nil) {
				continue
			}
			turn := o
			if round == 0 && (c.program == kafkaProgram || c.program == otherProgram) {
				turn.warmUp = max(o.warmUp, o.firstWarmUp)
			}
			got, err := measure(ctx, turn, c, w, round)
			if err != nil {
				return nil, fmt.Errorf("%s in %s: %w", w.name, c.name, err)
			}
			fmt.Fprintf(os.Stderr, "measured %s in %s: %.0f MB/s, %.0f requests/s, %.2f cores\n", w.name, c.name, got[0].mbPerSec, got[0].reqPerSec, got[0].cpuCores)
			rows = append(rows, got...)
			if w.bare != nil {
				if got, err = measureBare(ctx, o, c, w); err != nil {
					return nil, fmt.Errorf("%s on bare files: %w", w.name, err)
				}
				rows = append(rows, got...)
			}
		}
	}
	return medians(rows), nil
}

// measure runs one kind of work: warm-up, then the time that counts. It gives a row for the work, and one for each of its steps.
func measure(ctx context.Context, o options, c *cluster, w work, round int) ([]row, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if w.prepare != nil && c.program != floorProgram {
		if err := w.prepare(ctx, c.target); err != nil {
			return nil, fmt.Errorf("prepare: %w", err)
		}
	}
	var t tally
	done := make(chan error, 1)
	go func() { done <- w.run(ctx, c.target, &t) }()

	if err := pause(ctx, o.warmUp, done); err != nil {
		return nil, err
	}
	profiled := c.profile(ctx, o.profileDir, w.name, round, o.measureTime)
	t.counting.Store(true)
	bytes0, requests0, usage0, start := t.bytes.Load(), t.requests.Load(), c.usage(), time.Now()
	if err := pause(ctx, o.measureTime, done); err != nil {
		return nil, err
	}
	elapsed := time.Since(start).Seconds()
	bytes, requests, used := t.bytes.Load()-bytes0, t.requests.Load()-requests0, c.usage()
	t.counting.Store(false)
	if err := errors.Join(profiled(), c.alive()); err != nil {
		return nil, err
	}
	cancel()
	if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
		return nil, err
	}
	if n := t.failures.Load(); n > 0 {
		return nil, fmt.Errorf("%d partitions answered with an error, the first %s", n, t.firstFailure())
	}
	r := row{shape: c.name, work: w.name, mbPerSec: float64(bytes) / elapsed / (1 << 20), reqPerSec: float64(requests) / elapsed, memory: used}
	r.p50, r.p99 = t.quantile(0.50), t.quantile(0.99)
	cpu := used.cpuSeconds - usage0.cpuSeconds
	r.cpuCores = cpu / elapsed
	if requests > 0 {
		r.cpuPerReq = cpu * 1e6 / float64(requests)
	}
	if bytes > 0 {
		r.cpuPerGiB = cpu / (float64(bytes) / (1 << 30))
	}
	rows := []row{r}
	for _, name := range t.stepNames() {
		rows = append(rows, row{shape: c.name, work: "  of which " + name, p50: t.stepQuantile(name, 0.50), p99: t.stepQuantile(name, 0.99)})
	}
	return rows, nil
}

// pause waits for d, and stops early when the work ends by itself, which is a failure.
func pause(ctx context.Context, d time.Duration, done <-chan error) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case err := <-done:
		return fmt.Errorf("the load ended early: %w", err)
	case <-ctx.Done():
		return ctx.Err()
	}
}
