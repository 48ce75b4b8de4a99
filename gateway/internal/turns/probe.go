package turns

import "time"

// A distant resource and a crowded one both answer late, but only the first needs a large window. They can be told apart only when
// the path is empty. If that does not happen by itself, the tenant in the lead probes: bulk requests wait until the path has drained,
// and until one of that tenant's has passed alone.

const (
	// A probe idles the resource for about one and a half round trips, so it is rare.
	probeEveryTrips    = 32
	leastProbeInterval = 2 * time.Second
	// A probe is given up after so many round trips, because another request on the path may be stuck.
	probeTrips   = 4
	maxProbeTime = 2 * time.Second
	// failedProbeFactor lengthens the interval after that.
	failedProbeFactor = 4
	// trickleBytes is what each flow may have in flight on a path that counts as empty.
	trickleBytes = 16 << 10
)

// pathUse is what the flows of all tenants on one path have in common.
type pathUse struct {
	flows         int
	slack         slack
	inFlightBytes int64
	// bulkBytes is what the flows have in flight beyond a trickle.
	bulkBytes int64
	// alone is the turn in flight that has had the path to itself so far, if any. During a probe, it can only be the prober's.
	alone *Turn
	// prober is nil between probes.
	prober      *flow
	nextProbeAt time.Time
}

// probeAdmits reports whether a flow may send some bytes, as far as a probe is concerned.
func (f *flow) probeAdmits(bytes int64) bool {
	p := f.path
	switch {
	case p.prober == nil || f.hung:
		return true
	case p.prober == f:
		return p.alone == nil && p.bulkBytes == 0
	}
	return f.inFlightBytes+bytes <= trickleBytes
}

// noteSent is called before a turn counts as in flight.
func (p *pathUse) noteSent(t *Turn) {
	mayMeasure := p.prober == nil || p.prober == t.flow
	isBulk := t.flow.inFlightBytes+t.chargedBytes > trickleBytes
	switch {
	case p.bulkBytes == 0 && mayMeasure && (isBulk || p.alone == nil):
		p.alone = t
	case isBulk:
		p.alone = nil
	}
}

// addInFlight changes what a flow has in flight.
func (f *flow) addInFlight(bytes int64) {
	f.path.bulkBytes -= max(f.inFlightBytes-trickleBytes, 0)
	f.inFlightBytes += bytes
	f.path.inFlightBytes += bytes
	f.path.bulkBytes += max(f.inFlightBytes-trickleBytes, 0)
}

// probeIfDue is called for a flow that has taken the lead, after a wait.
func (q *Queue) probeIfDue(now time.Time, f *flow) {
	p := f.path
	if p.prober != nil || f.hung || f.latency == 0 || now.Before(p.nextProbeAt) {
		return
	}
	p.prober = f
	p.alone = nil
	interval := max(probeEveryTrips*min(f.latency, maxDistance), leastProbeInterval)
	p.nextProbeAt = now.Add(interval)
	// This fires before the next probe can begin.
	time.AfterFunc(min(probeTrips*f.latency, maxProbeTime), func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if p.prober == nil {
			return
		}
		p.endProbe()
		p.nextProbeAt = now.Add(failedProbeFactor * interval)
		q.admitWaiting(time.Now())
	})
}

func (p *pathUse) endProbe() {
	p.prober = nil
	p.alone = nil
}
