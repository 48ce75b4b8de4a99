package ratelimit

import (
	"slices"
	"time"
)

const (
	// learningTime is how long a new Allocator only listens, so that it knows all processes before it changes a share.
	learningTime = time.Second
	// silenceTime is how long a process's last report stands in for its usage.
	silenceTime = 1500 * time.Millisecond
	// retentionTime is how long silent processes and unused limits are remembered.
	retentionTime = 5 * time.Second

	// Deviations from the limit are made up for over repaySeconds, by at most maxCorrection of the limit.
	repaySeconds  = 2.0
	maxCorrection = 0.3
	// The balance is bounded, in seconds' worth of the limit.
	maxCredit, maxDebt = 0.2, 5.0
)

// Usage is a process's report on one limit. Amounts are in seconds' worth of the limit, rates in multiples of it.
type Usage struct {
	// ID identifies the limit.
	ID uint64
	// Total is cumulative, so a lost report loses nothing. Recent is its growth since the last report.
	Total, Recent float64
	// Unpaid is the part of Total for which flows are still waiting.
	Unpaid float64
	// Active counts the flows with traffic, Saturated those among them that would use a larger share.
	Active, Saturated uint32
	// Rate is that of all flows.
	Rate, UnsaturatedRate float64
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
}

// Allocator computes max-min fair shares from the reports of all Paces. All its state is rebuilt from reports. The zero value is
// ready to use; it is not safe for concurrent use.
type Allocator struct {
	limits            map[uint64]*allocation
	began, lastReport time.Time
}

type allocation struct {
	Grant
	reports []report
	began   time.Time
	// balance is the time that has passed up to asOf, less the reported usage.
	balance float64
	asOf    time.Time
}

type report struct {
	Usage
	process int32
	at      time.Time
}

// Report takes a process's usage. It returns the grants for those limits and for every other with a share below 1, so that flows
// can move to this process while the Allocator is unreachable. While it is learning, the caller must use its last SteadyShare.
func (a *Allocator) Report(now time.Time, process int32, usage []Usage) (grants []Grant, learning bool) {
	if now.Sub(a.lastReport) > silenceTime {
		a.limits, a.began = map[uint64]*allocation{}, now
	}
	a.lastReport = now
	learning = now.Sub(a.began) < learningTime
	for _, u := range usage {
		l := a.limits[u.ID]
		if l == nil {
			l = &allocation{Grant: Grant{ID: u.ID, Share: 1}, began: now, balance: maxCredit, asOf: now.Add(-ReportInterval / 2)}
			a.limits[u.ID] = l
		}
		l.record(report{u, process, now})
		l.allocate(now, now.Sub(a.began) < 2*ReportInterval)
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
		case l.Share < 1 || l.asOf.Equal(now):
			grants = append(grants, l.Grant)
		}
	}
	return grants, false
}

func (l *allocation) record(r report) {
	used := r.Recent
	l.reports = slices.DeleteFunc(l.reports, func(old report) bool {
		if old.process == r.process && r.Total >= old.Total { // otherwise the process has restarted
			used = r.Total - old.Total
		}
		return old.process == r.process || r.at.Sub(old.at) > retentionTime
	})
	l.reports = append(l.reports, r)
	l.balance -= used
}

// allocate sets the share. Incomplete means that some processes cannot have reported yet.
func (l *allocation) allocate(now time.Time, incomplete bool) {
	var active, saturated, rate, unsaturatedRate, unpaid, unreported float64
	for i := range l.reports {
		r := &l.reports[i]
		if age := now.Sub(r.at); age <= silenceTime {
			active += float64(r.Active)
			saturated += float64(r.Saturated)
			rate += r.Rate
			unsaturatedRate += r.UnsaturatedRate
			unpaid += r.Unpaid
			unreported += r.Rate * age.Seconds()
		}
	}
	elapsed := now.Sub(l.asOf).Seconds()
	// Large requests swing the balance; clipping those swings would bias the total.
	credit := maxCredit + min(unpaid, 1)
	if l.Share < 1 {
		credit += maxCredit
	}
	balance := min(max(l.balance+elapsed-unreported, -maxDebt-min(unpaid, maxDebt)), credit)
	if incomplete {
		balance = 0
	}
	l.balance, l.asOf = balance+unreported, now
	l.Rate += (rate - l.Rate) * min(1, elapsed/repaySeconds)

	if balance < 0 && unpaid > 1 {
		balance = min(0, balance+unpaid-1) // Flows already wait for their large requests; do not make them pay twice.
	}
	target := 1 + min(max(balance/(repaySeconds+unpaid), -maxCorrection), maxCorrection)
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
	l.SteadyShare /= 1 + (l.SteadyShare/l.Share-1)*min(1, elapsed/repaySeconds)
}
