package rules

import (
	"maps"

	"chancery.example/chancery.git/controllerd/internal/sessions"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// A partition can be created on a node that is dead, but not fenced yet. When that node returns, the metadata has it in sync, and
// its disk has no such replica. The node must be able to tell that from a loss, such as a disk from an old snapshot.
//
// A node with several log directories confirms a replica by assigning it to one. For any other, the controller assigns the
// directory at once, and takes that back if the node goes before a heartbeat has shown the partition. A new controller has forgotten
// which those are, which can only make a node report a loss too many.

// noteUnconfirmed remembers the replicas of a new partition that the controller has assigned to a directory.
func (m *Manager) noteUnconfirmed(topic *metadata.Topic, p metadata.PartitionChange) {
	if p.Old != nil || p.New == nil {
		return
	}
	for _, node := range p.New.ISR {
		s := m.sessions.Node(node)
		if s == nil || directoryOf(p.New, node) == uuid.UnassignedDir {
			continue
		}
		if s.Unconfirmed == nil {
			s.Unconfirmed = map[kafka.TopicIDPartition]int64{}
		}
		s.Unconfirmed[kafka.TopicIDPartition{TopicID: topic.ID, Partition: p.Partition}] = m.image.Offset()
	}
}

// confirmReplicas forgets the new replicas that a node has opened.
func confirmReplicas(s *sessions.Session) {
	maps.DeleteFunc(s.Unconfirmed, func(_ kafka.TopicIDPartition, created int64) bool { return created <= s.Applied })
}

// unassignIfUnconfirmed takes the directory from the replica of a node that has gone without a word of it.
func (c *change) unassignIfUnconfirmed(node int32) {
	s := c.m.sessions.Node(node)
	if s == nil {
		return
	}
	if _, unconfirmed := s.Unconfirmed[c.key()]; unconfirmed {
		c.setDirectory(node, uuid.UnassignedDir)
	}
}
