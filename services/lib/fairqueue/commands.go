package fairqueue

import "time"

// Each coordinator has a queue for each leader, and replication takes all of them over the same links. A flood is in all of those
// queues, and a modest tenant's group in one. The others would take the flood for a lone tenant, and each other's backlogs for distance.
// So the lead's window has a fixed time here. Commands are small, and many fit even the least window of a distant path.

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
