package rules

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/metarecord"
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
	if len(m.image.Links().States) == 0 {
		return d, false
	}
	m.partitionsWhere(func(p *metadata.Partition) bool {
		return !leaderless(p) && m.linkTrouble(p, p.Leader) > 0
	}, func(t *metadata.Topic, partition int32) {
		if more = more || len(d.Records) >= maxElections; !more {
			d.Records = appendRecord(d.Records, m.activeChange(t, partition).leaveBrokenLinks())
		}
	})
	if len(d.Records) > 0 {
		m.logger.Warn("changing leaders and in-sync replicas because of broken links", "partitions", len(d.Records))
	}
	return d, more
}

func (c *change) leaveBrokenLinks() metarecord.Record {
	leader := c.was.Leader
	if i := slices.IndexFunc(c.replicas, c.isFitLeader); i >= 0 && c.m.isBadlyLinked(c.was, leader) {
		leader = c.replicas[i]
	}
	links := c.m.image.Links()
	linked := slices.DeleteFunc(slices.Clone(c.isr), func(id int32) bool { return links.Replication(id, leader) == metadata.LinkDown })
	if len(linked) >= c.minISR {
		c.isr = linked
	}
	if leader == c.was.Leader {
		return c.electOnly(leader)
	}
	return c.handTo(leader)
}
