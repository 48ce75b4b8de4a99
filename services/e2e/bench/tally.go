package main

import (
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// tally is what a load counts. Latencies are kept while counting is on.
type tally struct {
	// whole is set for one load of a mix, which adds its requests there, and its latencies as the step of this name.
	whole *tally
	name  string

	bytes, requests, failures atomic.Int64
	counting                  atomic.Bool
	failureCode               atomic.Int32

	mu        sync.Mutex
	latencies []time.Duration
	// steps are the latencies of parts of a request that are of interest by themselves, by their names.
	steps map[string][]time.Duration
}

func (t *tally) request(latency time.Duration) {
	if t.requests.Add(1); t.whole != nil {
		t.whole.requests.Add(1)
	}
	t.latency(latency)
}

func (t *tally) latency(d time.Duration) {
	if t.whole != nil {
		t.whole.step(t.name, d)
	}
	if !t.counting.Load() {
		return
	}
	t.mu.Lock()
	t.latencies = append(t.latencies, d)
	t.mu.Unlock()
}

// step notes the latency of a part of a request.
func (t *tally) step(name string, d time.Duration) {
	if !t.counting.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.steps == nil {
		t.steps = map[string][]time.Duration{}
	}
	t.steps[name] = append(t.steps[name], d)
}

// failed notes an error code of a partition.
func (t *tally) failed(code int16) {
	if t.whole != nil {
		t = t.whole
	}
	if !t.counting.Load() {
		return // A new topic may have no leader yet.
	}
	t.failureCode.CompareAndSwap(0, int32(code))
	t.failures.Add(1)
}

func (t *tally) firstFailure() string {
	if err := kerr.ErrorForCode(int16(t.failureCode.Load())); err != nil {
		return err.Error()
	}
	return "none"
}

// quantile of the requests' latencies, in milliseconds. It sorts in place; it is for the end of a run.
func (t *tally) quantile(q float64) float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return quantile(t.latencies, q)
}

// stepNames are the names of the parts, in order.
func (t *tally) stepNames() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(t.steps))
}

// stepQuantile is quantile for a part.
func (t *tally) stepQuantile(name string, q float64) float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return quantile(t.steps[name], q)
}

func quantile(latencies []time.Duration, q float64) float64 {
	if len(latencies) == 0 {
		return math.NaN()
	}
	slices.Sort(latencies)
	return latencies[int(q*float64(len(latencies)-1))].Seconds() * 1000
}
