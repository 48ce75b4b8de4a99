package quotashare

import (
	"slices"
	"sort"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
)

// A flow is normally delayed after its request, until the limit has caught up with what it has used. That leaves every flow one request
// ahead of the limit, which is too much if the requests are large, and without bound if each comes on a new flow. For example, 20 producers
// that connect and send 1 MB each would store 20 MB at once under a limit of 1 MB/s. So these two kinds of requests wait for their turn
// before they run. Sizes and debts are in seconds' worth of the limit; Pace explains that, the share and virtual time.
const (
	// LargeSeconds is the size from which a request takes turns, in seconds' worth of the limit.
	LargeSeconds = 0.1
	// MaxTurnWait is the longest that a caller should wait before it calls Admit or Withdraw. The client has not been told to wait,
	// and would otherwise time out.
	MaxTurnWait = 14 * time.Second
	// maxLeadSeconds is how early a flow with large requests is let go, so that its next one is in the queue when it is due.
	maxLeadSeconds = 3.0
	// firstGrantSeconds is how long an unused limit takes to get a Grant. A request worth more than that waits for it, or every
	// process would start with one at the same time.
	firstGrantSeconds = 0.5
	// lookAhead bounds the requests that an estimate of a wait adds up.
	lookAhead = 64
)

// turns is a Pace's queue. Requests leave it in the order in which they are due, whenever the whole cluster is out of debt.
// Without a recent Grant, each also waits until it is due by its flow's share.
type turns struct {
	waiting []*Flow
	// backlog is what must be paid off before the next request runs; negative for credit.
	backlog float64
	// owed is what this process alone has added to the debt.
	owed float64
	// unreported is what has run since the last report, waived the part that no flow waits for.
	unreported, waived float64
}

// Enqueue queues a request of about n. It may run once Turn has returned 0, and must be charged as usual.
func (p *Pace) Enqueue(now time.Time, f *Flow, n float64) {
	p.advance(now)
	f.wanted = n / p.perSecond
	f.waiting = true
	f.due = max(f.finish, p.virtual)
	if f.wanted > firstGrantSeconds && p.ceiling < 1 {
		f.due = max(f.due, p.virtual+firstGrantSeconds*p.share)
	}
	at := sort.Search(len(p.waiting), func(i int) bool { return p.waiting[i].due > f.due })
	p.waiting = slices.Insert(p.waiting, at, f)
	p.activate(f)
}

// Turn estimates how long a queued request must still wait. On the way it admits every request at the head of the queue whose turn has
// come, also those of other flows.
func (p *Pace) Turn(now time.Time, f *Flow) time.Duration {
	p.advance(now)
	for f.waiting {
		head := p.waiting[0]
		seconds := p.backlog / p.turnRate()
		due := head.due
		if head.wanted < LargeSeconds {
			seconds -= slackSeconds // Busy flows keep the balance around zero.
			if p.share < 1 {
				due += head.wanted // Charge will waive it.
			}
		}
		if !p.scheduled() {
			seconds = max(seconds, (due-p.virtual)/p.share)
		}
		if ratelimit.DelayOf(seconds) > 0 {
			for i := 0; i < lookAhead && p.waiting[i] != f; i++ {
				seconds += p.waiting[i].wanted
			}
			return ratelimit.DelayOf(seconds)
		}
		if p.scheduled() {
			head.finish = p.virtual
			head.stagger = 0
		}
		p.Admit(now, head)
	}
	return 0
}

// Admit takes a request out of the queue, whether or not it is its turn.
func (p *Pace) Admit(now time.Time, f *Flow) {
	if !f.waiting {
		return
	}
	p.Withdraw(now, f)
	f.prepaid += f.wanted * p.perSecond
	p.takeTurn(f.wanted)
}

// Withdraw takes a request that will not run out of the queue.
func (p *Pace) Withdraw(now time.Time, f *Flow) {
	p.advance(now)
	if at := slices.Index(p.waiting, f); at >= 0 {
		p.waiting = slices.Delete(p.waiting, at, at+1)
		f.waiting = false
	}
}

// takeTurn counts an amount at once, so that no other request takes the same turn. A negative one corrects an estimate.
func (p *Pace) takeTurn(size float64) {
	p.total += size
	p.backlog += size
	p.owed = max(0, p.owed+size)
	p.unreported += size
}

// Schedule applies the Backlog of the Grant that answers the last Report.
func (p *Pace) Schedule(now time.Time, backlog float64) {
	p.advance(now)
	p.backlog = backlog + p.unreported
	p.scheduledAt = now
}

// scheduled reports whether backlog is based on a recent Grant, and so includes the debt of the other processes.
func (p *Pace) scheduled() bool { return p.asOf.Sub(p.scheduledAt) < grantLifetime }

// turnRate returns how much of the backlog is paid off in a second.
func (p *Pace) turnRate() float64 { return min(1, p.ceiling) }
