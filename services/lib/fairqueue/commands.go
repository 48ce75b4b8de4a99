package fairqueue

import "time"

// Each coordinator has a queue for each leader, and replication takes the appends of all those queues over the same links. A flood is in
// every queue, and a modest tenant's group only in one. By the usual rules, the other queues would give the flood a lone tenant's long
// window, and would mistake each other's backlogs for network latency. So the window of the tenant in the lead is commandTime here,
// whatever was measured. Commits are small, so that dozens of them fit even the smallest window.

const (
	commandTime = 50 * time.Millisecond
	// leastCommandBytes is about a commit of a few partitions.
	leastCommandBytes = 256
)

// Commands is Node for what a coordinator appends to the logs that a node leads.
func (s *Set) Commands(leader int32) *Queue {
	return s.queue(queueKey{resource: Appends, node: leader, ofCommands: true})
}

// countedBytes is what a request of some size counts as.
func (q *Queue) countedBytes(bytes int64) int64 {
	if q.ofCommands {
		return max(bytes, leastCommandBytes)
	}
	return max(bytes, leastBytes)
}
