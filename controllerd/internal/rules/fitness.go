package rules

import (
	"cmp"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// This file moves leaderships away from replicas that are in service but cannot do a leader's work, and back afterwards. Such a
// replica still leads if no other can, so a trouble that all replicas share moves nothing.

// handOvers remembers whom each partition's leadership was taken from. After a failover it is empty, and the leaderships return with
// the periodic balancing.
type handOvers map[kafka.TopicIDPartition]handOver

type handOver struct {
	from int32
	// leaderEpoch is the epoch that the hand-over began. Once it ends for another reason, nothing is owed.
	leaderEpoch int32
}

// unfitToLead reports whether a node's replica of a partition should lead only if no other can. Each reason must outlast a trouble
// that comes and goes, because leaderships return as soon as none holds.
func (m *Manager) unfitToLead(k kafka.TopicIDPartition, p *metadata.Partition, node int32) bool {
	return m.isInTrouble(k, p, node) || metadata.IsDemoted(m.image, node)
}

// isInTrouble has the reasons for which a replica cannot do a leader's work. A demoted node can.
func (m *Manager) isInTrouble(k kafka.TopicIDPartition, p *metadata.Partition, node int32) bool {
	return m.isFull(p, node) || m.hasDiskTrouble(k, p, node) || m.isHardToReach(k, p, node)
}

// isFitLeader reports whether a node can lead without losing acknowledged records, and is fit to.
func (c *change) isFitLeader(node int32) bool {
	return c.isValidLeader(node) && !c.m.unfitToLead(c.key(), c.was, node)
}

// isWorkingLeader is isFitLeader, but also true for a demoted node.
func (c *change) isWorkingLeader(node int32) bool {
	return c.isValidLeader(node) && !c.m.isInTrouble(c.key(), c.was, node)
}

// indexOfFittest returns the index of the first working leader among some nodes, or -1. One that has skipped the history comes later,
// because it would send lagging consumers to the object store, and a demoted one last.
func (c *change) indexOfFittest(nodes []int32) int {
	skipped := c.m.balancing.withoutHistory[c.key()]
	if i := slices.IndexFunc(nodes, func(node int32) bool { return !slices.Contains(skipped, node) && c.isFitLeader(node) }); i >= 0 {
		return i
	}
	if i := slices.IndexFunc(nodes, c.isFitLeader); i >= 0 {
		return i
	}
	return slices.IndexFunc(nodes, c.isWorkingLeader)
}

// activeChange starts a change in which every node that is in service can lead.
func (m *Manager) activeChange(t *metadata.Topic, partition int32) *change {
	return m.newChange(t, partition, m.isActive, minISR(t.Partitions[partition], m.topicConfig(t.Name)))
}

// handOver returns the record that gives a partition's leadership to a fit in-sync replica; nil if there is none but the leader.
func (m *Manager) handOver(t *metadata.Topic, partition int32) metarecord.Record {
	c := m.activeChange(t, partition)
	followers := without(c.replicas, []int32{c.was.Leader})
	i := c.indexOfFittest(followers)
	if i < 0 || leaderless(c.was) {
		return nil
	}
	return c.handTo(followers[i])
}

// handTo returns the record of a change that gives the leadership to another valid leader, until the current one is fit again.
func (c *change) handTo(successor int32) metarecord.Record {
	owed := handOver{from: c.was.Leader, leaderEpoch: c.was.LeaderEpoch + 1}
	if earlier, ok := c.m.handOvers[c.key()]; ok && earlier.leaderEpoch == c.was.LeaderEpoch {
		owed.from = earlier.from
	}
	c.m.handOvers[c.key()] = owed
	return c.electOnly(successor)
}

// electOnly returns the record of a change in which one node, a valid leader, takes over from another.
func (c *change) electOnly(successor int32) metarecord.Record {
	c.successor = successor
	return c.decide()
}

// takeBack returns the records that give a node the leaderships that it handed over, where it is in sync and fit again.
func (m *Manager) takeBack(node int32) (records []metarecord.Record) {
	var due []kafka.TopicIDPartition
	for k, h := range m.handOvers {
		p := m.image.Partition(k.TopicID, k.Partition)
		if p == nil || p.LeaderEpoch != h.leaderEpoch || p.Leader == h.from {
			delete(m.handOvers, k)
		} else if h.from == node && slices.Contains(p.ISR, node) && !m.unfitToLead(k, p, node) {
			due = append(due, k)
		}
	}
	slices.SortFunc(due, comparePartitions)
	for _, k := range due[:min(len(due), maxElections)] {
		if c := m.activeChange(m.image.Topic(k.TopicID), k.Partition); c.isValidLeader(node) {
			records = appendRecord(records, c.electOnly(node))
		}
	}
	if len(records) > 0 {
		m.logger.Info("returning leaderships to a storage node that is fit again", "node", node, "partitions", len(records))
	}
	return records
}

func comparePartitions(a, b kafka.TopicIDPartition) int {
	return cmp.Or(slices.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
}

// appendRecord appends a record unless it is nil.
func appendRecord(records []metarecord.Record, r metarecord.Record) []metarecord.Record {
	if r == nil {
		return records
	}
	return append(records, r)
}

// moveForFitness returns the first set of moves that a node's heartbeat calls for. The others would be computed from partitions
// that are then out of date, and are left to its next heartbeats.
func (m *Manager) moveForFitness(node int32) []metarecord.Record {
	for _, move := range []func(int32) []metarecord.Record{m.leaveHungDirs, m.leaveFullDirs, m.leaveDamagedLogs, m.takeBack, m.followDemotion} {
		if records := move(node); len(records) > 0 {
			return records
		}
	}
	return nil
}
