package segmentstore

import (
	"context"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
)

// gate bounds how many requests are in flight. A store that throttles halves the bound, and each success raises it a
// little, so that the rate settles at what the store can sustain.
type gate struct {
	mu    sync.Mutex
	max   float64
	limit float64
	slots *ratelimit.Semaphore
	// lowered is when the bound was last halved: requests that were in flight then will be refused too, and must not halve
	// it again.
	lowered time.Time
}

const (
	gateMin = 2
	// gateSettle is how long further throttling is ignored after a halving.
	gateSettle = 200 * time.Millisecond
	// gateGrowth is how many rounds of successful requests it takes to raise the bound by one. A store needs seconds to
	// minutes to scale up.
	gateGrowth = 8
)

func newGate(limit int) *gate {
	limit = max(limit, gateMin)
	return &gate{max: float64(limit), limit: float64(limit), slots: ratelimit.NewSemaphore(limit)}
}

// enter waits for a slot, in the order of the calls.
func (g *gate) enter(ctx context.Context) error { return g.slots.Acquire(ctx) }

// leave releases a request's slot, and says how the request ended.
func (g *gate) leave(now time.Time, throttled, succeeded bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case throttled && now.Sub(g.lowered) >= gateSettle:
		g.limit = max(gateMin, g.limit/2)
		g.lowered = now
	case succeeded:
		g.limit = min(g.max, g.limit+1/(gateGrowth*g.limit))
	}
	g.slots.Resize(int(g.limit))
	g.slots.Release()
}

// bound returns how many requests may be in flight now.
func (g *gate) bound() int64 { return int64(g.slots.Size()) }
