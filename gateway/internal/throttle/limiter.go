package throttle

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/quota/quotashare"
)

// A limiter enforces one limit for all connections that share it, and a flow is one connection's part in it. The arithmetic is in the
// limiter's scheduler. For a quota of this gateway alone that is a Window, which works as in Kafka. For a limit over all gateways it is a
// Pace, which holds each flow to the share that the allocator in the controller has granted. A large request waits for its turn before it
// is read (turn.go).

const (
	// rateSmoothing is the time constant of displayed rates.
	rateSmoothing = 5 * time.Second
	logInterval   = time.Minute
	// throttledRetention is how long a limiter that has throttled stays visible without connections.
	throttledRetention = time.Hour
)

// scheduler is a quotashare.Window or a quotashare.Pace.
type scheduler interface {
	SetRate(now time.Time, perSecond float64)
	Charge(now time.Time, f *quotashare.Flow, n float64)
	Delay(now time.Time, f *quotashare.Flow) time.Duration
	turnQueue
}

// turnQueue orders the requests that must wait before they are read.
type turnQueue interface {
	Enqueue(now time.Time, f *quotashare.Flow, n float64)
	Turn(now time.Time, f *quotashare.Flow) time.Duration
	Admit(now time.Time, f *quotashare.Flow)
	Withdraw(now time.Time, f *quotashare.Flow)
}

// limiter enforces one Limit.
type limiter struct {
	key      Key
	resource Resource
	// id names a cluster-wide limit to the allocator. It is a hash, so that all gateways arrive at the same one.
	id          uint64
	connections atomic.Int64
	// large is the cost from which a request takes turns.
	large atomic.Int64
	// loggedAt is guarded by the Manager's mutex.
	loggedAt time.Time

	mu        sync.Mutex
	scheduler scheduler
	// pace is the scheduler of a cluster-wide limit, otherwise nil.
	pace *quotashare.Pace
	// value and entity are from the image at offset. perSecond is value in the resource's unit.
	value, perSecond float64
	entity           metadata.QuotaEntity
	offset           int64
	// share is the part of the limit that each flow may use, and clusterLoad the usage of all gateways as a multiple of the limit. Both
	// come from the allocator.
	share, clusterLoad float64
	// users counts the open connections that have been charged.
	users int
	// evadedUntil is the end of the longest wait that a connection has cut short by closing. Only a Window keeps it.
	evadedUntil time.Time

	// The fields below are for reports, logs and the expiry of the limiter. unsampled is the usage that rate does not include yet.
	unsampled, rate              float64
	createdAt, sampledAt, usedAt time.Time
	throttledAt                  time.Time
	lastThrottle                 time.Duration
	waitedSeconds                float64
}

// flow is a connection's use of a limiter, whose mutex guards it.
type flow struct {
	*limiter
	place     quotashare.Flow
	chargedAt time.Time
	// The atomics spare requests within their quota the mutex and the clock. owes means that the flow may have to wait.
	lastCost      atomic.Int64
	started, owes atomic.Bool
	// counted means that the flow is among the limiter's users, joined that it must leave the pace.
	counted, joined, closed bool
	// until is the end of a throttle time that was set by the controller, or for a refused request.
	until time.Time
}

func newLimiter(now time.Time, limit Limit, span time.Duration) *limiter {
	l := &limiter{
		key: limit.Key, resource: limit.Resource, scheduler: &quotashare.Window{Span: span}, offset: math.MinInt64, share: 1,
		createdAt: now, sampledAt: now, usedAt: now,
	}
	if limit.Cluster {
		sum := sha256.Sum256([]byte(limit.Quota + " " + limit.clients()))
		l.id = binary.BigEndian.Uint64(sum[:])
		l.pace = quotashare.NewPace(now, math.MaxFloat64)
		l.scheduler = l.pace
	}
	return l
}

// update applies a limit, unless another connection has seen a newer image.
func (l *limiter) update(now time.Time, limit Limit, offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset >= l.offset {
		l.value = limit.PerSecond
		l.entity = limit.Entity
		l.offset = offset
		l.perSecond = min(max(limit.PerSecond*l.resource.unit(), 1e-3), ratelimit.Unlimited)
		l.scheduler.SetRate(now, l.perSecond)
		l.large.Store(int64(math.Ceil(l.perSecond * quotashare.LargeSeconds)))
	}
}

// sample updates the displayed rate, and reports whether to log the throttling and whether to drop the limiter.
func (l *limiter) sample(now time.Time, span time.Duration) (logDue, expired bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if elapsed := now.Sub(l.sampledAt).Seconds(); elapsed > 0 {
		weight := min(1, elapsed/min(now.Sub(l.createdAt), rateSmoothing).Seconds())
		l.rate += (l.unsampled/elapsed - l.rate) * weight
		l.unsampled = 0
		l.sampledAt = now
	}
	throttling := l.throttledAt.After(l.loggedAt) && now.Sub(l.throttledAt) < rateSmoothing
	unused := l.connections.Load() == 0 && now.Sub(l.usedAt) > span
	logDue = throttling && now.Sub(l.loggedAt) >= logInterval
	expired = unused && now.Sub(l.throttledAt) > throttledRetention
	return logDue, expired
}

func (l *limiter) status(gatewayID int32, viewer tenant.Prefix) report.Throttle {
	l.mu.Lock()
	defer l.mu.Unlock()
	round := func(rate float64) float64 { return math.Round(rate/l.resource.unit()*1000) / 1000 }
	s := report.Throttle{
		Gateway: gatewayID, Quota: l.key.Quota, Scope: "broker",
		Clients: l.key.describe(seenBy(viewer, l.key.Group, false)), Entity: l.key.describe(seenBy(viewer, l.entity, true)),
		Limit: l.value, Rate: round(l.rate), Connections: int(l.connections.Load()),
		ThrottleMs: l.lastThrottle.Milliseconds(), LastThrottled: l.throttledAt, ThrottledSeconds: l.waitedSeconds,
	}
	if l.pace != nil {
		s.Scope = "cluster"
		s.ClusterRate = round(l.clusterLoad * l.perSecond)
	}
	return s
}

// charge adds a cost to the flow, and notes whether the flow must wait for it.
func (f *flow) charge(now time.Time, cost float64, m *Manager) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.counted && !f.closed {
		f.counted = true
		f.users++
		f.started.Store(true)
	}
	f.chargedAt = now
	f.usedAt = now
	f.lastCost.Store(int64(cost))
	f.unsampled += cost
	// The controller enforces the quota on mutations; see Account.Impose.
	if f.resource == Mutations {
		return
	}
	if f.resource == RequestTime {
		// As in Kafka, a wait for request time lasts one window at most. Unbounded debt would thus never be paid off, so the charge is
		// capped too.
		cost = min(cost, f.perSecond*(m.span+m.window).Seconds())
		if f.scheduler.Delay(now, &f.place) > m.window {
			f.owes.Store(true)
			return
		}
	}
	f.scheduler.Charge(now, &f.place, cost)
	if f.scheduler.Delay(now, &f.place) > 0 {
		f.owes.Store(true)
	}
}

// join puts a new connection behind those that have used up the limit, or reconnecting would get around it.
func (f *flow) join(m *Manager) {
	f.charge(m.deps.Now(), 0, m)
	if f.pace != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.pace.Join(&f.place)
		f.joined = true
		f.owes.Store(true)
	}
}

func (f *flow) close(now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	if f.counted {
		f.users--
	}
	if f.joined {
		f.pace.Leave(&f.place)
	}
	if f.pace == nil {
		if until := now.Add(f.scheduler.Delay(now, &f.place)); until.After(f.evadedUntil) {
			f.evadedUntil = until
		}
	}
}

// delay returns how long the flow must wait, and what to tell its client.
func (f *flow) delay(now time.Time, m *Manager) (wait, tell time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	wait = f.scheduler.Delay(now, &f.place)
	if f.resource == RequestTime && wait > 0 {
		wait = max(0, min(wait, m.window, m.window-now.Sub(f.chargedAt)))
	}
	tell = wait
	if f.pace != nil && wait > time.Second && f.lastCost.Load() < f.large.Load() {
		// The share may rise, and a client would sit out the old estimate. The wait after a large request allows for that already.
		tell = max(time.Second, wait/2)
	}
	if f.until.After(now) {
		wait = f.until.Sub(now)
		tell = f.until.Sub(now)
	}
	if wait > 0 && f.chargedAt.After(f.throttledAt) {
		f.throttledAt = f.chargedAt
		f.lastThrottle = wait
	}
	f.owes.Store(wait > 0)
	return wait, tell
}
