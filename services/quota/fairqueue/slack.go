package fairqueue

import (
	"math"
	"time"
)

// A window takes all latency beyond the distance for a queue, and shrinks. But followers that fetch in rounds, or a node that
// stalls, answer late however little is in flight. The window would then stay at one request, and leave the path idle. So once a
// window is that small, the latency that the bytes in flight cannot explain is allowed for. It is not measured at larger windows,
// where a real queue would raise its own allowance.

const (
	// leastRate is the bytes per second that any working path is taken to carry.
	leastRate = 1 << 20
	// The slack rises with the first time constant. It fades with the second, because its cause may have ended.
	slackRise = time.Second
	slackFade = 30 * time.Second
	maxSlack  = 2 * time.Second
)

// slack is the part of a path's latency that smaller windows have not removed.
type slack struct {
	latency time.Duration
	at      time.Time
}

// noteSlack is called for an answered turn that still counts as in flight.
func (f *flow) noteSlack(now time.Time, t *Turn) {
	s := &f.group.slack
	if s.latency > 0 {
		s.latency = time.Duration(float64(s.latency) * math.Exp(-now.Sub(s.at).Seconds()/slackFade.Seconds()))
	}
	s.at = now
	if len(f.waiting) == 0 || f.inFlightBytes > 2*t.chargedBytes+shortQueueBytes {
		return
	}
	took := now.Sub(t.began)
	explained := time.Duration(max(t.groupBytes, f.group.inFlightBytes)) * (time.Second / leastRate)
	if rest := min(took-explained, maxSlack); rest > s.latency {
		s.latency = towards(s.latency, rest, int64(took), int64(slackRise))
	}
}
