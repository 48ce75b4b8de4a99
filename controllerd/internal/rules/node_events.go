package rules

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// nodeEvent is what happens to a storage node in the current decision. The image does not show it yet, so an election must be told.
// Each field is a node's id, or NoLeader for none.
type nodeEvent struct {
	// outOfService leaves the ISRs. It still has its records, so it may become an eligible leader.
	outOfService int32
	// unfenced may lead again.
	unfenced int32
	// crashed may have lost records that were not flushed, so it leaves the ELRs too.
	crashed int32
	// gone is the one of these whose whole process has ended, or may have.
	gone int32
}

func noEvent() nodeEvent {
	return nodeEvent{outOfService: metadata.NoLeader, unfenced: metadata.NoLeader, crashed: metadata.NoLeader, gone: metadata.NoLeader}
}

func outOfService(node int32) nodeEvent {
	event := noEvent()
	event.outOfService = node
	return event
}

// withoutNode returns the records by which a node leaves the ISRs it is in.
func (m *Manager) withoutNode(node int32) []metarecord.Record {
	inISR := func(p *metadata.Partition) bool { return slices.Contains(p.ISR, node) }
	event := outOfService(node)
	event.gone = node
	return m.changesWhere(event, inISR)
}

// withNode returns the records by which a node that is back leads partitions that have no leader. It joins the other ISRs only when
// their leaders ask for that.
func (m *Manager) withNode(node int32) []metarecord.Record {
	event := noEvent()
	event.unfenced = node
	return m.changesWhere(event, leaderless)
}

// afterUncleanShutdown returns the records by which a node that may have lost records leaves ISRs and ELRs.
func (m *Manager) afterUncleanShutdown(node int32) []metarecord.Record {
	event := noEvent()
	event.crashed = node
	event.gone = node
	return m.changesWhere(event, inISROrELR(node))
}

func inISROrELR(node int32) func(*metadata.Partition) bool {
	return func(p *metadata.Partition) bool { return slices.Contains(p.ISR, node) || slices.Contains(p.ELR, node) }
}

func leaderless(p *metadata.Partition) bool { return p.Leader == metadata.NoLeader }

// changesWhere returns the records that follow from an event in the selected partitions.
func (m *Manager) changesWhere(event nodeEvent, selected func(*metadata.Partition) bool) []metarecord.Record {
	c := m.newChanges(event)
	m.partitionsWhere(selected, c.visit)
	return c.records
}

// changes collects the partition changes that follow from an event.
type changes struct {
	m       *Manager
	event   nodeEvent
	records []metarecord.Record
	// config is that of topic, the last one visited. Resolving it costs more than an election.
	topic  *metadata.Topic
	config configdef.Topic
}

func (m *Manager) newChanges(event nodeEvent) *changes { return &changes{m: m, event: event} }

// isInService reports whether a node is in service after the event.
func (all *changes) isInService(node int32) bool {
	if node == all.event.outOfService || node == all.event.crashed {
		return false
	}
	return node == all.event.unfenced || all.m.isActive(node)
}

// begin starts the change of one partition.
func (all *changes) begin(t *metadata.Topic, partition int32) *change {
	if t != all.topic {
		all.topic = t
		all.config = all.m.topicConfig(t.Name)
	}
	return all.m.newChange(t, partition, all.isInService, minISR(t.Partitions[partition], all.config))
}

// visit adds the record of one partition, if the event changes it.
func (all *changes) visit(t *metadata.Topic, partition int32) {
	c := all.begin(t, partition)
	if all.config.UncleanLeaderElectionEnable {
		c.election = electUnclean
	}
	if all.event.crashed != metadata.NoLeader {
		c.noteCrash(all.event.crashed)
	}
	c.unassignIfUnconfirmed(all.event.gone)
	c.isr = without(c.isr, []int32{all.event.outOfService, all.event.crashed})
	all.records = appendRecord(all.records, c.decide())
}
