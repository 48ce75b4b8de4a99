package throttle

import (
	"context"
	"time"

	"chancery.example/chancery.git/services/lib/fairshare"
)

const usualMaxBatchBytes = 1 << 20

// Arrival is what is known of a request before its body is read.
type Arrival struct {
	// ProduceBytes is the size of a Produce request, otherwise 0.
	ProduceBytes int32
	Fetch        bool
}

// turnCost returns the expected cost of a request that must take turns under the flow's limit, otherwise 0.
func (f *flow) turnCost(r Arrival) (cost int64) {
	large := f.large.Load()
	switch {
	case f.resource == Requests, f.resource == RequestTime && !f.started.Load():
		cost = 1
	case f.resource == Produced:
		cost = int64(r.ProduceBytes)
	case f.resource == Fetched && r.Fetch && (f.pace != nil || f.started.Load()): // Otherwise see FetchBytes.
		// The last response is the best guess, up to a second's worth. A first fetch may bring a whole batch: the guess need only
		// hold the next one back until the size is known.
		cost = int64(min(float64(f.lastCost.Load()), float64(large)/fairshare.LargeSeconds))
		if !f.started.Load() {
			cost = min(large, usualMaxBatchBytes)
		}
	}
	if cost < large && f.started.Load() {
		return 0
	}
	return cost
}

// TakesTurns reports whether a request is large for one of the limits, or the connection's first under it.
func (a *Account) TakesTurns(r Arrival) bool {
	for _, f := range a.all() {
		if f.turnCost(r) > 0 {
			return true
		}
	}
	return false
}

// AwaitTurn waits until such a request may run, for ratelimit.MaxTurnWait at most. It returns what Bind would.
func (a *Account) AwaitTurn(ctx context.Context, r Arrival) *Account {
	deadline := a.m.deps.Now().Add(fairshare.MaxTurnWait)
	for _, f := range a.flows {
		cost := f.turnCost(r)
		if cost == 0 {
			continue
		}
		if f.resource == RequestTime {
			f.join(a.m) // Its cost is unknown, and its waits are capped.
			for a.Pause(ctx, 1<<RequestTime) {
				a = a.m.Bind(a, a.who)
			}
			continue
		}
		began := a.m.deps.Now()
		f.started.Store(true)
		f.mu.Lock()
		f.scheduler.Enqueue(began, &f.place, float64(cost))
		f.mu.Unlock()
		for now := began; ; now = a.m.deps.Now() {
			wait := f.turn(began, now, ctx.Err() != nil || !now.Before(deadline))
			if wait == 0 {
				break
			}
			a.sleep(ctx, f, now, wait)
			a = a.m.Bind(a, a.who)
		}
	}
	return a
}

// turn returns how long the flow's queued request must still wait.
func (f *flow) turn(began, now time.Time, giveUp bool) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if giveUp || f.closed {
		f.scheduler.Admit(now, &f.place)
	}
	wait := f.scheduler.Turn(now, &f.place)
	if wait > 0 {
		f.throttledAt, f.lastThrottle = now, now.Sub(began)+wait
	}
	return wait
}
