package diagnose

import (
	"fmt"

	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/extensions/report"
)

// stalledMoveSeconds is longer than a move usually waits for an upload, and shorter than the balancer's patience.
const stalledMoveSeconds = 120

// replicaOn is a partition's replica on one node.
type replicaOn struct {
	topicPartition
	node int32
}

// isStalled is false for nil.
func isStalled(lag *report.ReplicaLag) bool {
	return lag != nil && !lag.InSync && lag.StalledSeconds >= stalledMoveSeconds
}

// checkStalls reports each replica that makes no progress once, and returns them. Storage nodes watch all replicas outside the ISR.
// The balancer also knows of its moves between directories, and of those to nodes of an earlier release.
func checkStalls(f *facts, c *findings) (stalled map[replicaOn]bool) {
	stalled = map[replicaOn]bool{}
	finding := Finding{Severity: Warning, Check: "move-stalled", Summary: "not moving on"}
	const next = "Check its disk and its link to the leader, and the object store if the topic is tiered."
	for _, r := range f.balancer.Running {
		if r.StalledSeconds < stalledMoveSeconds || !f.examines(r.Topic) {
			continue
		}
		name := topicPartition{Topic: r.Topic, Partition: r.Partition}
		target, _ := r.Target()
		stalled[replicaOn{name, target}] = true
		finding.Cause = fmt.Sprintf("Node %d copies nothing for the balancer's moves.", target)
		finding.Next = next + " The balancer will try another node."
		finding.Commands = []string{"chancery balancer status"}
		c.partition(finding, name, "no progress for %s, %s left; %s", durationText(r.StalledSeconds), phrase.Size(r.BytesLeft), plain(r.Reason))
	}
	finding.Commands = []string{"chancery nodes slow-replicas -o wide"}
	for _, lag := range f.replicas {
		replica := replicaOn{lag.TopicPartition, lag.Follower}
		if !isStalled(&lag) || !f.examines(lag.Topic) || stalled[replica] {
			continue
		}
		stalled[replica] = true
		switch {
		case f.down(lag.Follower):
			finding.Cause = fmt.Sprintf("Node %d is down.", lag.Follower)
			finding.Next = "Start it, or cancel the reassignment."
		case lag.Truncating:
			finding.Cause = fmt.Sprintf("Node %d truncates what it has copied, again and again.", lag.Follower)
			finding.Next = "Read its log, and let another replica lead."
		default:
			finding.Cause = fmt.Sprintf("Node %d copies nothing, and not because of a throttle.", lag.Follower)
			finding.Next = next
		}
		c.partition(finding, lag.TopicPartition, "no progress for %s; the leader is node %d", durationText(lag.StalledSeconds), lag.Leader)
	}
	return stalled
}
