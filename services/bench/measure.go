package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chancery.example/chancery.git/services/testkit/sockets"
)

const (
	prepareTimeout = 5 * time.Minute
	// maxFailedTurns is after how many failures of a work a cluster is left out of its later rounds.
	maxFailedTurns = 2
)

// measureInTurns lets the clusters do each work one after the other, round by round, so that a machine whose speed changes favours none.
// A turn that fails costs only its own figures.
func measureInTurns(ctx context.Context, o options, clusters []*deployment, works ...work) (rows []row, err error) {
	failures := map[[2]string]int{}
	for round := range o.rounds {
		for _, w := range works {
			for _, c := range clusters {
				pair := [2]string{w.name, c.name}
				if failures[pair] == maxFailedTurns {
					continue
				}
				got, failure := takeTurn(ctx, o, c, w, round)
				rows = append(rows, got...)
				if ctx.Err() != nil {
					return rows, err
				}
				if failure != nil {
					failure = fmt.Errorf("%s in %s, round %d: %w", w.name, c.name, round+1, failure)
					fmt.Fprintln(os.Stderr, "failed:", failure)
					err = errors.Join(err, failure)
					failures[pair]++
				}
			}
		}
	}
	return rows, err
}

// takeTurn measures a work and cleans up after it.
func takeTurn(ctx context.Context, o options, c *deployment, w work, round int) ([]row, error) {
	if w.cleanUp == nil {
		return measure(ctx, o, c, w, round)
	}
	cold := false
	if o.warmsJVM(c, round) {
		// What the long warm-up writes must not be in the page cache either.
		brief := w
		brief.leastTime = 0
		rows, err := measure(ctx, o, c, brief, round)
		if err := errors.Join(err, w.cleanUp(ctx, c)); err != nil {
			return nil, err
		}
		cold = rows[0].cold
		o.firstWarmUp = 0
	}
	rows, err := measure(ctx, o, c, w, round)
	for i := range rows {
		rows[i].cold = cold
	}
	return rows, errors.Join(err, w.cleanUp(ctx, c))
}

// reading is what has been counted and used up to a moment.
type reading struct {
	at              time.Time
	bytes, requests int64
	usage
	// clientCPUSeconds is this program's.
	clientCPUSeconds float64
	// balancerCPUSeconds is HAProxy's.
	balancerCPUSeconds float64
}

// balancerStep names the row with the CPU of HAProxy, which is not in that of the servers.
const balancerStep = "HAProxy"

func read(c *deployment, t *tally) reading {
	r := reading{at: time.Now(), bytes: t.bytes.Load(), requests: t.requests.Load(), usage: c.usage()}
	r.clientCPUSeconds, _ = cpuSeconds(os.Getpid()) // Without the clock there are no figures of CPU at all.
	if c.balancer != 0 {
		r.balancerCPUSeconds, _ = cpuSeconds(c.balancer)
	}
	return r
}

// ofBalancer returns the reading with HAProxy in the place of the servers.
func (r reading) ofBalancer() reading {
	r.usage = usage{cpuSeconds: r.balancerCPUSeconds}
	return r
}

// countCrossings returns a function that gives the bytes between the machines since this call, for each byte of the load.
func countCrossings(ctx context.Context, c *deployment, t *tally) (finish func() (float64, error)) {
	if len(c.machines) < 2 {
		return func() (float64, error) { return math.NaN(), nil }
	}
	before, beforeErr := sockets.Read(ctx)
	loadedBefore := t.bytes.Load()
	return func() (float64, error) {
		after, err := sockets.Read(ctx)
		loaded := t.bytes.Load() - loadedBefore
		if loaded == 0 {
			return math.NaN(), nil
		}
		crossed := after.CrossedSince(before, func(_ string, pid int) string { return c.machines[pid] })
		return float64(crossed) / float64(loaded), errors.Join(beforeErr, err)
	}
}

// since gives the figures of the time between two readings, apart from latencies.
func (r reading) since(before reading) figures {
	f := noFigures()
	seconds := r.at.Sub(before.at).Seconds()
	cpu := r.cpuSeconds - before.cpuSeconds
	bytes := float64(r.bytes - before.bytes)
	requests := float64(r.requests - before.requests)
	f[mibPerSecond] = bytes / seconds / (1 << 20)
	f[requestsPerSecond] = requests / seconds
	f[cores] = cpu / seconds
	f[rssMiB] = r.rssMiB
	f[privateMiB] = r.privateMiB
	f[busyShare] = (cpu + r.clientCPUSeconds - before.clientCPUSeconds + r.balancerCPUSeconds - before.balancerCPUSeconds) / seconds / float64(runtime.NumCPU())
	if requests > 0 {
		f[cpuPerRequest] = cpu * 1e6 / requests
	}
	if bytes > 0 {
		f[cpuPerGiB] = cpu / (bytes / (1 << 30))
	}
	return f
}

// measure runs one kind of work: warm-up, then the time that counts. It gives a row for the work, and one for each of its steps.
func measure(ctx context.Context, o options, c *deployment, w work, round int) ([]row, error) {
	if w.prepare != nil && c.program != floorProgram {
		ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
		defer cancel()
		if err := w.prepare(ctx, c.target); err != nil {
			return nil, fmt.Errorf("prepare: %w", err)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t := tally{latencies: map[string][]time.Duration{"": nil}}
	done := make(chan error, 1)
	go func() { done <- w.run(ctx, c.target, &t) }()

	cold, err := warmUp(ctx, o, c, w, round, &t, done)
	if err != nil {
		return nil, err
	}
	o.measureTime = max(o.measureTime, w.leastTime)
	profiled := c.profile(ctx, o, w.name, round)
	crossings := countCrossings(ctx, c, &t)
	t.counting.Store(true)
	before := read(c, &t)
	if err := o.goOn(ctx, o.measureTime, &t, done); err != nil {
		return nil, err
	}
	after := read(c, &t)
	f := after.since(before)
	t.counting.Store(false)
	f[betweenMachines], err = crossings()
	if err != nil {
		return nil, err
	}
	if w.countsAllocations {
		f[allocationsPerRequest], err = c.allocationsPerRequest(ctx, &t, o.measureTime)
	}
	if w.countsNodeFetches && c.isChancery() {
		f[nodeFetchesPerSecond], err = c.nodeFetchesPerSecond(ctx, o.measureTime)
	}
	if err := errors.Join(err, profiled(), c.alive()); err != nil {
		return nil, err
	}
	cancel()
	if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
		return nil, err
	}
	if n := t.failures.Load(); n > 0 {
		return nil, fmt.Errorf("%d answers had an error, the first %w", n, kerr.ErrorForCode(int16(t.failureCode.Load())))
	}
	if f[requestsPerSecond] == 0 && !w.silent {
		return nil, fmt.Errorf("no request was answered in %s", o.measureTime)
	}
	fmt.Fprintf(os.Stderr, "measured %s in %s, round %d: %s MiB/s, %s requests/s, %s cores\n", w.name, c.name, round+1,
		digits(f[mibPerSecond]), digits(f[requestsPerSecond]), digits(f[cores]))
	t.mu.Lock()
	defer t.mu.Unlock()
	var rows []row
	for _, step := range slices.Sorted(maps.Keys(t.latencies)) {
		f[p50] = quantile(t.latencies[step], 0.50)
		f[p99] = quantile(t.latencies[step], 0.99)
		f[p999] = quantile(t.latencies[step], 0.999)
		rows = append(rows, row{cell{w.name, c.name, step}, round, f, cold})
		f = noFigures() // Steps have only latencies.
	}
	if c.balancer != 0 {
		own := after.ofBalancer().since(before.ofBalancer())
		for _, cpu := range []figure{cores, cpuPerGiB, cpuPerRequest} {
			f[cpu] = own[cpu]
		}
		rows = append(rows, row{cell{w.name, c.name, balancerStep}, round, f, false})
	}
	return rows, nil
}

// goOn lets a running load work for some time, and with wholeRequests until its next answer after that.
func (o options) goOn(ctx context.Context, d time.Duration, t *tally, done <-chan error) error {
	if err := pause(ctx, d, done); err != nil || !o.wholeRequests {
		return err
	}
	return awaitAnswer(ctx, t, t.requests.Load(), done)
}

// awaitAnswer returns when a running load has had more than some answers.
func awaitAnswer(ctx context.Context, t *tally, answers int64, done <-chan error) error {
	for began := time.Now(); t.requests.Load() == answers; {
		if time.Since(began) > startTimeout {
			return fmt.Errorf("no request was answered in %s", startTimeout)
		}
		if err := pause(ctx, 2*time.Millisecond, done); err != nil {
			return err
		}
	}
	return nil
}

// pause waits for d, and stops early when the work ends by itself, which is a failure.
func pause(ctx context.Context, d time.Duration, done <-chan error) error {
	select {
	case <-time.After(d):
		return nil
	case err := <-done:
		return errors.Join(errors.New("the load ended early"), err)
	case <-ctx.Done():
		return ctx.Err()
	}
}
