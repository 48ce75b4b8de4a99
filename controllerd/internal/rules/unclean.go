package rules

import (
	"maps"
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// This file chooses a leader when no replica is known to have every acknowledged record (KIP-966's unclean recovery). Nodes report
// the logs of partitions without a leader in their heartbeats, and the most complete log wins.

// outage is what this controller has seen of a partition's replicas since it lost its leader. After a failover it is empty, which
// only makes the election wait for more replicas.
type outage struct {
	// crashed left the ISR or ELR only because of an unclean shutdown, so they probably still have every record.
	crashed []int32
	// lost have a new log, or one that lacks committed records.
	lost []int32
	// vouched means that the last leader was still recovering, and that its election had vouched for it.
	vouched bool
}

// noteVouched keeps what the metadata cannot say of a partition without a leader, where any last leader is the last known ELR.
func (m *Manager) noteVouched(topic *metadata.Topic, p metadata.PartitionChange) {
	if p.Old == nil || p.New == nil || !p.Old.HasVouchedLeader() || !leaderless(p.New) {
		return
	}
	k := kafka.TopicIDPartition{TopicID: topic.ID, Partition: p.Partition}
	o := m.outages[k]
	o.vouched = true
	m.outages[k] = o
}

// forgetOutages drops what is known about partitions that have a leader again, or are gone.
func (m *Manager) forgetOutages() {
	maps.DeleteFunc(m.outages, func(k kafka.TopicIDPartition, _ outage) bool {
		p := m.image.Partition(k.TopicID, k.Partition)
		return p == nil || !leaderless(p)
	})
}

func (c *change) key() kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: c.topicID, Partition: c.partition}
}

// noteCrash records that a member of the ISR or ELR has returned from an unclean shutdown.
func (c *change) noteCrash(node int32) {
	c.mayLackRecords = node
	o := c.m.outages[c.key()]
	o.crashed = append(without(o.crashed, []int32{node}), node)
	c.m.outages[c.key()] = o
}

// noteLoss takes away every claim to leadership from a replica that has lost records. If the partition has a leader and the
// replica is in its ISR, it has copied them again.
func (c *change) noteLoss(node int32) {
	c.mayLackRecords = node
	if !leaderless(c.was) {
		return
	}
	c.lastKnown = without(c.lastKnown, []int32{node})
	c.isr = without(c.isr, []int32{node})
	c.mayEmptyISR = true
	o := c.m.outages[c.key()]
	o.crashed = without(o.crashed, []int32{node})
	o.lost = append(without(o.lost, []int32{node}), node)
	c.m.outages[c.key()] = o
}

// dropLostReplicas returns the records for the replicas that a starting node reports as lost, and that could still be elected.
func (m *Manager) dropLostReplicas(node int32, logs []heartbeat.Log) (records []metarecord.Record) {
	for _, l := range logs {
		p := m.image.Partition(l.TopicID, l.Partition)
		if !l.Lost || p == nil {
			continue
		}
		c := m.activeChange(m.image.Topic(l.TopicID), l.Partition)
		c.noteLoss(node)
		records = appendRecord(records, c.decide())
	}
	if len(records) > 0 {
		m.logger.Warn("a storage node has lost replicas; others are preferred as their leaders", "node", node, "partitions", len(records))
	}
	return records
}

// resumeElections returns the records of the elections that were waiting for nodes, and can be decided now.
func (m *Manager) resumeElections() []metarecord.Record {
	if !m.electionsWait {
		return nil
	}
	m.electionsWait = false
	return m.changesWhere(noEvent(), leaderless)
}

// contents ranks what a replica is known to hold, the worst first.
type contents int

const (
	lostLog contents = iota
	emptyLog
	// unknownLog has not been reported.
	unknownLog
	someRecords
	// unknownTrustedLog has not been reported, but had every record before a crash.
	unknownTrustedLog
)

// candidate is a replica that could lead now.
type candidate struct {
	node     int32
	contents contents
	log      heartbeat.Log
}

// beats reports whether a has the more complete log: the later leader epoch, and then the later end.
func (a candidate) beats(b candidate) bool {
	epochsAreKnown := a.log.LastEpoch >= 0 && b.log.LastEpoch >= 0
	switch {
	case a.contents != b.contents:
		return a.contents > b.contents
	case epochsAreKnown && a.log.LastEpoch != b.log.LastEpoch:
		return a.log.LastEpoch > b.log.LastEpoch
	}
	return a.log.EndOffset > b.log.EndOffset
}

// survey is the state of all replicas of a partition. Each flag is set if it holds for some replica. A replica is trusted if it was
// the last leader, or had every committed record until it crashed. It can then lack only what it had not flushed.
type survey struct {
	// best has the node NoLeader if no replica can lead.
	best candidate

	// These are about the replicas that can lead.
	trusted            bool
	trustedWithRecords bool
	lostItsLog         bool
	awaitsReport       bool

	// These are about the others.
	cannotLead      bool
	starting        bool
	startingTrusted bool
}

func (c *change) survey() survey {
	s := survey{best: candidate{node: metadata.NoLeader}}
	o := c.m.outages[c.key()]
	for _, node := range c.replicas {
		lastLeader := slices.Contains(c.lastKnown, node)
		trusted := lastLeader || slices.Contains(o.crashed, node)
		log, reported, expected := c.m.logOf(node, c.key(), c.was)
		if !c.canLead(node) || log.Offline {
			starting := node == c.mayLackRecords || c.m.isStarting(node)
			s.cannotLead = true
			s.starting = s.starting || starting
			s.startingTrusted = s.startingTrusted || starting && trusted
			continue
		}
		next := candidate{node: node, contents: unknownLog, log: log}
		switch {
		case reported && log.EndOffset > 0:
			next.contents = someRecords // What is left of a short log may still be more than a stale replica has.
		case log.Lost || slices.Contains(o.lost, node):
			next.contents = lostLog
			trusted = false
		case reported:
			next.contents = emptyLog
		case trusted:
			next.contents = unknownTrustedLog
		}
		s.trustedWithRecords = s.trustedWithRecords || trusted && next.contents >= someRecords
		s.lostItsLog = s.lostItsLog || log.Lost || next.contents == lostLog
		s.trusted = s.trusted || trusted
		s.awaitsReport = s.awaitsReport || expected && !reported
		winsTie := lastLeader && !s.best.beats(next)
		if s.best.node == metadata.NoLeader || next.beats(s.best) || winsTie {
			s.best = next
		}
	}
	return s
}

// electOutOfSync returns the replica with the most complete log, or NoLeader if it is better to wait for other replicas.
func (c *change) electOutOfSync() int32 {
	// The last member of an ISR that stays on record has every committed record, like an eligible leader replica.
	keepsLastMember := !c.elrEnabled && !c.mayEmptyISR && len(c.was.ISR) > 0
	completeReplicaMayReturn := len(c.isr) > 0 || len(c.elr) > 0 || keepsLastMember
	if completeReplicaMayReturn && !c.election.acceptsLoss() {
		return metadata.NoLeader
	}
	s := c.survey()
	if !s.isConclusive(c.election) {
		c.m.electionsWait = true
		return metadata.NoLeader
	}
	return s.best.node
}

// acceptsLoss reports whether the topic or an operator prefers losing records to having no leader.
func (e election) acceptsLoss() bool { return e == electUnclean || e == electForced }

// isConclusive reports whether the best replica should be elected now. The followers will cut their logs back to its log, so this
// cannot be undone.
func (s *survey) isConclusive(kind election) bool {
	switch {
	case s.best.node == metadata.NoLeader:
		return false
	case s.best.contents <= emptyLog && (s.starting || s.awaitsReport):
		return false // Anything that is about to arrive is at least as good.
	case kind == electForced:
		return true
	case s.awaitsReport || s.startingTrusted:
		return false // A better log may be one heartbeat away.
	case !s.cannotLead:
		return true // All logs have been compared.
	case s.trusted:
		return true // The best log is at least as complete as one that had every record.
	}
	return kind.acceptsLoss() && s.best.contents != lostLog
}

// vouchesForLeader reports whether a tiered partition's election out of sync can expect no more complete log than the one that it
// chooses: that was compared with one that had every record, or with all. A last leader proves nothing if it was itself still
// recovering without that word. Nor does a partition's youth: a leader can take and upload records before its next heartbeat.
//
// So the election vouches in three cases: the last leader or a former ELR member is back with records; such a replica is back with an empty
// log, and no replica that is up has any records; or every replica is back with its whole log.
func (c *change) vouchesForLeader() bool {
	if !c.m.topicConfig(c.m.image.Topic(c.topicID).Name).RemoteStorageEnable {
		return false
	}
	if len(c.replicas) == 1 {
		return false // The node of an only replica waits less even if nobody vouches for it.
	}
	s := c.survey()
	// A trusted log that is empty where another has records has lost them.
	trustedIsIntact := s.trustedWithRecords || (s.trusted && s.best.contents == emptyLog)
	comparedWithTrusted := trustedIsIntact && (!c.was.RecoveringUnclean || c.wasVouched())
	comparedWithAll := !s.cannotLead && !s.awaitsReport && !s.lostItsLog
	return comparedWithTrusted || comparedWithAll
}

// wasVouched reports whether an earlier election has vouched for the recovering leader that the partition has, or had last.
func (c *change) wasVouched() bool {
	return c.was.HasVouchedLeader() || c.m.outages[c.key()].vouched
}

// keepsVouch reports whether a change names a leader that is vouched for already, as after its restart or a reassignment.
func (c *change) keepsVouch(leader int32) bool {
	return c.recovering && c.wasVouched() && slices.Contains(c.lastKnown, leader)
}

// logOf returns a node's report on a partition, if it was made while the partition had no leader. expected means that the node
// sends such reports, or has not told this controller yet whether it does.
func (m *Manager) logOf(node int32, k kafka.TopicIDPartition, p *metadata.Partition) (log heartbeat.Log, reported, expected bool) {
	s := m.sessions.Node(node)
	if s == nil {
		return log, false, false
	}
	l, ok := s.Logs[k]
	isCurrent := leaderless(p) && l.LeaderEpoch == p.LeaderEpoch // Under a leader, the log may have changed since.
	if ok && (l.Offline || isCurrent) {
		return l, true, true
	}
	return log, false, !s.OmitsLogs
}

// isStarting reports whether a node is alive, but not in service yet.
func (m *Manager) isStarting(node int32) bool {
	b := m.image.Broker(node)
	s := m.sessions.Node(node)
	if b == nil || s == nil || !b.Fenced || b.InControlledShutdown || s.WantsShutdown {
		return false
	}
	return m.sessions.IsAlive(s, m.now) || m.sessions.IsAwaited(s, m.now)
}
