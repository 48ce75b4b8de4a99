package rules

import (
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/controllerd/internal/sessions"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// A storage node's heartbeat names its log directories that hang, those that have lately begun to answer again, and its damaged replicas.
// The node itself is alive, so it is not fenced. This file remembers those reports, and moves leaderships and ISR memberships away from the
// affected replicas.

// diskSettleTime is how long a directory must have hung, or answered again, before the controller acts on it. Nodes whose disks hang
// together notice that up to this far apart.
const diskSettleTime = 3 * time.Second

// noteDisks stores what a heartbeat reports.
func (m *Manager) noteDisks(node int32, s *sessions.Session, report heartbeat.Disks) {
	now := sessions.Disks{ReportedAt: m.now, Troubled: map[uuid.UUID]sessions.DirTrouble{}, Damaged: map[kafka.TopicIDPartition]bool{}}
	for _, dir := range slices.Concat(report.Hung, report.Recovering) {
		t, known := s.Disks.Troubled[dir]
		hung := slices.Contains(report.Hung, dir)
		if hung && !t.Hung {
			m.logger.Warn("a log directory of a storage node hangs; see docs/runbooks/disk-hangs.md", "node", node, "directory_id", dir.String())
		}
		if !known || hung != t.Hung {
			t = sessions.DirTrouble{Hung: hung, Since: m.now}
		}
		now.Troubled[dir] = t
	}
	for _, k := range report.Damaged {
		now.Damaged[k] = true
		if t := m.image.Topic(k.TopicID); t != nil && !s.Disks.Damaged[k] {
			m.logger.Warn("a replica is damaged; see docs/runbooks/damaged-records.md", "node", node, "topic", t.Name, "partition", k.Partition)
		}
	}
	s.Disks = now
}

// dirTroubleOf returns the trouble of the directory that holds a node's replica, if it has one.
func (m *Manager) dirTroubleOf(p *metadata.Partition, node int32) (sessions.DirTrouble, bool) {
	s := m.sessions.Node(node)
	if s == nil {
		return sessions.DirTrouble{}, false
	}
	t, ok := s.Disks.Troubled[directoryOf(p, node)]
	return t, ok
}

func (m *Manager) hasDiskTrouble(k kafka.TopicIDPartition, p *metadata.Partition, node int32) bool {
	_, troubled := m.dirTroubleOf(p, node)
	s := m.sessions.Node(node)
	return troubled || s != nil && s.Disks.Damaged[k]
}

// hangs reports whether a node's replica is in a directory that does not answer.
func (m *Manager) hangs(p *metadata.Partition, node int32) bool {
	t, _ := m.dirTroubleOf(p, node)
	return t.Hung
}

// answersAfter reports whether a node has said, later than some time, that the directory of its replica answers.
func (m *Manager) answersAfter(p *metadata.Partition, node int32, at time.Time) bool {
	t, troubled := m.dirTroubleOf(p, node)
	s := m.sessions.Node(node)
	return s != nil && s.Disks.ReportedAt.After(at) && (!troubled || !t.Hung && m.now.Sub(t.Since) >= diskSettleTime)
}

// leaveHungDirs takes the replicas in a node's hung directories out of the ISRs that have a member whose disk answers. Their leaders
// could not do it in time: they wait for replica.lag.time.max.ms, and never remove themselves.
//
// It needs diskSettleTime of hanging, and a later heartbeat from another member of the ISR whose disk answers. Disks that hang together
// therefore move nothing, although their nodes notice it at different times.
func (m *Manager) leaveHungDirs(node int32) (records []metarecord.Record) {
	if len(m.sessions.Node(node).Disks.Troubled) == 0 {
		return nil
	}
	due := func(p *metadata.Partition) bool {
		t, _ := m.dirTroubleOf(p, node)
		return t.Hung && m.now.Sub(t.Since) >= diskSettleTime && !leaderless(p) && slices.Contains(p.ISR, node)
	}
	m.partitionsWhere(due, func(t *metadata.Topic, partition int32) {
		if len(records) < batchlimit.MaxRecords {
			records = appendRecord(records, m.activeChange(t, partition).leaveHungDir(node))
		}
	})
	if len(records) > 0 {
		m.logger.Warn("taking the replicas on a hung disk out of their ISRs", "node", node, "partitions", len(records))
	}
	return records
}

// leaveHungDir returns the record that takes a node out of one partition's ISR, with a new leader if it led. It returns nil if no other
// in-sync replica's disk answers.
func (c *change) leaveHungDir(node int32) metarecord.Record {
	trouble, _ := c.m.dirTroubleOf(c.was, node)
	working := slices.DeleteFunc(slices.Clone(c.replicas), func(id int32) bool {
		return !c.isValidLeader(id) || !c.m.answersAfter(c.was, id, trouble.Since)
	})
	if len(working) == 0 {
		return nil
	}
	c.isr = without(c.isr, []int32{node})
	if c.was.Leader != node {
		return c.electOnly(c.was.Leader)
	}
	// A full or damaged replica still serves more than one that hangs.
	return c.handTo(working[max(0, c.indexOfFittest(working))])
}

// leaveDamagedLogs moves leadership away from a node's damaged replicas. They stay in the ISR, because they take new records.
func (m *Manager) leaveDamagedLogs(node int32) (records []metarecord.Record) {
	for _, k := range slices.SortedFunc(maps.Keys(m.sessions.Node(node).Disks.Damaged), comparePartitions) {
		if p := m.image.Partition(k.TopicID, k.Partition); p != nil && p.Leader == node && len(records) < maxElections {
			records = appendRecord(records, m.handOver(m.image.Topic(k.TopicID), k.Partition))
		}
	}
	if len(records) > 0 {
		m.logger.Warn("moving leaders off damaged replicas", "node", node, "partitions", len(records))
	}
	return records
}
