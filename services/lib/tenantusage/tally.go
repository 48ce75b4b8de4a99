package tenantusage

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/ratelimit"
)

const (
	// acquireTimeout is how long Acquire waits for fresh totals before it decides by the last ones.
	acquireTimeout = time.Second
	// handoverTime is how long two tiering instances may report the same shard.
	handoverTime = 4 * reportInterval
	logInterval  = time.Minute

	// From nearlyFull of a limit on stored bytes, producers may fill the rest no faster than in fillSeconds.
	nearlyFull, fillSeconds = 0.9, 60
	// leastFillRate, in bytes per second, lets them reach the limit and get its error.
	leastFillRate = 256 << 10
)

// Tally is one tenant's usage in one process. It is safe for concurrent use.
type Tally struct {
	// The traffic that is in no batch yet.
	BytesIn, BytesOut, ColdReadBytes, Requests atomic.Int64

	nearlyFullRate atomic.Int64

	meter  *Meter
	prefix tenant.Prefix

	mu   sync.Mutex
	name string
	// own is what this process holds, wanted what Acquire is waiting for, others what all other processes hold or want.
	own, wanted, others Levels
	// remoteRoomAt is when the remote tier was last seen below its limit.
	remoteRoomAt time.Time
	// existedAt is when the tenant was last seen in the image.
	existedAt time.Time
	refusals  Levels
	logs      [levels]ratelimit.Log
}

// Limit returns the tenant's current limit; 0 for none.
func (t *Tally) Limit(l Level) int64 { return l.Limit(t.meter.config.Image().Tenants().Get(t.prefix)) }

// Totals returns what the tenant holds in the whole cluster.
func (t *Tally) Totals() (totals Levels) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for l := range totals {
		totals[l] = t.own[l] + t.others[l]
	}
	return totals
}

// Add changes a level regardless of its limit.
func (t *Tally) Add(l Level, n int64) {
	t.mu.Lock()
	t.own[l] += n
	t.mu.Unlock()
	if t.Limit(l) > 0 {
		t.meter.hurry()
	}
}

// Acquire adds one to a level, or fails with POLICY_VIOLATION.
//
// Under a limit it reports its claim before it decides. Of two processes that want the last unit, the later one then sees the
// claim of the earlier one.
func (t *Tally) Acquire(ctx context.Context, l Level) error {
	limit := t.Limit(l)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.own[l] < limit {
		t.wanted[l]++
		t.mu.Unlock()
		select {
		case <-t.meter.refresh():
		case <-time.After(acquireTimeout):
		case <-ctx.Done():
		}
		t.mu.Lock()
		t.wanted[l]--
		t.meter.hurry() // A refused claim must not keep others out.
	}
	if limit > 0 && t.own[l]+t.others[l] >= limit {
		return t.refuse(l, limit)
	}
	t.own[l]++
	return nil
}

// CheckStored fails with POLICY_VIOLATION if the tenant has reached its limit of LocalBytes or RemoteBytes.
func (t *Tally) CheckStored(l Level) error {
	limit := t.Limit(l)
	t.mu.Lock()
	defer t.mu.Unlock()
	if limit == 0 || t.own[l]+t.others[l] < limit || l == RemoteBytes && time.Since(t.remoteRoomAt) < handoverTime {
		return nil
	}
	return t.refuse(l, limit)
}

// NearlyFullRate returns the bytes per second to which producers are slowed near a limit on stored bytes; otherwise 0, also for nil.
func (t *Tally) NearlyFullRate() int64 {
	if t == nil {
		return 0
	}
	return t.nearlyFullRate.Load()
}

// fillRate needs t.mu. At the limit it is 0, so that refusals come at once.
func (t *Tally) fillRate(l Level) int64 {
	limit, used := t.Limit(l), t.own[l]+t.others[l]
	if used >= limit || float64(used) < nearlyFull*float64(limit) {
		return 0
	}
	return max(leastFillRate, (limit-used)/fillSeconds)
}

// refuse needs t.mu.
func (t *Tally) refuse(l Level, limit int64) error {
	used := t.own[l] + t.others[l]
	t.refusals[l]++
	if _, ok := t.logs[l].Allow(time.Now(), logInterval, 1); ok {
		t.meter.config.Logger.Warn("a tenant has reached a limit", "tenant", t.name, "key", l.Key(), "limit", limit, "used", used, "refusals", t.refusals[l])
	}
	return errcode.PolicyViolation.Errorf("Tenant %s has reached its %s of %d: it uses %d.", t.name, l.Key(), limit, used)
}

// observe notes that the tenant exists, unless it is nil.
func (t *Tally) observe(current *tenant.Tenant) {
	if current != nil {
		t.name, t.existedAt = current.Name, time.Now()
	}
}

// learn takes the totals that answered a report. Incomplete totals may only raise what is known.
func (t *Tally) learn(totals, reported Levels, incomplete bool) {
	limit := t.Limit(RemoteBytes)
	t.mu.Lock()
	defer t.mu.Unlock()
	if limit == 0 || t.own[RemoteBytes]+t.others[RemoteBytes] < limit {
		t.remoteRoomAt = time.Now()
	}
	for l := range totals {
		if n := totals[l] - reported[l]; !incomplete || n > t.others[l] {
			t.others[l] = n
		}
	}
	local, remote := t.fillRate(LocalBytes), t.fillRate(RemoteBytes)
	t.nearlyFullRate.Store(cmp.Or(min(local, remote), local, remote))
}
