package rules

import (
	"chancery.example/chancery.git/services/cluster/metadata"
)

// A replica that leaves an ISR below the minimum is an eligible leader, because the leader then commits nothing. That holds only if
// the leader knows the minimum. Say that it is raised from 1 to 2, and a leader whose metadata is late drops its only follower. The
// controller would count on that follower, while the leader commits alone. So such a leader keeps its ISR until it has caught up.

// leaderMayHaveISR reports whether the leader knows enough for the ISR that it has asked for.
func (c *change) leaderMayHaveISR() bool {
	makesEligible := c.elrEnabled && len(c.isr) < c.minISR && !containsAll(c.isr, c.was.ISR)
	return !makesEligible || c.m.sessions.Node(c.was.Leader).Applied >= c.m.minISRChanged
}

// changesMinISR reports whether a delta may raise the minimum of a partition that existed before: by a config, or by a larger
// replication factor, which caps the config.
func changesMinISR(delta *metadata.Delta) bool {
	before := delta.Base()
	after := delta.Image()
	for r := range delta.Configs() {
		isNewTopic := r.Type == metadata.ResourceTopic && before.TopicByName(r.Name) == nil
		if !isNewTopic && before.Config(r.Type, r.Name)[minInsyncReplicas] != after.Config(r.Type, r.Name)[minInsyncReplicas] {
			return true
		}
	}
	for topic := range delta.Topics() {
		for p := range topic.Partitions() {
			if p.Old != nil && p.New != nil && highestMinISR(p.New) > highestMinISR(p.Old) {
				return true
			}
		}
	}
	return false
}

// highestMinISR caps min.insync.replicas. A replica that is still being added does not raise it.
func highestMinISR(p *metadata.Partition) int {
	return max(len(p.Replicas)-len(p.AddingReplicas), 1)
}
