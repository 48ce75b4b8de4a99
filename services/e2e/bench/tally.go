package main

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// tally is what a load counts. Latencies are kept while counting is on.
type tally struct {
	// whole is set for one load of a mix, which adds its requests there, and its latencies as the step of this name.
	whole *tally
	name  string

	bytes, requests, failures atomic.Int64
	counting                  atomic.Bool
	failureCode               atomic.Int32

	mu sync.Mutex
	// latencies are those of whole requests under "", and those of their steps by name.
	latencies map[string][]time.Duration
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
	t.step("", d)
}

// step notes the latency of a part of a request.
func (t *tally) step(name string, d time.Duration) {
	if !t.counting.Load() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.latencies[name] = append(t.latencies[name], d)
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

// quantile is in milliseconds. It sorts in place.
func quantile(latencies []time.Duration, q float64) float64 {
	if len(latencies) == 0 {
		return math.NaN()
	}
	slices.Sort(latencies)
	return latencies[int(q*float64(len(latencies)-1))].Seconds() * 1000
}
