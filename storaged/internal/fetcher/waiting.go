package fetcher

import (
	"time"

	"chancery.example/chancery.git/services/kafka"
)

// recentTime is longer than any pause between two attempts of a replica that keeps failing.
const recentTime = time.Minute

// AwaitsTurn reports whether a replica that copies nothing has a good reason: nothing fails, and a limit or other replicas come first.
func (s *Set) AwaitsTurn(k kafka.TopicIDPartition) (waits bool) {
	s.withPart(k, func(w *worker, p *part) { waits = !w.fails(p) && w.mayHoldBack(p) })
	return waits
}

// fails goes by the time of the replica's last failure, because a throttle may put off the fetch that would clear it. The caller holds mu.
func (w *worker) fails(p *part) bool {
	canWrite := p.replica.MayReplicate() && !p.replica.IsSuspended()
	return !canWrite || w.lastFailure.Load() != nil || time.Since(p.notBefore) < recentTime
}

// mayHoldBack lists what can rightly keep a replica waiting for minutes. The caller holds mu.
func (w *worker) mayHoldBack(p *part) bool {
	_, throttled := p.replica.Throttled()
	switch {
	case p.skipping.Load():
		return true // The waits for an upload and for the store are bounded.
	case p.replica.View().LogEnd >= p.leaderHigh.Load():
		return false // It lacks nothing, and should be in the ISR.
	case w.adding, throttled, len(p.replica.Log().Config().LeaderThrottledReplicas) > 0:
		return true
	}
	return time.Since(w.backlogAt) < recentTime // Other replicas fill the responses.
}
