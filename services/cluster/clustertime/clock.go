// Package clustertime gives the processes of a cluster one time, so that a wrong clock neither dates nor expires anything.
//
// The active controller takes the median of all clocks, and each process carries that forward with its monotonic clock. The package
// must never move a monotonic reading: timeouts and sessions do not notice what happens to the date.
package clustertime

import (
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

const (
	// Interval is how often a process compares its clock.
	Interval = 2 * time.Second
	// MaxDelay is how long that may take.
	MaxDelay = 2 * time.Second
	// precision is the least difference that the delays of a request and an answer cannot explain.
	precision = 2*MaxDelay + time.Second
	// Tolerance is how far a clock may be off before it is reported.
	Tolerance = time.Minute
)

// Answer is what the active controller says of the time.
type Answer struct {
	Time time.Time
	// Confirmed means that no single clock can have decided it.
	Confirmed bool
	// Pause is for how much longer nothing may expire.
	Pause time.Duration
	// Disagreements are the clocks that are off.
	Disagreements []report.Disagreement
}

// reading is what some clock showed at a moment of this process's monotonic clock.
type reading struct{ shown, taken time.Time }

// at returns what that clock shows at another moment, unless it has jumped.
func (r reading) at(now time.Time) time.Time { return r.shown.Round(0).Add(now.Sub(r.taken)) }

// aheadOf returns by how much that clock was ahead of another.
func (r reading) aheadOf(other reading) time.Duration { return r.shown.Sub(other.at(r.taken)) }

type state struct {
	reading
	confirmed     bool
	pausedUntil   time.Time
	disagreements []report.Disagreement

	// Only Weigh sets the rest.

	// beforeJump is the time that the cluster had before it last jumped ahead, or zero. Jumps within one pause count as one.
	beforeJump reading
	// onlyClock means that the system's clock is the cluster's only one.
	onlyClock bool
}

// Clock is the cluster's time in one process. It is safe for concurrent use. A nil Clock can be read, and is the system's clock.
type Clock struct {
	state atomic.Pointer[state]
	// mu orders the changes of state, and guards the rest.
	mu sync.Mutex
	// jump is the first of the medians that have differed from the cluster's time since; weighedAt is when the last one came.
	jump      reading
	weighedAt time.Time
}

// NewClock returns a clock that begins with the system's time, unconfirmed.
func NewClock() *Clock {
	c := new(Clock)
	now := time.Now()
	c.state.Store(&state{reading: reading{now, now}})
	return c
}

// Now replaces time.Now for a time that is stored, or is compared with a stored one. It has the same monotonic reading, so the two
// can be mixed in deadlines and durations.
func (c *Clock) Now() time.Time {
	now := time.Now()
	if c == nil {
		return now
	}
	if s := c.state.Load(); !s.goesBySystem(now) {
		return withDate(now, s.at(now))
	}
	return now
}

// goesBySystem reports whether the system's clock shows the cluster's time.
func (s *state) goesBySystem(now time.Time) bool {
	return within(precision, now, s.at(now)) || s.isAboutToJump(now)
}

// isAboutToJump reports whether the next Weigh will take the system's time. The first requests after a suspension come before that.
func (s *state) isAboutToJump(now time.Time) bool {
	return s.onlyClock && !within(precision, now, s.at(now)) && s.takesAtOnce(reading{now, now})
}

// Offset returns how far the system's clock is ahead; 0 if that is too little to measure.
func (c *Clock) Offset() time.Duration {
	if c == nil {
		return 0
	}
	now := time.Now()
	if s := c.state.Load(); !s.goesBySystem(now) {
		return now.Sub(s.at(now))
	}
	return 0
}

// InDoubt reports whether deletions by age must wait.
func (c *Clock) InDoubt() bool {
	if c == nil {
		return false
	}
	s := c.state.Load()
	now := time.Now()
	return !s.confirmed || now.Before(s.pausedUntil) || s.isAboutToJump(now)
}

// Disagreements returns those of the last answer.
func (c *Clock) Disagreements() []report.Disagreement {
	if c == nil {
		return nil
	}
	return c.state.Load().disagreements
}

// Take adopts an answer that has just arrived. A confirmed time yields only to another, because a controller may have just started.
func (c *Clock) Take(a Answer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	next := *c.state.Load()
	if a.Confirmed || !next.confirmed {
		next.reading = reading{a.Time, now}
		next.confirmed = a.Confirmed
		next.pausedUntil = now.Add(a.Pause)
	}
	next.disagreements = a.Disagreements
	c.state.Store(&next)
}

// within compares two dates, whatever their monotonic readings are.
func within(limit time.Duration, a, b time.Time) bool { return a.Round(0).Sub(b).Abs() <= limit }
