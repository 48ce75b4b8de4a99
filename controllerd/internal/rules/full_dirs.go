package rules

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// isFull reports whether a node's replica of a partition is in a log directory that refuses produce.
func (m *Manager) isFull(p *metadata.Partition, node int32) bool {
	s := m.sessions.Node(node)
	return s != nil && slices.Contains(s.FullDirs, directoryOf(p, node))
}

// leaveFullDirs moves leadership out of a node's full directories, where the other in-sync replicas can take writes without it.
func (m *Manager) leaveFullDirs(node int32) (records []metarecord.Record) {
	if len(m.sessions.Node(node).FullDirs) == 0 {
		return nil
	}
	m.partitionsWhere(func(p *metadata.Partition) bool { return p.Leader == node && m.isFull(p, node) }, func(t *metadata.Topic, partition int32) {
		p := t.Partitions[partition]
		roomy := slices.DeleteFunc(slices.Clone(p.ISR), func(id int32) bool { return !m.isActive(id) || m.isFull(p, id) || m.hangs(p, id) })
		if len(roomy) == 0 || len(records) >= maxElections {
			return
		}
		needed := minISR(p, m.topicConfig(t.Name))
		if len(roomy) < needed {
			return
		}
		r := m.newChange(t, partition, func(id int32) bool { return slices.Contains(roomy, id) }, needed).record()
		if r != nil && r.Leader >= 0 {
			records = append(records, r)
		}
	})
	if len(records) > 0 {
		m.logger.Warn("moving leaders off a full disk", "node", node, "partitions", len(records))
	}
	return records
}
