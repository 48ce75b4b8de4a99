package quotashare

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
)

const (
	// ReportInterval is how often each Pace should report to the Allocator, and how often a waiting flow should call Delay.
	ReportInterval = 200 * time.Millisecond
	// grantLifetime is how long a Grant describes the cluster.
	grantLifetime = 3 * ReportInterval / 2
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
	// due is the virtual time at which its queued request may run, prepaid what was counted for it ahead of Charge.
	due, prepaid float64

	// The rest is for Pace. stagger is a further wait in virtual time, which spreads out flows that would go on together. slot is the
	// value of Pace.served that the flow waits for.
	stagger, slot float64
	// unstaggered is the size of a delayed request until its stagger is set.
	unstaggered float64
	// catchUp widens the slack after a large request, since the next one takes a while to arrive.
	catchUp float64
	// unreported is the usage that no report has counted in its rates yet.
	unreported float64
	// wanted is the size of its queued request, large that of its last one if that was large and took a turn.
	wanted, large   float64
	active, waiting bool
}

// Pace is one gateway's part of a limit that holds for all gateways together. It is not safe for concurrent use.
//
// Every flow (a connection), in any process, may use the same fraction of the limit: the share. Each Pace reports its usage to an
// Allocator, which adjusts the share until the total is right. It stays right when flows move between processes.
//
// Amounts are kept in seconds' worth of the limit: at 10 MB/s, a request of 1 MB has the size 0.1. Virtual time is a clock that advances
// by the share in each second, so it shows how much one flow was allowed to use. A request moves its flow's finish ahead by its size, and
// the flow waits until virtual time has reached that. With a share of 0.25, the request above is paid for after 0.4 seconds.
//
// A second clock, served, advances at the ceiling, which is the fraction of the limit that all flows of this process may use together. It
// holds them back while the share is too large, as when many flows start at once. Large requests and a flow's first one also wait before
// they run, which is called taking a turn; see turns.go.
type Pace struct {
	perSecond, share, steadyShare, ceiling float64

	asOf time.Time
	// virtual and served are the two clocks, as of asOf. queued is the value of served at which the usage of all flows is paid for.
	virtual, served, queued float64
	// nextRelease is the virtual time from which another delayed flow may go on.
	nextRelease float64
	// total is all usage so far, and flows are those that are active: they have usage to report, or wait.
	total float64
	flows []*Flow
	turns
	grantedAt, scheduledAt time.Time

	reportedAt                     time.Time
	reportedVirtual, reportedTotal float64
}

// NewPace returns a Pace whose flows may each use the whole of a positive limit.
func NewPace(now time.Time, perSecond float64) *Pace {
	return &Pace{
		perSecond: perSecond, share: 1, steadyShare: 1, ceiling: processCeiling, asOf: now, reportedAt: now,
		virtual: slackSeconds, reportedVirtual: slackSeconds, served: slackSeconds,
	}
}

// advance moves the clocks to now, and pays off the debt of turns. If grants have stopped coming, the share falls back to its recent
// mean.
func (p *Pace) advance(now time.Time) {
	if elapsed := now.Sub(p.asOf).Seconds(); elapsed > 0 {
		p.asOf = now
		p.virtual += elapsed * p.share
		p.served += elapsed * p.ceiling
		p.backlog = min(p.backlog, max(p.backlog-elapsed*p.turnRate(), -slackSeconds*p.turnRate()))
		p.owed = max(0, p.owed-elapsed)
	}
	if p.share != p.steadyShare && p.asOf.Sub(p.grantedAt) > grantLifetime {
		p.share = p.steadyShare
	}
}

// SetRate sets a positive limit. A higher one shortens the current delays; a lower one does not lengthen them.
func (p *Pace) SetRate(now time.Time, perSecond float64) {
	p.advance(now)
	if k := p.perSecond / perSecond; k < 1 {
		p.queued = p.served + (p.queued-p.served)*k
		p.nextRelease = p.virtual + (p.nextRelease-p.virtual)*k
		p.backlog = p.backlog * k
		p.owed = p.owed * k
		for _, f := range p.flows {
			f.due = p.virtual + (f.due-p.virtual)*k
			f.wanted = f.wanted * k
			f.large = f.large * k
			f.finish = p.virtual + (f.finish-p.virtual)*k
			f.slot = p.served + (f.slot-p.served)*k
			f.stagger = f.stagger * k
			f.unstaggered = f.unstaggered * k
			f.unreported = f.unreported * k
		}
	}
	p.perSecond = perSecond
}

// SetShare applies a Grant, which may have arrived in the past.
func (p *Pace) SetShare(now time.Time, share, steadyShare float64) {
	p.advance(now)
	p.share = share
	p.steadyShare = steadyShare
	p.ceiling = processCeiling
	p.grantedAt = now
}

// SplitEvenly confines this process to an equal part of the limit until the next SetShare. Use it while there is no Grant, or flows
// that start together would take the whole limit in every process.
func (p *Pace) SplitEvenly(now time.Time, processes int) {
	p.advance(now)
	p.ceiling = 1 / float64(max(1, processes))
}

// Charge records that a flow has used n, in the limit's own unit. Delay then says how long the flow must wait for that.
func (p *Pace) Charge(now time.Time, f *Flow, n float64) {
	p.advance(now)
	size := n / p.perSecond
	if !f.active && p.share < 1 {
		f.finish = max(f.finish, p.virtual-f.catchUp) // Its share has gone to the others meanwhile.
	}
	p.activate(f)
	f.large = 0
	// A request that has taken a turn was counted then by its estimate, so only the difference is added.
	if f.prepaid > 0 {
		p.takeTurn(size - f.prepaid/p.perSecond)
		f.prepaid = 0
		if size >= LargeSeconds {
			f.large = size
		} else if p.scheduled() || p.share < 1 {
			p.waived += size // The flow may be gone already, and must not take a share from the others.
			return
		}
	} else {
		p.total += size
	}
	if f.large == 0 {
		p.queued = max(p.queued, p.served-max(slackSeconds*p.ceiling, f.catchUp)) + size
		f.slot = p.queued
	}
	// A flow that was idle gets credit for that time, but only up to the slack.
	f.finish = max(f.finish, p.virtual-max(slackSeconds*p.share, f.catchUp)-f.stagger) + size
	f.unreported += size
	f.catchUp = min(size, p.share)
	f.stagger = 0
	f.unstaggered = 0
	if f.large == 0 && (f.finish > p.virtual || size > slackSeconds*p.share) {
		f.unstaggered = size
	}
}

// Join makes a flow that has just been charged for the first time wait for the debt of all processes. It takes the place of a
// turn where the size of a request is not known in advance.
func (p *Pace) Join(f *Flow) {
	if p.scheduled() {
		f.slot = max(f.slot, p.served+(p.backlog-slackSeconds)*p.ceiling)
	}
}

// Leave ends a flow that has joined, so that it takes no share from the others. What it has not waited for stays in the debt.
// If that is large already, it stays with the flow, because the Allocator forgives what exceeds maxDebt.
func (p *Pace) Leave(f *Flow) {
	if p.backlog+f.unreported < maxDebt/2 && !f.waiting {
		p.waived += f.unreported
		*f = Flow{active: f.active}
	}
}

func (p *Pace) activate(f *Flow) {
	if !f.active {
		f.active, p.flows = true, append(p.flows, f)
	}
}

// Delay estimates how long a flow must still wait. It may go on only once Delay has returned 0.
func (p *Pace) Delay(now time.Time, f *Flow) time.Duration {
	p.advance(now)
	if f.unstaggered > 0 && ratelimit.DelayOf((f.finish-p.virtual)/p.share) == 0 {
		// Flows that started together would otherwise send their large requests together forever.
		release := max(p.nextRelease, p.virtual-max(slackSeconds*p.share, f.catchUp))
		p.nextRelease = release + f.unstaggered/float64(max(1, len(p.flows)))
		f.stagger = max(0, release-f.finish)
		f.unstaggered = 0
	}
	// A flow with large requests is let go early, since its next request waits for a turn anyway; see maxLeadSeconds.
	lead := min(f.large/p.share/4, maxLeadSeconds)
	return ratelimit.DelayOf(max((f.finish+f.stagger-p.virtual)/p.share-lead, (f.slot-p.served)/p.ceiling))
}

// Report returns the usage since the last call; false if there is nothing to report.
//
// A large request counts towards the rates bit by bit as it is paid for, which keeps them steady for any request size.
func (p *Pace) Report(now time.Time) (Usage, bool) {
	p.advance(now)
	elapsed := max(p.asOf.Sub(p.reportedAt), ReportInterval/4).Seconds()
	allowed := p.virtual - p.reportedVirtual
	total := max(p.total, p.reportedTotal) // A corrected estimate must not look like a restart.
	u := Usage{Total: total, Recent: total - p.reportedTotal, Owed: p.owed}
	busy := len(p.flows) > 0
	u.Rate = p.waived / elapsed
	u.TurnRate = p.waived / elapsed
	p.unreported = 0
	p.waived = 0
	if len(p.waiting) > 0 {
		u.Next = p.waiting[0].wanted
		u.NextDue = (p.waiting[0].due - p.virtual) / p.share
	} else {
		u.UnsaturatedRate = u.Rate
	}
	p.reportedAt = p.asOf
	p.reportedVirtual = p.virtual
	p.reportedTotal = total
	p.flows = slices.DeleteFunc(p.flows, func(f *Flow) bool {
		unpaid := max(0, f.finish-p.virtual)
		paid := f.unreported - unpaid
		queuing := f.waiting || f.slot > p.served || f.stagger > 0 && f.finish+f.stagger > p.virtual
		f.active = f.unreported > 0 || queuing
		if !f.active {
			return true
		}
		f.unreported = unpaid
		u.Active++
		u.Unpaid += unpaid
		u.Rate += paid / elapsed
		if f.large > 0 {
			u.TurnRate += paid / elapsed
		}
		if queuing || paid >= saturation*allowed {
			u.Saturated++
		} else {
			u.UnsaturatedRate += paid / elapsed
		}
		return false
	})
	return u, busy
}
