package clustertime

import "time"

const (
	// jumpPatience is how long most clocks must show another time before the cluster takes it.
	jumpPatience = time.Minute
	// maxPause is the longest that nothing expires after a jump ahead.
	maxPause = time.Hour
)

// Support says which clocks show a time.
type Support int

// The kinds of support, from the weakest on.
const (
	// TooFewClocks means that one wrong clock may have decided the time.
	TooFewClocks Support = iota
	// MostClocks means that it cannot have.
	MostClocks
	// AllClocks means that none differs, and that most voters were heard. So it is on one host, also if each container has its own name.
	AllClocks
	// OnlyClock is that of a cluster in one process.
	OnlyClock
)

// Weigh follows the median of the clocks, and returns the time to hand out. A process that can ask nobody passes its own clock.
//
// When the median jumps ahead, either the clocks are wrong, or the machine was suspended and the monotonic clock stood still. Nothing
// tells those apart. So each jump ahead pauses the deletions by age, which gives the operator some time to correct the clocks.
func (c *Clock) Weigh(median time.Time, support Support) Answer {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	heard := reading{median, now}
	next := *c.state.Load()
	next.onlyClock = support == OnlyClock
	switch {
	case !next.confirmed:
		// The cluster starts, and has no better time. Nothing expires until one is confirmed.
		next.reading = heard
		next.confirmed = support > TooFewClocks
	case support == TooFewClocks:
		// A confirmed time runs on, for example in a standby that has just become active and has heard only itself.
	case within(precision, median, next.at(now)):
		// The clocks only drift.
		next.reading = heard
		c.jump = reading{}
	case support >= AllClocks && next.takesAtOnce(heard):
		// A laptop has woken up, or a jump has been corrected. No clock is left that shows the former time.
		next.jumpTo(heard)
		c.jump = reading{}
	case !c.continuesJump(heard):
		// The median has just jumped. If it comes back soon, the cluster has not noticed.
		c.jump = heard
	case now.Sub(c.jump.taken) >= jumpPatience:
		// The jump has lasted.
		next.jumpTo(heard)
		c.jump = reading{}
	}
	if support > TooFewClocks && next.at(now).Sub(median) > Tolerance {
		// The clocks have gone back, and the cluster has not yet. It may have started with a time by which too much expires.
		next.pauseFor(now, readingLife)
	}
	c.weighedAt = now
	c.state.Store(&next)
	return Answer{
		Time:      next.at(now),
		Confirmed: next.confirmed && within(precision, median, next.at(now)),
		Pause:     max(0, next.pausedUntil.Sub(now)),
	}
}

// continuesJump reports whether the medians have shown this time without a break since c.jump.
func (c *Clock) continuesJump(heard reading) bool {
	return heard.taken.Sub(c.weighedAt) <= readingLife && within(Tolerance, heard.shown, c.jump.at(heard.taken))
}

// takesAtOnce reports whether a jump of all clocks need not last. That is so if it cannot date anything too early, which would then
// expire too soon.
func (s *state) takesAtOnce(heard reading) bool {
	return heard.aheadOf(s.reading) > 0 || s.isCorrectedBy(heard)
}

// isCorrectedBy reports whether a jump back undoes the last jump ahead. Within an hour it may also undo a part of it.
func (s *state) isCorrectedBy(heard reading) bool {
	if s.beforeJump.taken.IsZero() {
		return false
	}
	left := heard.aheadOf(s.beforeJump)
	if heard.taken.Sub(s.beforeJump.taken) < maxPause {
		return left >= -Tolerance
	}
	return left.Abs() <= Tolerance
}

func (s *state) jumpTo(heard reading) {
	now := heard.taken
	switch ahead := heard.aheadOf(s.reading); {
	case ahead > 0:
		if s.beforeJump.taken.IsZero() || !now.Before(s.pausedUntil) {
			s.beforeJump = s.reading
		}
		s.pauseFor(now, min(ahead, maxPause))
	case heard.aheadOf(s.beforeJump).Abs() <= Tolerance:
		// The reason for the pause is gone. It lasts a little longer, because a deletion may have just read the wrong time.
		s.beforeJump = reading{}
		s.pausedUntil = now.Add(jumpPatience)
	}
	s.reading = heard
}

// pauseFor never shortens a pause.
func (s *state) pauseFor(now time.Time, length time.Duration) {
	if until := now.Add(length); until.After(s.pausedUntil) {
		s.pausedUntil = until
	}
}
