package fairqueue

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file keeps a tenant with many busy connections from taking a gateway's whole CPU. Go's scheduler divides the CPU among connections,
// and has no queue that could be ordered by tenant. So while the CPU is saturated, all tenants get the same ceiling: the cores that each
// may use. The ceiling is moved until a little CPU stays idle. A tenant that is below it is then served at once.
//
// A ceiling is enforced by a gap between a tenant's batches of requests. If a batch costs 1 ms on average and the ceiling is half a core,
// the tenant's connections together may begin one batch every 2 ms.

const (
	// A ceiling is set once saturatedRatio of the CPU is in use, and aims for targetRatio.
	saturatedRatio = 0.96
	targetRatio    = 0.92
	// In one step, a ceiling falls or rises by at most these factors.
	ceilingFall = 0.85
	ceilingRise = 1.1
	// The clients together keep so much of the CPU, even if something else in the process saturates it. So do logins beside many tenants.
	leastRatio = 0.1

	// The use is measured at watchInterval, and at steerInterval while there is a ceiling.
	watchInterval = time.Second
	steerInterval = 200 * time.Millisecond
	// These are the longest waits between two batches of a tenant, and between two logins. A handshake costs as much as a hundred requests.
	maxBatchGap = steerInterval
	maxLoginGap = time.Second
	// burstTime is how much of its ceiling a tenant can save up.
	burstTime = 50 * time.Millisecond
	// yieldTime is how much of that it may spend in one go. Go preempts a connection that runs for 10 ms, usually inside a handler,
	// and all that the other tenants do meanwhile would count as that handler's time.
	yieldTime = 2 * time.Millisecond

	// These estimate what a handler's own time leaves out: system calls, copies and encryption.
	batchCost = 20 * time.Microsecond
	byteCost  = time.Nanosecond
)

// Use is how many processors the process has used, and how many it may use.
type Use struct{ UsedCores, LimitCores float64 }

// CPU divides the gateway's processors. It is safe for concurrent use.
type CPU struct {
	// Logins have no tenant yet, so all of them count as one more. Otherwise they would take whatever the ceiling frees.
	Logins *CPUShare

	waits *waits

	mu     sync.Mutex
	shares map[tenant.Prefix]*CPUShare
	// ceilingCores is 0 while there is none.
	ceilingCores float64
}

// CPUShare is a tenant's use of the CPU.
type CPUShare struct {
	cpu    *CPU
	tenant tenant.Prefix
	maxGap time.Duration
	// batches and costNanos count since the last step.
	batches, costNanos atomic.Int64
	// gapNanos is the time between two batches of requests at the ceiling; 0 for no wait.
	gapNanos atomic.Int64
	// Waiting connections pass the gate one at a time, and the one that has filled the channel owns the two times. due is when the next
	// batch may begin, and yieldedAt is the value that due had when a connection last yielded the processor.
	gate           chan struct{}
	due, yieldedAt time.Time

	// The CPU's mutex guards the rest. usedCores and meanCost are those of the last step.
	connections int
	activeAt    time.Time
	usedCores   float64
	meanCost    time.Duration
	// carriedCost was charged in steps in which no batch began. It goes into the next meanCost.
	carriedCost time.Duration
	// recentCores is the mean of usedCores, with the time constant report.SampleInterval.
	recentCores float64
}

func newCPU(w *waits) *CPU {
	c := &CPU{waits: w, shares: map[tenant.Prefix]*CPUShare{}}
	c.Logins = c.newShare("", maxLoginGap)
	return c
}

func (c *CPU) newShare(who tenant.Prefix, maxGap time.Duration) *CPUShare {
	return &CPUShare{cpu: c, tenant: who, maxGap: maxGap, gate: make(chan struct{}, 1)}
}

// RecentCores returns what logins and each tenant's requests have cost lately.
func (c *CPU) RecentCores() (logins float64, requests map[tenant.Prefix]float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	requests = make(map[tenant.Prefix]float64, len(c.shares))
	for who, s := range c.shares {
		requests[who] = s.recentCores
	}
	return c.Logins.recentCores, requests
}

// Join returns the share for a new connection, which must Leave it.
func (c *CPU) Join(who tenant.Prefix) *CPUShare {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.shares[who]
	if s == nil {
		s = c.newShare(who, maxBatchGap)
		c.shares[who] = s
	}
	s.connections++
	return s
}

// Leave is called once for each Join.
func (s *CPUShare) Leave() {
	s.cpu.mu.Lock()
	defer s.cpu.mu.Unlock()
	s.connections--
}

// Wait returns when a connection may read its next batch of requests, or the context has ended.
func (s *CPUShare) Wait(ctx context.Context) {
	defer s.batches.Add(1)
	if s.gapNanos.Load() == 0 {
		return
	}
	arrived := time.Now()
	select {
	case s.gate <- struct{}{}:
	case <-ctx.Done():
		return
	}
	now := time.Now()
	delay := max(s.due.Sub(now), -burstTime)
	s.due = now.Add(delay + time.Duration(s.gapNanos.Load()))
	if delay > 0 {
		_ = lifecycle.Sleep(ctx, delay) // A connection that drains goes on at once.
	} else if s.due.Sub(s.yieldedAt) >= yieldTime {
		s.yieldedAt = s.due
		runtime.Gosched()
	}
	<-s.gate
	s.cpu.waits.note(cpu, s.tenant, time.Since(arrived))
}

// Charge adds the time that handlers have worked on some requests, and the size of those and of their responses.
func (s *CPUShare) Charge(worked time.Duration, bytes int64) {
	s.costNanos.Add(int64(worked + time.Duration(bytes)*byteCost))
}

// Run moves the ceiling until the context ends. measure returns the process's use of the CPU since it was last called.
func (c *CPU) Run(ctx context.Context, measure func() Use) {
	interval := watchInterval
	last := time.Now()
	for lifecycle.Tick(ctx, interval) == nil {
		now := time.Now()
		interval = watchInterval
		if c.step(now, now.Sub(last), measure) {
			interval = steerInterval
		}
		last = now
	}
}

// step measures each share's use since the last step, moves the ceiling, and sets the shares' gaps. It reports whether there is a
// ceiling. There is none unless at least two tenants are active.
func (c *CPU) step(now time.Time, elapsed time.Duration, measure func() Use) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	active := 0
	c.Logins.sample(now, elapsed)
	heaviestCores := c.Logins.usedCores
	totalCores := c.Logins.usedCores
	irreducibleCores := c.Logins.irreducibleCores()
	for who, s := range c.shares {
		s.sample(now, elapsed)
		irreducibleCores = max(irreducibleCores, s.irreducibleCores())
		heaviestCores = max(heaviestCores, s.usedCores)
		totalCores += s.usedCores
		if now.Sub(s.activeAt) < idleTimeout {
			active++
		} else if s.connections == 0 {
			delete(c.shares, who)
		}
	}
	var use Use
	if active > 1 {
		use = measure()
		c.ceilingCores = nextCeiling(c.ceilingCores, heaviestCores, totalCores, use)
	} else {
		c.ceilingCores = 0
	}
	if c.ceilingCores > 0 { // A lower ceiling would only hand the others' CPU to that share.
		c.ceilingCores = max(c.ceilingCores, irreducibleCores)
	}
	for _, s := range c.shares {
		s.limit(c.ceilingCores)
	}
	if c.ceilingCores == 0 {
		c.Logins.limit(0)
		return false
	}
	c.Logins.limit(max(c.ceilingCores, leastRatio*use.LimitCores))
	return true
}

// limit sets the gap at which the share uses so many cores. It takes 0 for no limit.
func (s *CPUShare) limit(cores float64) {
	var gap time.Duration
	if cores > 0 {
		gap = min(time.Duration(float64(s.meanCost)/cores), s.maxGap)
	}
	s.gapNanos.Store(int64(gap))
}

func (s *CPUShare) sample(now time.Time, elapsed time.Duration) {
	batches := time.Duration(s.batches.Swap(0))
	cost := time.Duration(s.costNanos.Swap(0)) + batches*batchCost
	s.usedCores = cost.Seconds() / elapsed.Seconds()
	s.recentCores += (s.usedCores - s.recentCores) * min(elapsed.Seconds()/report.SampleInterval.Seconds(), 1)
	s.carriedCost += cost
	if batches > 0 {
		s.activeAt = now
		s.meanCost = s.carriedCost / batches
		s.carriedCost = 0
	}
}

// irreducibleCores is what the share goes on using under any ceiling, because its batches are so costly.
func (s *CPUShare) irreducibleCores() float64 {
	return min(s.recentCores, s.meanCost.Seconds()/s.maxGap.Seconds())
}

// nextCeiling returns the next ceiling in cores, or 0 if none is needed. heaviest and total are the estimated cores of the busiest share
// and of all shares. Estimates may be off, so the process's measured use decides: while requests saturate the CPU, the ceiling falls
// below the busiest share. Otherwise it moves towards targetRatio, and ends once no share comes near it.
func nextCeiling(ceiling, heaviest, total float64, use Use) float64 {
	ratio := use.UsedCores / use.LimitCores
	byRequests := total >= leastRatio*use.LimitCores
	saturated := byRequests && ratio >= saturatedRatio
	switch {
	case saturated && ceiling == 0:
		return min(heaviest, use.LimitCores) * ceilingFall
	case saturated:
		return min(heaviest, ceiling) * ceilingFall
	case ceiling == 0 || heaviest < ceiling/4:
		return 0
	case !byRequests:
		return ceiling * ceilingRise
	}
	return ceiling * min(targetRatio/ratio, ceilingRise)
}
