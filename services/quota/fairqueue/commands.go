package fairqueue

import "time"

// Each coordinator has a queue for each leader, and all those queues may end at the same link. A flood is in every queue, and a modest
// tenant's group only in one. So the tenant in the lead has the short window here, even if it seems to be alone.
//
// A probe would take the other queues' backlogs for distance, and each window would inflate the others. Instead, all flows with a backlog
// drain at the same time by the clock: they send one request at a time until the link has been empty. The distance is the least latency
// since then, or since the flow last began from idle.

const (
	// leastCommandTime covers the jitter of a near node, which its least latency does not show.
	leastCommandTime = 50 * time.Millisecond
	// maxCommandDistance bounds the harm of coordinators whose clocks disagree.
	maxCommandDistance = 250 * time.Millisecond
	// leastCommandBytes is about a commit of a few partitions.
	leastCommandBytes = 256

	// A drain begins at each multiple of drainInterval. It lasts for the flow's latency, and for drainOverlap more.
	drainInterval = 5 * time.Second
	drainOverlap  = 100 * time.Millisecond
	// backlogTime is how long a full window counts as a backlog, beyond the wait for its answers.
	backlogTime = 500 * time.Millisecond
)

// drains is how a flow of commands measures its distance.
type drains struct {
	// dueAt is the start of the current interval, and endsAt the end of the latest drain.
	dueAt, endsAt time.Time
	// stale means that the next answer replaces the distance.
	stale bool
}

// drainAdmits reports whether a flow may send a command, as far as a drain is concerned. It begins one that is due.
func (f *flow) drainAdmits(now time.Time) bool {
	hasBacklog := now.Sub(f.fullAt) < backlogTime+f.latency
	if due := now.Truncate(drainInterval); !due.Equal(f.drains.dueAt) {
		f.drains.dueAt = due
		left := min(f.latency, maxProbeTime) + drainOverlap - now.Sub(due)
		if hasBacklog && left > 0 {
			f.drains.endsAt = now.Add(left) // Unlike due, this is monotonic, so a clock that is set back prolongs nothing.
			f.drains.stale = true
		}
	}
	if f.inFlightBytes == 0 && !hasBacklog {
		f.drains.stale = true
	}
	return f.inFlightBytes == 0 || !f.isDraining(now)
}

func (f *flow) isDraining(now time.Time) bool { return now.Before(f.drains.endsAt) }

// renewDistance is called before window.answer, which can only lower the distance of commands.
func (f *flow) renewDistance(took time.Duration) {
	if f.drains.stale {
		f.drains.stale = false
		f.distance = min(took, maxCommandDistance)
		f.latency = max(f.latency, f.distance)
	}
}

// Commands is Node for what a coordinator appends to the logs that a node leads.
func (s *Set) Commands(leader int32) *Queue {
	return s.queueAmongTenants(queueKey{resource: Appends, node: leader, ofCommands: true})
}

// countedBytes is what a request of some size counts as.
func (q *Queue) countedBytes(bytes int64) int64 {
	if q.ofCommands {
		return max(bytes, leastCommandBytes)
	}
	return max(bytes, leastBytes)
}
