package relay

import (
	"time"

	"chancery.example/chancery.git/services/base/backoff"
)

const (
	// breakAfter is how many objects must fail in a row to open the breaker.
	breakAfter = 2
	// trialInterval is the time between two tests of the store while the breaker is open.
	trialInterval = 2 * time.Second
	// longestRest bounds how long the relay does not collect after an object that was too small.
	longestRest = 16 * time.Second
	// suspendedFor is how long an open breaker is reported after it last turned bytes away.
	suspendedFor = time.Minute
)

// decision says whether bytes begin an object.
type decision int8

const (
	accepted decision = iota
	// trial begins an object that nobody waits for.
	trial
	tooLittle
	broken
)

// admission decides whether callers are made to wait while the relay collects their bytes into an object. A caller that is turned away
// sends its bytes across zones directly. That happens while there is too little traffic to fill an object (quiet), and while the store
// fails (the breaker is open). It has no clock and no lock.
type admission struct {
	linger   time.Duration
	minBytes int

	// failures counts the objects that have failed in a row.
	failures           int
	trialAt, refusedAt time.Time

	// quiet is set from an object that was too small until more than minBytes are offered within a linger time, after restUntil.
	quiet        bool
	rest         time.Duration
	restUntil    time.Time
	windowEnd    time.Time
	offeredBytes int
}

func (a *admission) isOpen() bool { return a.failures >= breakAfter }

// suspended reports whether bytes cross zones because of the store.
func (a *admission) suspended(now time.Time) bool {
	return a.isOpen() && now.Sub(a.refusedAt) < suspendedFor
}

// offer judges bytes that arrive while no object is being collected.
func (a *admission) offer(now time.Time, bytes int) decision {
	if a.quiet {
		if now.After(a.windowEnd) {
			a.windowEnd = now.Add(a.linger)
			a.offeredBytes = 0
		}
		a.offeredBytes += bytes
		if a.offeredBytes < a.minBytes || now.Before(a.restUntil) {
			return tooLittle
		}
		a.quiet = false
	}
	if !a.isOpen() {
		return accepted
	}
	a.refusedAt = now
	if now.Before(a.trialAt) {
		return broken
	}
	a.trialAt = now.Add(trialInterval)
	return trial
}

// collected reports whether an object is worth storing.
//
// A producer that waits for each answer is fast while it is turned away and slow while it is collected. The growing rest keeps
// it from being held up again and again for objects that are never stored.
func (a *admission) collected(now time.Time, bytes int) bool {
	if bytes >= a.minBytes {
		a.rest = 0
		return true
	}
	a.quiet = true
	a.restUntil = now.Add(a.rest)
	a.windowEnd = time.Time{}
	a.rest = backoff.Policy{Base: a.linger, Max: longestRest}.Next(a.rest)
	return false
}

// sent records whether an object has reached all its zones, and reports whether that has opened or closed the breaker.
func (a *admission) sent(now time.Time, ok bool) (changed bool) {
	was := a.isOpen()
	if ok {
		a.failures = 0
	} else {
		a.failures++
		a.trialAt = now.Add(trialInterval)
		a.refusedAt = now
	}
	return was != a.isOpen()
}
