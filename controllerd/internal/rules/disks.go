package rules

import (
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/heartbeat"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/metadata"
)

// diskSettleTime is how long a directory must have hung, or answered again, before the controller acts on it. Nodes whose disks hang
// together notice that up to this far apart.
const diskSettleTime = 3 * time.Second

// disks is what a storage node's last heartbeat said about its disks.
type disks struct {
	reportedAt time.Time
	// troubled has the directories that hang or are recovering from it.
	troubled map[uuid.UUID]dirTrouble
	damaged  map[kafka.TopicIDPartition]bool
}

type dirTrouble struct {
	hung bool
	// since is when hung last changed.
	since time.Time
}

// noteDisks stores what a heartbeat reports.
func (m *Manager) noteDisks(node int32, s *session, report heartbeat.Disks) {
	now := disks{reportedAt: m.now, troubled: map[uuid.UUID]dirTrouble{}, damaged: map[kafka.TopicIDPartition]bool{}}
	for _, dir := range slices.Concat(report.Hung, report.Recovering) {
		t, known := s.disks.troubled[dir]
		hung := slices.Contains(report.Hung, dir)
		if hung && !t.hung {
			m.logger.Warn("a log directory of a storage node hangs; see docs/runbooks/disk-hangs.md", "node", node, "directory_id", dir.String())
		}
		if !known || hung != t.hung {
			t = dirTrouble{hung, m.now}
		}
		now.troubled[dir] = t
	}
	for _, k := range report.Damaged {
		now.damaged[k] = true
		if t := m.image.Topic(k.TopicID); t != nil && !s.disks.damaged[k] {
			m.logger.Warn("a replica is damaged; see docs/runbooks/damaged-records.md", "node", node, "topic", t.Name, "partition", k.Partition)
		}
	}
	s.disks = now
}

// dirTroubleOf returns the trouble of the directory that holds a node's replica, if it has one.
func (m *Manager) dirTroubleOf(p *metadata.Partition, node int32) (dirTrouble, bool) {
	s := m.sessions[storageNode(node)]
	if s == nil {
		return dirTrouble{}, false
	}
	t, ok := s.disks.troubled[directoryOf(p, node)]
	return t, ok
}

func (m *Manager) hasDiskTrouble(k kafka.TopicIDPartition, p *metadata.Partition, node int32) bool {
	_, troubled := m.dirTroubleOf(p, node)
	s := m.sessions[storageNode(node)]
	return troubled || s != nil && s.disks.damaged[k]
}

// hangs reports whether a node's replica is in a directory that does not answer.
func (m *Manager) hangs(p *metadata.Partition, node int32) bool {
	t, _ := m.dirTroubleOf(p, node)
	return t.hung
}

// answersAfter reports whether a node has said, later than some time, that the directory of its replica answers.
func (m *Manager) answersAfter(p *metadata.Partition, node int32, at time.Time) bool {
	t, troubled := m.dirTroubleOf(p, node)
	s := m.sessions[storageNode(node)]
	return s != nil && s.disks.reportedAt.After(at) && (!troubled || !t.hung && m.now.Sub(t.since) >= diskSettleTime)
}

// leaveHungDirs takes the replicas in a node's hung directories out of the ISRs that have a member whose disk answers. Their leaders
// could not do it in time: they wait for replica.lag.time.max.ms, and never remove themselves.
func (m *Manager) leaveHungDirs(node int32) (records []metarecord.Record) {
	if len(m.sessions[storageNode(node)].disks.troubled) == 0 {
		return nil
	}
	due := func(p *metadata.Partition) bool {
		t, _ := m.dirTroubleOf(p, node)
		return t.hung && m.now.Sub(t.since) >= diskSettleTime && !leaderless(p) && slices.Contains(p.ISR, node)
	}
	m.partitionsWhere(due, func(t *metadata.Topic, partition int32) {
		if len(records) < maxRecordsPerOperation {
			records = appendRecord(records, m.activeChange(t, partition).leaveHungDir(node))
		}
	})
	if len(records) > 0 {
		m.logger.Warn("taking the replicas on a hung disk out of their ISRs", "node", node, "partitions", len(records))
	}
	return records
}

func (c *change) leaveHungDir(node int32) metarecord.Record {
	trouble, _ := c.m.dirTroubleOf(c.was, node)
	working := slices.DeleteFunc(slices.Clone(c.replicas), func(id int32) bool {
		return !c.isValidLeader(id) || !c.m.answersAfter(c.was, id, trouble.since)
	})
	if len(working) == 0 {
		return nil
	}
	c.isr = without(c.isr, []int32{node})
	if c.was.Leader != node {
		return c.electOnly(c.was.Leader)
	}
	// A full or damaged replica still serves more than one that hangs.
	return c.handTo(working[max(0, slices.IndexFunc(working, c.isFitLeader))])
}

// leaveDamagedLogs moves leadership away from a node's damaged replicas. They stay in the ISR, because they take new records.
func (m *Manager) leaveDamagedLogs(node int32) (records []metarecord.Record) {
	for _, k := range slices.SortedFunc(maps.Keys(m.sessions[storageNode(node)].disks.damaged), comparePartitions) {
		if p := m.image.Partition(k.TopicID, k.Partition); p != nil && p.Leader == node && len(records) < maxElections {
			records = appendRecord(records, m.handOver(m.image.Topic(k.TopicID), k.Partition))
		}
	}
	if len(records) > 0 {
		m.logger.Warn("moving leaders off damaged replicas", "node", node, "partitions", len(records))
	}
	return records
}
