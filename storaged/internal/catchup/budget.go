// Package catchup paces the replicas that the balancer adds, on the leader that sends and on the node that receives.
//
// It owns a node's two budgets, and the account of each such replica. It must never delay a replica that producers may wait for, nor
// keep one from catching up. It has no clock: callers pass the time, and do the waiting.
package catchup

import (
	"math"
	"sync"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/quota/pacer"
)

const (
	// turnBytes is what a fetch is charged in advance: the default of replica.fetch.max.bytes.
	turnBytes = 1 << 20
	// recheckTime bounds a wait, so that a higher ceiling takes effect at once.
	recheckTime = time.Second
)

// floorOf is the lowest rate of a move. It is four times as high with each step of urgency.
func floorOf(u balance.Urgency, lowest int64) float64 {
	switch u {
	case balance.Low:
		return float64(lowest)
	case balance.High:
		return 16 * float64(lowest)
	default:
		return 4 * float64(lowest)
	}
}

// budget is the rate at which a node sends, or receives, the backlog of new replicas. Two things limit it. The governor slows the copying
// down while it delays producers, but not below a floor. The ceiling is the operator's.
type budget struct {
	mu       sync.Mutex
	governor pacer.Governor
	// ceiling is the operator's limit, which also holds without producers.
	ceiling          ratelimit.Bucket
	ceilingPerSecond int64
	copiedBytes      int64
}

func (b *budget) configure(now time.Time, floor float64, ceiling int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.governor.SetFloor(floor)
	if ceiling != b.ceilingPerSecond {
		b.ceiling = ratelimit.Bucket{}
		b.ceilingPerSecond = ceiling
		b.ceiling.SetRate(now, float64(ceiling))
	}
}

func (b *budget) appended(now time.Time, latency time.Duration, besideMoves bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if besideMoves {
		b.governor.Running(now)
	}
	b.governor.Produced(now, latency)
}

// grant allows one fetch of about bytes, from the time at on. Grants come in the order of asking, so that no move starves.
type grant struct {
	bytes int
	at    time.Time
	// ceiling is the one under which it was given.
	ceiling int64
	// unpaced means that the governor has not counted it, but only the ceiling. That is for a replica which makes up for a lost one.
	unpaced bool
}

// renew replaces a grant if there is none, or the ceiling has changed.
func (b *budget) renew(now time.Time, g *grant, unpaced bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if g.bytes > 0 && g.ceiling == b.ceilingPerSecond {
		return
	}
	if !g.unpaced {
		b.governor.Settle(now, g.bytes, 0)
	}
	bytes := turnBytes
	wait := time.Duration(0)
	if !unpaced {
		bytes, wait = b.governor.Reserve(now, turnBytes, math.MaxInt64)
	}
	*g = grant{bytes, now.Add(max(wait, b.ceiling.Delay(now))), b.ceilingPerSecond, unpaced}
	b.ceiling.Take(now, int64(bytes))
}

// settle ends a grant with the bytes that were copied, of which only the charged ones use the budget.
func (b *budget) settle(now time.Time, g *grant, charged, copied int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !g.unpaced {
		b.governor.Settle(now, g.bytes, charged)
	}
	if g.ceiling == b.ceilingPerSecond {
		charged -= g.bytes
	}
	b.ceiling.Take(now, int64(charged))
	*g = grant{}
	b.copiedBytes += int64(copied)
}

// Stats describe one budget.
type Stats struct {
	CopiedBytes int64
	// LimitPerSecond is the current rate; 0 while there is none.
	LimitPerSecond float64
}

func (b *budget) stats(now time.Time) Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	limit := b.governor.Limit(now)
	if ceiling := float64(b.ceilingPerSecond); b.ceilingPerSecond < ratelimit.Unlimited && (limit == 0 || ceiling < limit) {
		limit = ceiling
	}
	return Stats{CopiedBytes: b.copiedBytes, LimitPerSecond: limit}
}
