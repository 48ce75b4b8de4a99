// Package traffic measures the last minute of each connection, for the reports about clients.
//
// It owns the counters and their history. Counting must never lock, allocate or read the clock.
package traffic

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

const (
	windowSlots = int(report.RateWindow/report.SampleInterval) + 1
	// maxDeparted bounds the identities whose closed connections are remembered.
	maxDeparted = 10_000
)

// usage is the traffic of one interval.
type usage struct{ in, out, requests, latencyNs, maxLatencyNs int64 }

func (u *usage) add(o usage) {
	*u = usage{u.in + o.in, u.out + o.out, u.requests + o.requests, u.latencyNs + o.latencyNs, max(u.maxLatencyNs, o.maxLatencyNs)}
}

// recentUsage is a ring of intervals, the current one included.
type recentUsage [windowSlots]usage

// Meter counts for one connection. The zero value is ready for Registry.Open.
type Meter struct {
	BytesIn, BytesOut                 atomic.Int64
	requests, latencyNs, maxLatencyNs atomic.Int64

	// The registry's mutex guards the rest. recent is nil while the connection is idle.
	describe func() report.Connection
	recent   *recentUsage
}

// Answered counts n requests of one latency.
func (m *Meter) Answered(latency time.Duration, n int64) {
	m.requests.Add(n)
	m.latencyNs.Add(n * int64(latency))
	if int64(latency) > m.maxLatencyNs.Load() {
		m.maxLatencyNs.Store(int64(latency))
	}
}

// flush moves the counters into a slot of the recent usage.
func (m *Meter) flush(slot int) {
	u := usage{m.BytesIn.Swap(0), m.BytesOut.Swap(0), m.requests.Swap(0), m.latencyNs.Swap(0), m.maxLatencyNs.Swap(0)}
	if u == (usage{}) {
		return
	}
	if m.recent == nil {
		m.recent = new(recentUsage)
	}
	m.recent[slot].add(u)
}

// Registry holds the meters of a gateway. It is safe for concurrent use.
type Registry struct {
	now func() time.Time

	mu       sync.Mutex
	slot     int
	began    [windowSlots]time.Time
	open     map[*Meter]struct{}
	departed map[report.Identity]*recentUsage
}

// NewRegistry creates a registry.
func NewRegistry(now func() time.Time) *Registry {
	r := &Registry{now: now, open: map[*Meter]struct{}{}, departed: map[report.Identity]*recentUsage{}}
	for i := range r.began {
		r.began[i] = now()
	}
	return r
}

// Open adds a connection. describe returns its row without the traffic, on any goroutine.
func (r *Registry) Open(m *Meter, describe func() report.Connection) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m.describe, r.open[m] = describe, struct{}{}
}

// Close removes a connection but keeps its traffic, so that a client that reconnects all the time is found too.
func (r *Registry) Close(m *Meter) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.open, m)
	m.flush(r.slot)
	if m.recent == nil {
		return
	}
	who := m.describe().Identity
	if sum := r.departed[who]; sum != nil {
		for i, u := range m.recent {
			sum[i].add(u)
		}
	} else if len(r.departed) < maxDeparted {
		r.departed[who] = m.recent
	}
}

// Tick begins a new interval when one is due.
func (r *Registry) Tick() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	next := (r.slot + 1) % windowSlots
	if now.Sub(r.began[r.slot]) < report.SampleInterval {
		return
	}
	expire := func(w *recentUsage) (idle bool) {
		w[next] = usage{}
		return *w == recentUsage{}
	}
	for m := range r.open {
		m.flush(r.slot)
		if m.recent != nil && expire(m.recent) {
			m.recent = nil
		}
	}
	maps.DeleteFunc(r.departed, func(_ report.Identity, w *recentUsage) bool { return expire(w) })
	r.slot = next
	r.began[next] = now
}

// each visits the open connections, and the sum of each identity's closed ones.
func (r *Registry) each(visit func(c report.Connection, open bool)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	seconds := max(1, r.now().Sub(r.began[(r.slot+1)%windowSlots]).Seconds())
	for m := range r.open {
		c := m.describe()
		m.flush(r.slot)
		if m.recent != nil {
			c.Traffic = m.recent.over(seconds)
		}
		visit(c, true)
	}
	for who, w := range r.departed {
		visit(report.Connection{Identity: who, Traffic: w.over(seconds)}, false)
	}
}

func (w *recentUsage) over(seconds float64) report.Traffic {
	var sum usage
	for _, u := range w {
		sum.add(u)
	}
	return report.Traffic{
		BytesInPerSecond: float64(sum.in) / seconds, BytesOutPerSecond: float64(sum.out) / seconds, RequestsPerSecond: float64(sum.requests) / seconds,
		MeanLatencyMs: float64(sum.latencyNs/max(1, sum.requests)) / 1e6, MaxLatencyMs: float64(sum.maxLatencyNs) / 1e6,
	}
}
