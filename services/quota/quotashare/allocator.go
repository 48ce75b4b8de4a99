package quotashare

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

const (
	// learningTime is how long a new Allocator only listens, so that it knows all processes before it changes a share.
	learningTime = time.Second
	// silenceTime is how long a process's last report stands in for its usage.
	silenceTime = 1500 * time.Millisecond
	// retentionTime is how long silent processes and unused limits are remembered.
	retentionTime = 5 * time.Second
	// maxClockDrift is how far two clocks may drift apart between reports.
	maxClockDrift = time.Millisecond
	// allocationsPerInterval is how often the reports of many processes are summed up, so that one costs the same at any number.
	allocationsPerInterval = 20

	// Deviations from the limit are made up for over repaySeconds, by at most maxCorrection of the limit.
	repaySeconds  = 0.5
	maxCorrection = 0.3
	// meanSeconds is the time constant of SteadyShare and Rate.
	meanSeconds = 2.0
	// The balance is bounded, in seconds' worth of the limit.
	maxCredit, maxDebt = 0.2, 5.0
	// The flows of a dead process need a while to reconnect. For makeUpTime, they may make up for makeUpCredit of that.
	makeUpTime, makeUpCredit = 20 * time.Second, 2.0
)

// Usage is a process's report on one limit. Amounts are in seconds' worth of the limit, rates in multiples of it.
type Usage struct {
	// ID identifies the limit.
	ID uint64
	// Uptime is the sender's clock, by which a report that was delayed is recognized; 0 if unknown.
	Uptime time.Duration
	// Total is cumulative, so a lost report loses nothing. Recent is its growth since the last report.
	Total, Recent float64
	// Unpaid is the part of Total that flows have already used, and are still being delayed for. A flow pays for a request by waiting
	// after it.
	Unpaid float64
	// Active counts the flows with traffic, Saturated those among them that would use a larger share.
	Active, Saturated uint32
	// Rate is that of all flows.
	Rate, UnsaturatedRate float64
	// TurnRate is the part of Rate that comes from requests that wait for their turn before they run; see turns.go. Owed is the part of
	// those requests that the time since has not yet made up for.
	TurnRate, Owed float64
	// Next is the size of the first request that waits for its turn, or 0. It is due in NextDue seconds.
	Next, NextDue float64
}

// Grant is the Allocator's decision on one limit.
type Grant struct {
	ID uint64
	// Share is the part of the limit that each flow may use, in (0, 1].
	Share float64
	// SteadyShare is its recent mean, to use while there are no new grants.
	SteadyShare float64
	// Rate is the smoothed usage of all processes, as a multiple of the limit.
	Rate float64
	// Backlog is what must be paid off before the process's next turn; negative for credit.
	Backlog float64
}

// Allocator divides limits among the flows (connections) of all gateways, by max-min fairness: a flow that wants little gets all it
// wants, and the saturated flows, which want more, divide the rest evenly. If the modest flows use 0.4 of a limit and three are
// saturated, the share is 0.2.
//
// Reports are late and rates are estimates, so the Allocator also keeps a balance for each limit: what the limit has allowed, less what
// was used. It aims above the limit while that is a credit, and below while it is a debt.
//
// All its state is rebuilt from the reports of the Paces. The zero value is ready to use; it is not safe for concurrent use.
type Allocator struct {
	limits            map[uint64]*allocation
	began, lastReport time.Time
}

// allocation is the state of one limit. Its Grant is the current decision.
type allocation struct {
	Grant
	// reports are sorted by process. waiting means that one of them has a Next.
	reports []report
	waiting bool
	began   time.Time
	// lostAt is when a process with flows last died.
	lostAt time.Time
	// balance is the time that has passed up to asOf, less the reported usage.
	balance float64
	// estimate is the balance less what has probably been used since the reports.
	estimate float64
	asOf     time.Time
}

// report is the latest Usage of one process.
type report struct {
	Usage
	process int32
	// The report arrived at at, after lag on its way.
	at  time.Time
	lag time.Duration
	// imminent means that Next will run before the process hears from the Allocator again.
	imminent bool
}

// Report takes a process's usage. It returns the grants for those limits and for every other that is used up, so that flows
// can move to this process while the Allocator is unreachable. While it is learning, the last grants stay.
func (a *Allocator) Report(now time.Time, process int32, usage []Usage) (grants []Grant, learning bool) {
	if now.Sub(a.lastReport) > silenceTime {
		a.limits = map[uint64]*allocation{}
		a.began = now
	}
	a.lastReport = now
	learning = now.Sub(a.began) < learningTime
	for _, u := range usage {
		l := a.limits[u.ID]
		if l == nil {
			l = &allocation{Grant: Grant{ID: u.ID, Share: 1}, began: now, balance: maxCredit, asOf: now.Add(-ReportInterval / 2)}
			a.limits[u.ID] = l
		}
		l.record(report{Usage: u, process: process, at: now})
		if len(l.reports) <= allocationsPerInterval || now.Sub(l.asOf) >= ReportInterval/allocationsPerInterval || u.Next > 0 {
			l.allocate(now, learning)
		}
	}
	if learning {
		return nil, true
	}
	for id, l := range a.limits {
		switch {
		case now.Sub(l.asOf) > retentionTime:
			delete(a.limits, id)
		case now.Sub(l.began) < ReportInterval:
			// Other processes may have started too, and not reported yet.
		case l.Share < 1 || l.estimate < 0 || l.reportAt(now, process) != nil:
			l.Backlog = l.backlog(now, process)
			grants = append(grants, l.Grant)
		}
	}
	return grants, false
}

// Forget drops the flows of a process that has died, without waiting for its silence.
func (a *Allocator) Forget(process int32) {
	for _, l := range a.limits {
		if i, found := l.find(process); found {
			l.lostAt = l.asOf
			l.reports[i].Usage = Usage{ID: l.ID, Total: l.reports[i].Total}
		}
	}
}

func (l *allocation) find(process int32) (int, bool) {
	return sort.Find(len(l.reports), func(i int) int { return cmp.Compare(process, l.reports[i].process) })
}

// reportAt returns what a process has reported at a moment, or nil.
func (l *allocation) reportAt(now time.Time, process int32) *report {
	if i, found := l.find(process); found && l.reports[i].at.Equal(now) {
		return &l.reports[i]
	}
	return nil
}

// backlog returns the debt, plus the requests of other processes whose turn comes first.
func (l *allocation) backlog(now time.Time, process int32) float64 {
	own := l.reportAt(now, process)
	if own == nil {
		own = &report{at: now}
	}
	backlog := -min(l.estimate+now.Sub(l.asOf).Seconds(), max(l.estimate, 0))
	for i := 0; l.waiting && i < len(l.reports); i++ {
		r := &l.reports[i]
		age := now.Sub(r.at)
		if r.process != process && age < 2*grantLifetime && (r.imminent || r.NextDue-age.Seconds() < own.NextDue) {
			backlog += r.Next
		}
	}
	own.imminent = backlog < grantLifetime.Seconds()
	return backlog
}

// record replaces a process's report, and takes its usage since the previous one from the balance. If more time has passed here between
// the two reports than by the sender's Uptime, the difference is added to the lag.
func (l *allocation) record(r report) {
	used := r.Recent
	i, found := l.find(r.process)
	if !found {
		l.reports = slices.Insert(l.reports, i, r)
	} else if old := &l.reports[i]; r.Total >= old.Total { // otherwise the process has restarted
		used = r.Total - old.Total
		if old.Uptime > 0 && r.Uptime > old.Uptime {
			r.lag = max(0, old.lag+r.at.Sub(old.at)-(r.Uptime-old.Uptime)-maxClockDrift)
		}
	}
	l.reports[i] = r
	l.balance -= used
}

// allocate brings the balance up to date, and sets the share. Incomplete means that reports may still be missing, or be retries from
// before a failover. The balance then only has what is owed for turns.
func (l *allocation) allocate(now time.Time, incomplete bool) {
	// Most of these sum the fields of the recent reports. unreported estimates what their processes have used since, and unknown what
	// silent processes may have used. allowance is a debt that does not lower the share.
	var active, saturated, rate, unsaturatedRate, unpaid, unreported, owed, unknown, allowance float64
	l.waiting = false
	for i := 0; i < len(l.reports); i++ {
		r := &l.reports[i]
		l.waiting = l.waiting || r.Next > 0
		if age := now.Sub(r.at); age <= silenceTime {
			active += float64(r.Active)
			saturated += float64(r.Saturated)
			rate += r.Rate
			unsaturatedRate += r.UnsaturatedRate
			unpaid += r.Unpaid
			unreported += (r.Rate - r.TurnRate) * (age + r.lag).Seconds()
			owed += max(0, r.Owed-age.Seconds())
			if r.Next > 0 && r.Next < LargeSeconds {
				allowance = slackSeconds + ReportInterval.Seconds()/2 // The queue runs up this debt; the other flows must not pay for it.
			}
		} else if age <= retentionTime {
			unknown += (r.Rate - r.TurnRate) * (silenceTime + r.lag).Seconds()
		} else {
			l.reports = slices.Delete(l.reports, i, i+1)
			i--
		}
	}
	elapsed := now.Sub(l.asOf).Seconds()
	// Large requests and silent processes swing the balance; clipping those swings would bias the total.
	credit := maxCredit + min(unpaid, 1) + unknown
	if l.Share < 1 {
		credit += maxCredit
	}
	if now.Sub(l.lostAt) < makeUpTime {
		credit += makeUpCredit
	}
	balance := min(max(l.balance+elapsed-unreported, -maxDebt-unpaid), credit)
	if incomplete {
		balance = -owed
	}
	l.balance = balance + unreported
	l.estimate = balance
	l.asOf = now
	l.Rate += (rate - l.Rate) * min(1, elapsed/meanSeconds)

	if balance < 0 {
		balance = min(0, balance+max(unpaid-1, owed, allowance)) // Flows already wait for their large requests; do not make them pay twice.
	}
	// target is the total rate to aim for, as a multiple of the limit.
	target := 1 + min(max(balance/(repaySeconds+2*unpaid), -maxCorrection), maxCorrection)
	switch even := target / max(1, active); {
	case saturated > 0:
		l.Share = max(even, (target-unsaturatedRate)/saturated)
	case rate > target:
		l.Share = even
	default:
		l.Share = 1
	}
	l.Share = min(1, l.Share)
	if l.Share > 2*l.SteadyShare || l.Share < l.SteadyShare/2 {
		l.SteadyShare = l.Share
	}
	// A harmonic mean, because the noise is in the divisor.
	l.SteadyShare /= 1 + (l.SteadyShare/l.Share-1)*min(1, elapsed/meanSeconds)
}
