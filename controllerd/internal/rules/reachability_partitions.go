package rules

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/lib/metadata"
)

// pathTrouble rates a replica as the leader of its partition by its node's paths; 0 is best. To be avoided weighs more than to be
// out of the reach of all followers.
func (m *Manager) pathTrouble(p *metadata.Partition, node int32) int {
	paths := m.image.Reachability()
	trouble := len(p.Replicas) * oneIf(paths.Avoided[metadata.StorageNode(node)])
	for _, follower := range p.Replicas {
		trouble += oneIf(paths.Replication(follower, node) != metadata.PathUp)
	}
	return trouble
}

// isHardToReach reports whether another in-sync replica has better paths than a node's.
func (m *Manager) isHardToReach(p *metadata.Partition, node int32) bool {
	if len(m.image.Reachability().States) == 0 {
		return false
	}
	own := m.pathTrouble(p, node)
	return own > 0 && slices.ContainsFunc(p.ISR, func(other int32) bool { return m.isActive(other) && m.pathTrouble(p, other) < own })
}

// leaveBrokenPaths gives each partition its best connected leader, and takes followers that cannot reach it out of the ISR if enough
// are left. Otherwise acks=all would wait for them for replica.lag.time.max.ms.
func (m *Manager) leaveBrokenPaths() (d Decision, more bool) {
	if len(m.image.Reachability().States) == 0 {
		return d, false
	}
	m.partitionsWhere(func(p *metadata.Partition) bool {
		return !leaderless(p) && m.pathTrouble(p, p.Leader) > 0
	}, func(t *metadata.Topic, partition int32) {
		if more = more || len(d.Records) >= maxElections; !more {
			d.Records = appendRecord(d.Records, m.activeChange(t, partition).leaveBrokenPaths())
		}
	})
	if len(d.Records) > 0 {
		m.logger.Warn("changing leaders and in-sync replicas because of broken links", "partitions", len(d.Records))
	}
	return d, more
}

func (c *change) leaveBrokenPaths() metarecord.Record {
	leader := c.was.Leader
	if i := slices.IndexFunc(c.replicas, c.isFitLeader); i >= 0 && c.m.isHardToReach(c.was, leader) {
		leader = c.replicas[i]
	}
	paths := c.m.image.Reachability()
	connected := slices.DeleteFunc(slices.Clone(c.isr), func(id int32) bool { return paths.Replication(id, leader) == metadata.PathDown })
	if len(connected) >= c.minISR {
		c.isr = connected
	}
	if leader == c.was.Leader {
		return c.electOnly(leader)
	}
	return c.handTo(leader)
}
