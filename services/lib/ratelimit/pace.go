package ratelimit

import (
	"slices"
	"time"
)

const (
	// ReportInterval is how often each Pace should report to the Allocator, and how often a waiting flow should call Delay.
	ReportInterval = 200 * time.Millisecond
	// slackSeconds is how much unused time a flow may catch up on.
	slackSeconds = 0.2
	// processCeiling is the multiple of the limit that one process may use, whatever the share.
	processCeiling = 1.1
	// saturation is the part of its share from which a flow counts as wanting more.
	saturation = 0.8
)

// Flow is one connection's place in one Window or Pace. The zero value has used nothing.
type Flow struct {
	// finish is the virtual time at which the flow's usage is paid for.
	finish float64

	// The rest is for Pace. stagger is a further wait in virtual time, turn the flow's place under the process ceiling.
	stagger, turn float64
	// unstaggered is the size of a delayed request until its stagger is set.
	unstaggered float64
	// catchUp widens the slack after a large request, since the next one takes a while to arrive.
	catchUp    float64
	unreported float64
	active     bool
}

// Pace is one process's part of a limit over many. It is not safe for concurrent use.
//
// Every flow, in any process, may use the same share of the limit. An Allocator adjusts the share until the total is right, and it
// stays right when flows move between processes. Amounts are kept in seconds' worth of the limit.
type Pace struct {
	perSecond, share, ceiling float64

	asOf time.Time
	// virtual advances at the share, served at the ceiling.
	virtual, served, queued float64
	// nextRelease is the virtual time from which another delayed flow may go on.
	nextRelease float64
	total       float64
	flows       []*Flow

	reportedAt                     time.Time
	reportedVirtual, reportedTotal float64
}

// NewPace returns a Pace whose flows may each use the whole of a positive limit.
func NewPace(now time.Time, perSecond float64) *Pace {
	return &Pace{
		perSecond: perSecond, share: 1, ceiling: processCeiling, asOf: now, reportedAt: now,
		virtual: slackSeconds, reportedVirtual: slackSeconds, served: slackSeconds,
	}
}

func (p *Pace) advance(now time.Time) {
	if elapsed := now.Sub(p.asOf).Seconds(); elapsed > 0 {
		p.asOf = now
		p.virtual += elapsed * p.share
		p.served += elapsed * p.ceiling
	}
}

// SetRate sets a positive limit. A higher one shortens the current delays; a lower one does not lengthen them.
func (p *Pace) SetRate(now time.Time, perSecond float64) {
	p.advance(now)
	if k := p.perSecond / perSecond; k < 1 {
		p.queued, p.nextRelease = p.served+(p.queued-p.served)*k, p.virtual+(p.nextRelease-p.virtual)*k
		for _, f := range p.flows {
			f.finish, f.turn = p.virtual+(f.finish-p.virtual)*k, p.served+(f.turn-p.served)*k
			f.stagger, f.unstaggered, f.unreported = f.stagger*k, f.unstaggered*k, f.unreported*k
		}
	}
	p.perSecond = perSecond
}

// SetShare applies a Grant.
func (p *Pace) SetShare(now time.Time, share float64) {
	p.advance(now)
	p.share, p.ceiling = share, processCeiling
}

// SplitEvenly confines this process to an equal part of the limit until the next SetShare. Use it while there is no Grant, or flows
// that start together would take the whole limit in every process.
func (p *Pace) SplitEvenly(now time.Time, processes int) {
	p.advance(now)
	p.ceiling = 1 / float64(max(1, processes))
}

// Charge records that a flow has used n.
func (p *Pace) Charge(now time.Time, f *Flow, n float64) {
	p.advance(now)
	size := n / p.perSecond
	p.total += size
	p.queued = max(p.queued, p.served-max(slackSeconds*p.ceiling, f.catchUp)) + size
	f.finish = max(f.finish, p.virtual-max(slackSeconds*p.share, f.catchUp)-f.stagger) + size
	f.unreported += size
	f.catchUp = min(size, p.share)
	f.stagger, f.unstaggered, f.turn = 0, 0, p.queued
	if f.finish > p.virtual || size > slackSeconds*p.share {
		f.unstaggered = size
	}
	if !f.active {
		f.active, p.flows = true, append(p.flows, f)
	}
}

// Delay estimates how long a flow must still wait. It may go on only once Delay has returned 0.
func (p *Pace) Delay(now time.Time, f *Flow) time.Duration {
	p.advance(now)
	if f.unstaggered > 0 && delayOf((f.finish-p.virtual)/p.share) == 0 {
		// Flows that started together would otherwise send their large requests together forever.
		release := max(p.nextRelease, p.virtual-max(slackSeconds*p.share, f.catchUp))
		p.nextRelease = release + f.unstaggered/float64(max(1, len(p.flows)))
		f.stagger, f.unstaggered = max(0, release-f.finish), 0
	}
	return delayOf(max((f.finish+f.stagger-p.virtual)/p.share, (f.turn-p.served)/p.ceiling))
}

// Report returns the usage since the last call; false if there is nothing to report.
//
// A large request counts towards the rates bit by bit as it is paid for, which keeps them steady for any request size.
func (p *Pace) Report(now time.Time) (Usage, bool) {
	p.advance(now)
	elapsed, allowed := max(p.asOf.Sub(p.reportedAt), ReportInterval/4).Seconds(), p.virtual-p.reportedVirtual
	u, busy := Usage{Total: p.total, Recent: p.total - p.reportedTotal}, len(p.flows) > 0
	p.reportedAt, p.reportedVirtual, p.reportedTotal = p.asOf, p.virtual, p.total
	p.flows = slices.DeleteFunc(p.flows, func(f *Flow) bool {
		unpaid := max(0, f.finish-p.virtual)
		paid, queuing := f.unreported-unpaid, f.turn > p.served || f.stagger > 0 && f.finish+f.stagger > p.virtual
		if f.active = f.unreported > 0 || queuing; !f.active {
			return true
		}
		f.unreported = unpaid
		u.Active++
		u.Unpaid += unpaid
		u.Rate += paid / elapsed
		if queuing || paid >= saturation*allowed {
			u.Saturated++
		} else {
			u.UnsaturatedRate += paid / elapsed
		}
		return false
	})
	return u, busy
}
