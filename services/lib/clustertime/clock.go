// Package clustertime gives the processes of a cluster one time, so that a wrong clock neither dates nor expires anything.
//
// The active controller takes the median of all clocks, and each process carries that forward with its monotonic clock. The package
// must never move a monotonic reading: timeouts and sessions do not notice what happens to the date.
package clustertime

import (
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/kafka/report"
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
	// jumpPatience is how long most clocks must show another time before the cluster takes it.
	jumpPatience = time.Minute
	// maxPause is the longest that nothing expires after that.
	maxPause = time.Hour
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

type state struct {
	reading
	confirmed     bool
	pausedUntil   time.Time
	disagreements []report.Disagreement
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
	c, now := new(Clock), time.Now()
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
	if agreed := c.state.Load().at(now); !within(precision, now, agreed) {
		return withDate(now, agreed)
	}
	return now
}

// Offset returns how far the system's clock is ahead; 0 if that is too little to measure.
func (c *Clock) Offset() time.Duration {
	if c == nil {
		return 0
	}
	now := time.Now()
	if offset := now.Sub(c.state.Load().at(now)); offset.Abs() > precision {
		return offset
	}
	return 0
}

// InDoubt reports whether deletions by age must wait.
func (c *Clock) InDoubt() bool {
	if c == nil {
		return false
	}
	s := c.state.Load()
	return !s.confirmed || time.Now().Before(s.pausedUntil)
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
	now, next := time.Now(), *c.state.Load()
	if a.Confirmed || !next.confirmed {
		next = state{reading: reading{a.Time, now}, confirmed: a.Confirmed, pausedUntil: now.Add(a.Pause)}
	}
	next.disagreements = a.Disagreements
	c.state.Store(&next)
}

// Weigh follows the median of the clocks, and returns the time to hand out. A process that can ask nobody passes its own clock.
//
// When the median jumps, either most clocks are wrong, or the machine was suspended and the monotonic clock stood still. Nothing
// tells those apart. So a jump counts only once it has lasted, and the operator then has some time before records expire by it.
func (c *Clock) Weigh(median time.Time, confirmed bool) Answer {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, next := time.Now(), *c.state.Load()
	heard, ahead := reading{median, now}, median.Sub(next.at(now))
	switch {
	case !next.confirmed:
		next.reading, next.confirmed = heard, confirmed
	case !confirmed:
	case ahead.Abs() <= precision:
		next.reading, c.jump = heard, reading{}
	case now.Sub(c.weighedAt) > readingLife || !within(Tolerance, median, c.jump.at(now)):
		c.jump = heard
	case now.Sub(c.jump.taken) >= jumpPatience:
		next.reading, c.jump = heard, reading{}
		next.pausedUntil = now.Add(max(min(ahead, maxPause), next.pausedUntil.Sub(now)))
	}
	if wentBack := confirmed && median.Sub(next.at(now)) < -Tolerance; wentBack { // The cluster may have started with a wrong time.
		next.pausedUntil = now.Add(max(readingLife, next.pausedUntil.Sub(now)))
	}
	c.weighedAt = now
	c.state.Store(&next)
	return Answer{Time: next.at(now), Confirmed: next.confirmed && within(precision, median, next.at(now)), Pause: max(0, next.pausedUntil.Sub(now))}
}

// within compares two dates, whatever their monotonic readings are.
func within(limit time.Duration, a, b time.Time) bool { return a.Round(0).Sub(b).Abs() <= limit }
