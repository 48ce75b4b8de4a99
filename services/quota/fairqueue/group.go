package fairqueue

import (
	"math"
	"slices"
	"time"
)

// This file decides which requests of a tenant share a window, which is the bytes that the tenant may have in flight (window.go).
//
// A Path is the disks and the followers that a request waits for, such as one log directory and two nodes. Paths have parts in common, such as
// the link to their node. With a window for each path, a tenant would gain by using many, and each window would mistake the delay that
// the others cause for the latency of an empty path. So the paths that answer about equally fast form a group. A tenant's requests in
// one group are a flow, and have one window. A path that is much slower or quicker than its group evidently has another bottleneck, and
// leaves the group.

const (
	// A path joins a group whose latency is within the first factor of its own, and leaves beyond the second.
	joinFactor  = 1.5
	leaveFactor = 2
	// latencyNoise is added to latencies before they are compared.
	latencyNoise = 10 * time.Millisecond
	// latencyMemory is their time constant.
	latencyMemory = time.Second
	// A path changes its group once its answers have spoken for that for so many of the group's round trips.
	regroupTrips = 2
	// mixedSilence is how much longer than expected a flow on several paths may answer nothing, before they are separated.
	mixedSilence = 500 * time.Millisecond
)

// traffic measures the requests of all tenants.
type traffic struct {
	inFlightBytes int64
	// latency is the mean time to an answer, by bytes; 0 before the first.
	latency time.Duration
	// answeredBytes is the weight of that mean at answeredAt. It decays.
	answeredBytes int64
	answeredAt    time.Time
}

func (c *traffic) noteAnswer(now time.Time, t *Turn) {
	kept := math.Exp(-now.Sub(c.answeredAt).Seconds() / latencyMemory.Seconds())
	c.answeredBytes = int64(float64(c.answeredBytes)*kept) + t.chargedBytes
	c.answeredAt = now
	c.latency = towards(c.latency, now.Sub(t.began), t.chargedBytes, c.answeredBytes)
}

// pathUse is what a queue knows of a path.
type pathUse struct {
	Path
	traffic
	group  *group
	usedAt time.Time
	// regroupAt is zero while its answers speak for its present group.
	regroupAt time.Time
}

// group is some paths, and what the flows of all tenants on them have in common.
type group struct {
	traffic
	paths int
	// mixed means that it has had several paths, and replicated that one of them waits for followers.
	mixed, replicated bool
	// jitter is a delay that is normal on its paths, and says nothing about their load.
	jitter time.Duration
	slack  slack

	// bulkBytes is what the flows have in flight beyond a trickle.
	bulkBytes int64
	// alone is the turn in flight that has had the group to itself so far, if any. During a probe, it can only be the prober's.
	alone *Turn
	// prober is the flow that is measuring the latency of the empty paths (probe.go); nil between probes.
	prober      *flow
	nextProbeAt time.Time
}

// suits reports whether a path may be in the group. One that has not answered yet is taken to be like any other.
func (g *group) suits(p *pathUse) bool {
	factor := joinFactor
	switch {
	case g == p.group && g.paths == 1:
		return true
	case g == p.group:
		factor = leaveFactor
	case g.jitter != p.jitter:
		return false
	}
	if p.latency == 0 {
		return true
	}
	ratio := float64(p.latency+latencyNoise) / float64(g.latency+latencyNoise)
	return g.latency > 0 && max(ratio, 1/ratio) <= factor
}

// groupFor returns the oldest group that suits a path, so that similar groups become one. If none does, it returns a new one.
func (q *Queue) groupFor(p *pathUse) *group {
	for _, g := range q.groups {
		if g.suits(p) {
			return g
		}
	}
	return new(group)
}

// usePath returns the state of a path for a new request. A new path joins a group.
func (q *Queue) usePath(now time.Time, path Path) *pathUse {
	p := q.paths[path]
	if p == nil {
		p = &pathUse{Path: path}
		q.paths[path] = p
		q.join(p, q.groupFor(p))
	}
	p.usedAt = now
	return p
}

// regroup is called after each answer. It moves the path to another group once that has suited it better for regroupTrips round trips.
func (q *Queue) regroup(now time.Time, p *pathUse) {
	g := q.groupFor(p)
	switch {
	case g == p.group:
		p.regroupAt = time.Time{}
	case p.regroupAt.IsZero():
		p.regroupAt = now.Add(min(regroupTrips*(p.group.latency+latencyNoise), silence))
	case now.After(p.regroupAt):
		q.leave(p)
		q.join(p, g)
		q.requeue()
	}
}

func (q *Queue) join(p *pathUse, g *group) {
	if g.paths == 0 {
		g.jitter = p.jitter
		q.groups = append(q.groups, g)
	} else {
		g.mixed = true
	}
	g.paths++
	g.replicated = g.replicated || p.isReplicated()
	p.group = g
	p.regroupAt = time.Time{}
}

func (q *Queue) leave(p *pathUse) {
	p.group.paths--
	q.groups = slices.DeleteFunc(q.groups, func(g *group) bool { return g.paths == 0 })
}

// patience returns how long a flow in a mixed group may be silent. Behind a large record, that is longer than usual.
func (g *group) patience() time.Duration {
	rate := max(float64(g.answeredBytes)/latencyMemory.Seconds(), leastRate)
	transfer := time.Duration(float64(g.inFlightBytes) / rate * float64(time.Second))
	return min(mixedSilence+g.jitter+2*max(g.latency, transfer), silence)
}

// separate is called for a mixed group with a silent flow. Any path with a request in flight may be the one that hangs, so each gets a
// group of its own.
func (q *Queue) separate(g *group) {
	for _, p := range q.paths {
		if p.group == g && p.inFlightBytes > 0 {
			q.leave(p)
			q.join(p, new(group))
		}
	}
	q.requeue()
}

// requeue has the waiting turns follow their paths, and restarts the watchdogs. Turns in flight stay in their flows.
func (q *Queue) requeue() {
	var waiting []*Turn
	for _, f := range q.blocked {
		waiting = append(waiting, f.waiting...)
		f.waiting = nil
		f.watchdog.Stop()
	}
	q.blocked = nil
	for _, t := range waiting {
		t.flow = t.flow.share.flowIn(t.path.group)
		q.enqueue(t)
	}
	q.reconsiderAll()
}

func (q *Queue) forgetIdlePaths(now time.Time) {
	for _, f := range q.blocked {
		for _, t := range f.waiting {
			t.path.usedAt = now
		}
	}
	for path, p := range q.paths {
		if p.inFlightBytes == 0 && now.Sub(p.usedAt) > idleTimeout {
			q.leave(p)
			delete(q.paths, path)
		}
	}
}
