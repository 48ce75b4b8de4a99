// Package clustertime gives the processes of a cluster one time, so that a wrong clock neither dates nor expires anything.
//
// A process has two clocks of its own: the system's clock, which shows a date and may jump, and the monotonic clock, which only measures
// how much time has passed. The cluster's time is the median of all hosts' system clocks, as the active controller computes it. Each
// process remembers the controller's last answer, and adds the monotonic time that has passed since.
//
// For example, the controller answers 12:00:00, and the system's clock then jumps to next year. One second after the answer, Now
// still returns 12:00:01.
//
// The package must never change the monotonic reading in a time.Time, so that timeouts and sessions do not notice a corrected date.
package clustertime

import (
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

const (
	// Interval is how often a process compares its clock with the active controller's time.
	Interval = 2 * time.Second
	// MaxDelay is how long one comparison may take.
	MaxDelay = 2 * time.Second
	// precision is the difference up to which two clocks count as equal, because the delays of a request and its answer could explain it.
	precision = 2*MaxDelay + time.Second
	// Tolerance is how far a clock may be off before it is reported.
	Tolerance = time.Minute
)

// Answer is what the active controller says of the time.
type Answer struct {
	Time time.Time
	// Confirmed means that enough clocks agree on Time, so that one wrong clock cannot have decided it.
	Confirmed bool
	// Pause is for how much longer nothing may expire.
	Pause time.Duration
	// Disagreements are the clocks that are off.
	Disagreements []report.Disagreement
}

// reading is one look at some clock: that clock showed the date shown when time.Now in this process returned taken. Of taken, only the
// monotonic part matters.
type reading struct{ shown, taken time.Time }

// at extrapolates the reading: it returns the date shown, plus the monotonic time from taken until now.
func (r reading) at(now time.Time) time.Time { return r.shown.Round(0).Add(now.Sub(r.taken)) }

// aheadOf returns by how much r's clock was ahead of the other reading's clock, at the moment when r was taken.
func (r reading) aheadOf(other reading) time.Duration { return r.shown.Sub(other.at(r.taken)) }

// state is what a process knows of the cluster's time. It is immutable once it is stored in a Clock, so readers need no lock.
type state struct {
	// reading is the last reading of the cluster's time. The next three fields keep the rest of an Answer.
	reading
	confirmed     bool
	pausedUntil   time.Time
	disagreements []report.Disagreement

	// Only Weigh sets the remaining fields.

	// beforeJump is the time that the cluster had before it last jumped ahead, or zero. Jumps within one pause count as one.
	beforeJump reading
	// onlyClock means that the system's clock is the cluster's only one.
	onlyClock bool
}

// Clock is the cluster's time in one process. It is safe for concurrent use. A nil Clock can be read, and is the system's clock.
type Clock struct {
	state atomic.Pointer[state]
	// mu serializes the replacements of state, and guards the fields below.
	mu sync.Mutex
	// jump is set while the median of the clocks differs from the cluster's time. It is the first median that differed, so Weigh can
	// tell how long the difference has lasted.
	jump reading
	// weighedAt is when Weigh was last called.
	weighedAt time.Time
}

// NewClock returns a clock that begins with the system's time, unconfirmed.
func NewClock() *Clock {
	c := new(Clock)
	now := time.Now()
	c.state.Store(&state{reading: reading{now, now}})
	return c
}

// Now replaces time.Now for a time that is stored, or is compared with a stored one. The result has the date of the cluster and
// the monotonic reading of time.Now, so the results of both functions can be mixed in deadlines and durations.
func (c *Clock) Now() time.Time {
	now := time.Now()
	if c == nil {
		return now
	}
	if s := c.state.Load(); !s.usesSystemClock(now) {
		return withDate(now, s.at(now))
	}
	return now
}

// usesSystemClock reports whether the system's date can be used unchanged: it agrees with the cluster's time, or is about to become that time.
func (s *state) usesSystemClock(now time.Time) bool {
	return within(precision, now, s.at(now)) || s.isAboutToJump(now)
}

// isAboutToJump reports whether the system's clock is the cluster's only one, and has made a jump that the next Weigh will adopt.
//
// For example, a laptop with the whole cluster wakes up after a night, during which its monotonic clock stood still. Requests arrive
// before the next Weigh, and must not get yesterday's date.
func (s *state) isAboutToJump(now time.Time) bool {
	return s.onlyClock && !within(precision, now, s.at(now)) && s.takesAtOnce(reading{now, now})
}

// Offset returns how far the system's clock is ahead of the cluster's time. It is 0 whenever Now returns the system's date.
func (c *Clock) Offset() time.Duration {
	if c == nil {
		return 0
	}
	now := time.Now()
	if s := c.state.Load(); !s.usesSystemClock(now) {
		return now.Sub(s.at(now))
	}
	return 0
}

// InDoubt reports whether deletions by age must wait, because the cluster's time is unconfirmed, or has jumped recently.
func (c *Clock) InDoubt() bool {
	if c == nil {
		return false
	}
	s := c.state.Load()
	now := time.Now()
	return !s.confirmed || now.Before(s.pausedUntil) || s.isAboutToJump(now)
}

// Disagreements returns the clocks that were off according to the controller's last answer.
func (c *Clock) Disagreements() []report.Disagreement {
	if c == nil {
		return nil
	}
	return c.state.Load().disagreements
}

// Take adopts an answer that has just arrived from the controller. An unconfirmed answer never replaces a confirmed time, because it may
// come from a controller that has just started and has heard only its own clock.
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

// within reports whether two dates differ by at most limit. Round(0) strips a's monotonic reading, so that Sub compares the dates.
func within(limit time.Duration, a, b time.Time) bool { return a.Round(0).Sub(b).Abs() <= limit }
