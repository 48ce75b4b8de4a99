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
	bytes, requests, failures atomic.Int64
	counting                  atomic.Bool
	failureCode               atomic.Int32

	mu sync.Mutex
	// latencies are those of whole requests under "", and those of their steps by name.
	latencies map[string][]time.Duration
}

func (t *tally) request(latency time.Duration) {
	t.requests.Add(1)
	t.step("", latency)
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

// check notes the error codes of an answer, unless it is too early: a new topic may have no leader yet.
func (t *tally) check(codes ...int16) {
	for _, code := range codes {
		if code != 0 && t.counting.Load() {
			t.failureCode.CompareAndSwap(0, int32(code))
			t.failures.Add(1)
		}
	}
}

// quantile is in milliseconds. It sorts in place.
func quantile(latencies []time.Duration, q float64) float64 {
	if len(latencies) == 0 {
		return math.NaN()
	}
	slices.Sort(latencies)
	return latencies[int(q*float64(len(latencies)-1))].Seconds() * 1000
}
