package pacer

import "time"

// Shared returns a governor for work that several processes do at once, such as copying replicas. All of them pause in the same
// second by the wall clock, or each would take the delay that the others cause for its baseline.
func Shared(floor float64) Governor {
	return Governor{floor: floor, shared: true, allowance: allowance{ratio: sharedLatencyRatio}}
}

// sharedLatencyRatio is how far such work may raise the 99th percentile. Any copy delays some requests measurably, so without an
// allowance the rate would stay at its floor.
const sharedLatencyRatio = 2

// SetFloor changes the lowest rate, in bytes per second.
func (g *Governor) SetFloor(floor float64) {
	g.floor = floor
	g.bytesPerSecond = max(g.bytesPerSecond, floor)
}

// Running notes that paced work is going on, in this process or another. It starts at the floor after a long rest.
func (g *Governor) Running(now time.Time) {
	if now.Sub(g.lastColdRead) > readerIdleTimeout {
		g.reset(now)
	}
	if now.After(g.lastColdRead) {
		g.lastColdRead = now
	}
}

// sharedPauseLeft returns how long the pause of all shared governors lasts from a time on; 0 outside of one.
func sharedPauseLeft(at time.Time) time.Duration {
	return max(0, at.Truncate(pauseTime+pauseInterval).Add(pauseTime).Sub(at))
}

// undisturbed reports whether a request ran without paced work beside it.
func (g *Governor) undisturbed(now time.Time, latency time.Duration) bool {
	since := now.Add(-latency - readAheadTime)
	return g.lastColdRead.Before(since) || g.shared && sharedPauseLeft(since) > now.Sub(since)
}
