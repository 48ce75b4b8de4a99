package tenantusage

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	// handoverTime is how long two tiering instances may report the same shard.
	handoverTime = 4 * reportInterval
	// unreportedParts says how much a process may admit without telling: one such part of a limit.
	unreportedParts = 64

	// From nearlyFull of a limit on stored bytes, producers may fill the rest no faster than in fillSeconds.
	nearlyFull, fillSeconds = 0.9, 60
	// leastFillRate, in bytes per second, lets them reach the limit and get its error.
	leastFillRate = 256 << 10
)

// Tally is one tenant's usage in one process. It checks the tenant's limits, which hold for the whole cluster, against its own part plus
// what the controller has last said of the other processes. Where that is too inexact, as for a connection near the limit, the caller
// makes a claim: the addition goes into the next report, and is decided by the totals that come back.
//
// It is safe for concurrent use. Nil stands for no tenant: it counts nothing and has no limits.
type Tally struct {
	// The traffic that is in no batch yet.
	BytesIn, BytesOut, ColdReadBytes, Requests atomic.Int64

	nearlyFullRate atomic.Int64

	meter  *Meter
	prefix tenant.Prefix

	mu   sync.Mutex
	name string
	// own is what this process holds, and reported what it has last told the controller. others is what all other processes hold or claim.
	own, reported, others tenant.Amounts
	// lacksRemote means that the remote bytes of others leave out a shard of tiering.
	lacksRemote bool
	// waiting are the claims for the next report, and sent those in the current one.
	waiting, sent []*claim
	// samples are the totals that the rates are measured between, oldest first. There is at least one.
	samples []trafficSample
	// allCut is the traffic that has gone into batches since the process started.
	allCut [len(rates)]int64
	// crossZone is in no batch yet.
	crossZone report.ZoneBytes
	// remoteRoomAt is when the remote tier was last seen below its limit.
	remoteRoomAt time.Time
	// existedAt is when the tenant was last seen in the image.
	existedAt time.Time
	refusals  refusals
}

// Limit returns the tenant's current limit; 0 for none.
func (t *Tally) Limit(l tenant.Limit) int64 {
	if t == nil {
		return 0
	}
	if current := t.meter.config.Image().Tenants().Get(t.prefix); current != nil {
		return current.Limits[l]
	}
	return 0
}

// Used returns what the tenant holds in the whole cluster, of a limit that processes report.
func (t *Tally) Used(l tenant.Limit) int64 {
	if t == nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.used(l)
}

// knownUse is Used for reports to people. The remote bytes are unknown while the total leaves out a shard of tiering.
func (t *Tally) knownUse(l tenant.Limit) (n int64, isKnown bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l == tenant.RemoteBytes && (t.lacksRemote || !t.meter.hasTotals.Load() && remoteShardCount(t.meter.config.Image()) > 0) {
		return 0, false
	}
	return t.used(l), true
}

func (t *Tally) used(l tenant.Limit) int64 { return t.own[l] + t.others[l] }

// Add changes what this process holds, regardless of the limit.
func (t *Tally) Add(l tenant.Limit, n int64) {
	if t == nil || n == 0 {
		return
	}
	limit := t.Limit(l)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.own[l] += n
	// Stored bytes change with every write, and are the only amount that a tenant is expected to keep near its limit.
	if t.isNews(l, limit) || l != tenant.LocalBytes && isClose(t.used(l), limit) {
		t.meter.hurry()
	}
}

// isNews reports whether so much has changed since the last report that other processes should not wait for the next. It needs t.mu.
func (t *Tally) isNews(l tenant.Limit, limit int64) bool {
	change := t.own[l] - t.reported[l]
	return limit > 0 && max(change, -change) >= limit/unreportedParts
}

// isClose reports whether what other processes have admitted without telling could fill the rest of a limit.
func isClose(used, limit int64) bool { return limit > 0 && used >= limit/2 }

// IsHalfFull reports whether the tenant uses half of a limit. From there on, deleted files should go without delay.
func (t *Tally) IsHalfFull(l tenant.Limit) bool { return isClose(t.Used(l), t.Limit(l)) }

// IsCrowded is tenant.IsCrowded for the whole cluster.
func (t *Tally) IsCrowded(l tenant.Limit) bool { return tenant.IsCrowded(t.Used(l), t.Limit(l)) }

// Check fails with POLICY_VIOLATION if n more would exceed a limit. It never waits: it decides by this process's part and the last
// totals. Nothing is refused that adds nothing, so a tenant above a limit keeps what it has.
func (t *Tally) Check(l tenant.Limit, n int64) error {
	if n <= 0 {
		return nil
	}
	limit := t.Limit(l)
	if limit == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if n <= limit-t.used(l) {
		return nil
	}
	return t.refuse(l, limit, n)
}

// CheckStored fails with POLICY_VIOLATION if the tenant has reached its limit of LocalBytes or RemoteBytes.
func (t *Tally) CheckStored(l tenant.Limit) error {
	limit := t.Limit(l)
	if limit == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.used(l) < limit || l == tenant.RemoteBytes && time.Since(t.remoteRoomAt) < handoverTime {
		return nil
	}
	return t.refuse(l, limit, 1)
}

// CheckRoom is CheckStored for each tier that a topic uses.
func (t *Tally) CheckRoom(tiered bool) error {
	if err := t.CheckStored(tenant.LocalBytes); err != nil || !tiered {
		return err
	}
	return t.CheckStored(tenant.RemoteBytes)
}

// NearlyFullRate returns the bytes per second to which producers are slowed near a limit on stored bytes; otherwise 0.
func (t *Tally) NearlyFullRate() int64 {
	if t == nil {
		return 0
	}
	return t.nearlyFullRate.Load()
}

// fillRate returns the bytes per second to which producers are slowed near a limit, or 0 if they are not. At the limit it is 0 too, so
// that refusals come at once. It needs t.mu.
func (t *Tally) fillRate(l tenant.Limit, limit int64) int64 {
	used := t.used(l)
	if used >= limit || float64(used) < nearlyFull*float64(limit) {
		return 0
	}
	return max(leastFillRate, (limit-used)/fillSeconds)
}

// refuse needs t.mu.
func (t *Tally) refuse(l tenant.Limit, limit, n int64) error {
	used := t.used(l)
	t.refusals.note(t.meter.config.Logger, t.name, l, limit, used)
	if used < limit {
		return errcode.PolicyViolation.Errorf("Tenant %s would exceed its %s of %d: it uses %d, and this needs %d more.", t.name, l.Key(), limit, used, n)
	}
	return errcode.PolicyViolation.Errorf("Tenant %s has reached its %s of %d: it uses %d.", t.name, l.Key(), limit, used)
}

// Refused counts and logs a refusal that the caller has decided by itself.
func (t *Tally) Refused(l tenant.Limit, used int64) {
	if t == nil {
		return
	}
	limit := t.Limit(l)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refusals.note(t.meter.config.Logger, t.name, l, limit, used)
}

// observe notes that the tenant exists, unless it is nil.
func (t *Tally) observe(current *tenant.Tenant, now time.Time) {
	if current != nil {
		t.name = current.Name
		t.existedAt = now
	}
}

// claim returns what goes into a report: what this process holds, plus one for each undecided claim.
func (t *Tally) claim(current *tenant.Tenant, now time.Time) tenant.Amounts {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.observe(current, now)
	t.reported = t.own
	claimed := t.own
	t.sent = append(t.sent, t.waiting...)
	t.waiting = nil
	for _, c := range t.sent {
		if !c.isDecided() {
			claimed[c.limit]++
		}
	}
	return claimed
}

// learn takes the totals that answered a report. What the other processes hold is the totals less what this one has claimed. While the
// controller is still learning, its totals are incomplete, and may only raise what is known.
func (t *Tally) learn(current *tenant.Tenant, totals, claimed *tenant.Amounts, resp *controllerv1.ReportTenantsResponse, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lacksRemote = resp.GetLacksRemoteShards()
	limits := &current.Limits
	if limit := limits[tenant.RemoteBytes]; limit == 0 || t.used(tenant.RemoteBytes) < limit {
		t.remoteRoomAt = now
	}
	for l := range totals {
		// A controller of an earlier release returns no total of a limit that it does not know.
		if n := max(totals[l]-claimed[l], 0); !resp.GetLearning() || n > t.others[l] {
			t.others[l] = n
		}
	}
	local := t.fillRate(tenant.LocalBytes, limits[tenant.LocalBytes])
	remote := t.fillRate(tenant.RemoteBytes, limits[tenant.RemoteBytes])
	t.nearlyFullRate.Store(cmp.Or(min(local, remote), local, remote))
}
