package fairqueue

import "time"

// A distant resource and a crowded one both answer late, but only the first needs a large window. They can be told apart only when
// its group of paths is empty. If that does not happen by itself, the tenant in the lead probes: bulk requests wait until it has drained,
// and until one of that tenant's has passed alone.

const (
	// A probe idles the resource for about one and a half round trips, so it is rare.
	probeEveryTrips    = 32
	leastProbeInterval = 2 * time.Second
	// A probe is given up after so many round trips, because another request in the group may be stuck.
	probeTrips   = 4
	maxProbeTime = 2 * time.Second
	// failedProbeFactor lengthens the interval after that.
	failedProbeFactor = 4
	// Slow followers reach their leader's end only during a probe, and leave the ISR after 30 s without that. So a tenant that waits for
	// followers, and holds up no other, probes for longer and tries again sooner.
	maxLoneProbeTime     = 12 * time.Second
	maxLoneProbeInterval = probeEveryTrips * maxDistance
	// trickleBytes is what each flow may have in flight in a group that counts as empty.
	trickleBytes = 16 << 10
)

// probeAdmits reports whether a flow may send some bytes, as far as a probe is concerned.
func (f *flow) probeAdmits(bytes int64) bool {
	g := f.group
	switch {
	case g.prober == nil || f.hung:
		return true
	case g.prober == f:
		return g.alone == nil && g.bulkBytes == 0
	}
	return f.inFlightBytes+bytes <= trickleBytes
}

// noteSent is called before a turn counts as in flight.
func (g *group) noteSent(t *Turn) {
	mayMeasure := g.prober == nil || g.prober == t.flow
	isBulk := t.flow.inFlightBytes+t.chargedBytes > trickleBytes
	switch {
	case g.bulkBytes == 0 && mayMeasure && (isBulk || g.alone == nil):
		g.alone = t
	case isBulk:
		g.alone = nil
	}
}

// addInFlight changes what a flow has in flight.
func (f *flow) addInFlight(bytes int64) {
	f.group.bulkBytes -= max(f.inFlightBytes-trickleBytes, 0)
	f.inFlightBytes += bytes
	f.group.inFlightBytes += bytes
	f.group.bulkBytes += max(f.inFlightBytes-trickleBytes, 0)
}

// probeIfDue is called for a flow that has taken the lead, after a wait.
func (q *Queue) probeIfDue(now time.Time, f *flow, shared bool) {
	g := f.group
	if g.prober != nil || f.hung || f.latency == 0 || now.Before(g.nextProbeAt) {
		return
	}
	g.prober = f
	g.alone = nil
	interval := max(probeEveryTrips*min(f.latency, maxDistance), leastProbeInterval)
	g.nextProbeAt = now.Add(interval)
	limit := min(probeTrips*f.latency, maxProbeTime)
	retryAfter := failedProbeFactor * interval
	if g.replicated && !shared {
		retryAfter = min(retryAfter, maxLoneProbeInterval)
		if f.latency >= maxDistance { // The latency lags behind a queue that is growing, so it cannot say how long that needs to drain.
			limit = maxLoneProbeTime
		}
	}
	// This fires before the next probe can begin.
	time.AfterFunc(limit, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if g.prober == nil {
			return
		}
		g.endProbe()
		g.nextProbeAt = now.Add(retryAfter)
		q.reconsiderAll()
		q.admitWaiting(time.Now())
	})
}

func (g *group) endProbe() {
	g.prober = nil
	g.alone = nil
}
