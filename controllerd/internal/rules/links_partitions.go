package rules

import (
	"slices"

	"chancery.example/chancery.git/services/lib/metadata"
)

// linkTrouble rates a replica as the leader of its partition by its node's links; 0 is best. To be avoided weighs more than to be
// out of the reach of all followers.
func (m *Manager) linkTrouble(p *metadata.Partition, node int32) int {
	links := m.image.Links()
	trouble := len(p.Replicas) * oneIf(links.Avoided[metadata.StorageNode(node)])
	for _, follower := range p.Replicas {
		trouble += oneIf(links.Replication(follower, node) != metadata.LinkUp)
	}
	return trouble
}

// isBadlyLinked reports whether another in-sync replica has better links than a node's.
func (m *Manager) isBadlyLinked(p *metadata.Partition, node int32) bool {
	if len(m.image.Links().States) == 0 {
		return false
	}
	own := m.linkTrouble(p, node)
	return own > 0 && slices.ContainsFunc(p.ISR, func(other int32) bool { return m.isActive(other) && m.linkTrouble(p, other) < own })
}

// leaveBrokenLinks gives each partition its best linked leader, and takes followers that cannot reach it out of the ISR if enough
// are left. Otherwise acks=all would wait for them for replica.lag.time.max.ms.
func (m *Manager) leaveBrokenLinks() (d Decision, more bool) {
	links := m.image.Links()
	if len(links.States) == 0 {
		return d, false
	}
	cutOff := func(p *metadata.Partition, leader int32) []int32 {
		return slices.DeleteFunc(slices.Clone(p.ISR), func(id int32) bool { return links.Replication(id, leader) != metadata.LinkDown })
	}
	m.partitionsWhere(func(p *metadata.Partition) bool {
		return p.Leader != metadata.NoLeader && m.linkTrouble(p, p.Leader) > 0
	}, func(t *metadata.Topic, partition int32) {
		if more = more || len(d.Records) >= maxElections; more {
			return
		}
		p := t.Partitions[partition]
		c := m.newChange(t, partition, func(id int32) bool { return m.isActive(id) && !m.isBadlyLinked(p, id) }, m.minISR(t, m.topicConfig(t.Name)))
		leader := c.electInSync()
		if leader == metadata.NoLeader {
			return
		}
		if rest := without(p.ISR, cutOff(p, leader)); len(rest) >= c.minISR {
			c.isr = rest
		}
		if r := c.record(); r != nil {
			d.Records = append(d.Records, r)
		}
	})
	if len(d.Records) > 0 {
		m.logger.Warn("changing leaders and in-sync replicas because of broken links", "partitions", len(d.Records))
	}
	return d, more
}
