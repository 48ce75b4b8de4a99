package rules

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// This file moves leaderships off a node that an operator has demoted, and back. The node works, so each move begins with a notice.

// demotionRecords returns the records that set and clear the marks.
func (m *Manager) demotionRecords(c *balance.Change) (records []metarecord.Record) {
	for _, node := range c.Demote {
		records = append(records, metadata.Demoted.Record(node))
	}
	for _, node := range c.Undemote {
		if metadata.IsDemoted(m.image, node) {
			m.undemoted[node] = true // It has no effect while the mark is there.
		}
		records = append(records, metadata.Demoted.Entry(node).Removal())
	}
	return records
}

// followDemotion begins the handovers that a node's mark, or the end of it, calls for.
func (m *Manager) followDemotion(node int32) []metarecord.Record {
	switch {
	case metadata.IsDemoted(m.image, node):
		return m.leaveDemotedNode(node)
	case m.undemoted[node] && m.isActive(node):
		return m.returnToUndemotedNode(node)
	}
	return nil
}

func (m *Manager) leaveDemotedNode(node int32) (records []metarecord.Record) {
	m.partitionsWhere(func(p *metadata.Partition) bool { return p.Leader == node }, func(t *metadata.Topic, partition int32) {
		if len(records)+len(m.notices) >= maxElections {
			return
		}
		c := m.activeChange(t, partition)
		if i := c.indexOfFittest(c.replicas); i >= 0 && c.isFitLeader(c.replicas[i]) {
			records = appendRecord(records, c.electOnly(c.replicas[i]))
		}
	})
	return records
}

// returnToUndemotedNode gives a node the partitions that prefer it. It is called until the node leads all of them, except those for
// which it is in trouble.
func (m *Manager) returnToUndemotedNode(node int32) (records []metarecord.Record) {
	delete(m.undemoted, node)
	isOwed := func(p *metadata.Partition) bool { return p.Replicas[0] == node && p.Leader != node && !leaderless(p) }
	m.partitionsWhere(isOwed, func(t *metadata.Topic, partition int32) {
		c := m.activeChange(t, partition)
		if m.isInTrouble(c.key(), c.was, node) {
			return
		}
		m.undemoted[node] = true
		if slices.Contains(c.isr, node) && len(records)+len(m.notices) < maxElections {
			c.election = electPreferred
			records = appendRecord(records, c.decide())
		}
	})
	return records
}
