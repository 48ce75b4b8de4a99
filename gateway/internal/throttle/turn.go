package throttle

import (
	"context"
	"slices"
	"time"

	"chancery.example/chancery.git/services/quota/quotashare"
)

// Throttling a connection after its request would leave each connection one request ahead of the quota: 20 producers under 1 MB/s could
// store 20 MB at once. So a connection's first request, and each large one, waits in the limiter's queue before it is read. It has its turn
// when the limit has paid for the requests before it. The client does not know of that wait, so the wait ends before the client would give
// up.

const (
	usualMaxBatchBytes = 1 << 20
	// defaultTurnWait is how long a request without a timeout of its own waits for its turn. The least patient client is kafka-go,
	// which allows 5 s for connecting, ApiVersions included.
	defaultTurnWait = 4 * time.Second
)

// Arrival is what is known of a request before its body is read.
type Arrival struct {
	// ProduceBytes is the size of a Produce request, otherwise 0. Timeout is that request's own.
	ProduceBytes int32
	Timeout      time.Duration
	// Unacknowledged marks a Produce request with acks=0. It can neither time out nor be refused.
	Unacknowledged bool
	Fetch          bool
}

// maxWait leaves a fifth of the timeout for the append: Java's producer gives up at the timeout, the others later.
func (r Arrival) maxWait() time.Duration {
	if r.Timeout <= 0 {
		return defaultTurnWait
	}
	return min(r.Timeout/5*4, quotashare.MaxTurnWait)
}

// Outcome is how the wait for a turn has ended. The values are ordered by severity.
type Outcome int8

const (
	// AtOnce means that the request did not have to wait.
	AtOnce Outcome = iota
	// AfterWait means that it may run now.
	AfterWait
	// Refused means that it must not run. The connection is throttled until about when its turn would have come.
	Refused
)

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
		cost = int64(min(float64(f.lastCost.Load()), float64(large)/quotashare.LargeSeconds))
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
	return slices.ContainsFunc(a.all(), func(f *flow) bool { return f.turnCost(r) > 0 })
}

// AwaitTurn waits until such a request may run, but no longer than its client would. It also returns what Bind would.
func (a *Account) AwaitTurn(ctx context.Context, r Arrival) (*Account, Outcome) {
	deadline := a.m.deps.Now().Add(r.maxWait())
	result := AtOnce
	for _, f := range a.flows {
		cost := f.turnCost(r)
		if cost == 0 {
			continue
		}
		if f.resource == RequestTime {
			f.join(a.m) // Its cost is unknown, and its waits are capped.
			for a.Pause(ctx, 1<<RequestTime) {
				a = a.m.Bind(a, a.who)
				result = AfterWait
			}
			continue
		}
		began := a.m.deps.Now()
		f.started.Store(true)
		if f.resource == Fetched {
			f.lastCost.Store(cost) // A refused fetch has no response, so the next one needs the same guess.
		}
		f.mu.Lock()
		f.scheduler.Enqueue(began, &f.place, float64(cost))
		f.mu.Unlock()
		for now := began; ; now = a.m.deps.Now() {
			wait := f.turn(began, now)
			if wait == 0 {
				break
			}
			result = AfterWait
			// A request with acks=0 has no deadline, because its client waits for no answer.
			if interrupted := ctx.Err() != nil; interrupted || !r.Unacknowledged && !now.Before(deadline) {
				if f.giveUp(now, wait, r, interrupted) {
					return a, Refused
				}
				break
			}
			a.sleep(ctx, f, now, wait)
			a = a.m.Bind(a, a.who)
		}
	}
	return a, result
}

// turn returns how long the flow's queued request must still wait.
func (f *flow) turn(began, now time.Time) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		f.scheduler.Admit(now, &f.place)
	}
	wait := f.scheduler.Turn(now, &f.place)
	if wait > 0 {
		f.throttledAt = now
		f.lastThrottle = now.Sub(began) + wait
	}
	return wait
}

// giveUp ends the wait of a request whose turn has not come, and reports whether the request is refused.
//
// Under a quota of one gateway a Produce request runs, as in Kafka, and its connection waits afterwards. That holds the rate only
// while connections do wait, so it is refused if one has closed instead. A limit over all gateways cannot know that, and refuses.
func (f *flow) giveUp(now time.Time, wait time.Duration, r Arrival, interrupted bool) (refused bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	strict := interrupted || f.pace != nil || now.Before(f.evadedUntil)
	refused = r.Fetch || r.ProduceBytes > 0 && !r.Unacknowledged && strict
	if !refused && !interrupted {
		f.scheduler.Admit(now, &f.place)
		return false
	}
	f.scheduler.Withdraw(now, &f.place)
	if f.resource == Fetched {
		wait -= defaultTurnWait / 2 // The next fetch must be in the queue by its turn, or a rival takes that each time.
	}
	f.until = now.Add(wait)
	f.owes.Store(true)
	return refused
}
