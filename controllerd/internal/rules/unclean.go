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
// the logs of partitions without a leader in their heartbeats, and the most complete log wins. A node of release 0.2 reports none.

// outage is what this controller has seen of a partition's replicas since it lost its leader. After a failover it is empty, which
// only makes the election wait for more replicas.
type outage struct {
	// crashed left the ISR or ELR only because of an unclean shutdown, so they probably still have every record.
	crashed []int32
	// lost have a new, empty log.
	lost []int32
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
	o := c.m.outages[c.key()]
	o.crashed = append(without(o.crashed, []int32{node}), node)
	c.m.outages[c.key()] = o
}

// noteLoss takes away every claim to leadership from a replica whose records are gone. If the partition has a leader and the
// replica is in its ISR, it has copied them again.
func (c *change) noteLoss(node int32) {
	c.unclean = node
	if !leaderless(c.was) {
		return
	}
	c.lastKnown = without(c.lastKnown, []int32{node})
	c.isr = without(c.isr, []int32{node})
	c.mayEmptyISR = true
	o := c.m.outages[c.key()]
	c.m.outages[c.key()] = outage{without(o.crashed, []int32{node}), append(without(o.lost, []int32{node}), node)}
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
	return m.changesWhere(leaving(metadata.NoLeader), leaderless)
}

// contents ranks what a replica is known to hold.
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
	switch {
	case a.contents != b.contents:
		return a.contents > b.contents
	case a.log.LastEpoch != b.log.LastEpoch && min(a.log.LastEpoch, b.log.LastEpoch) >= 0:
		return a.log.LastEpoch > b.log.LastEpoch
	}
	return a.log.EndOffset > b.log.EndOffset
}

// survey is the state of all replicas of a partition.
type survey struct {
	// best has the node NoLeader if no replica can lead.
	best candidate
	// trusted is set if a replica can lead that had every record before a crash.
	trusted bool
	// intact is set if such a replica still has records, and lost if any replica has lost its log.
	intact, lost bool
	// The others are set if some replica is in service but has not reported its log, is on a node that is starting, is both
	// starting and trusted, or cannot lead for any reason.
	unreported, starting, startingTrusted, absent bool
}

func (c *change) survey() survey {
	s := survey{best: candidate{node: metadata.NoLeader}}
	o := c.m.outages[c.key()]
	for _, node := range c.replicas {
		lastLeader := slices.Contains(c.lastKnown, node)
		trusted := lastLeader || slices.Contains(o.crashed, node)
		log, reported, expected := c.m.logOf(node, c.key(), c.was)
		if !c.canLead(node) || log.Offline {
			starting := node == c.unclean || c.m.isStarting(node)
			s.absent = true
			s.starting = s.starting || starting
			s.startingTrusted = s.startingTrusted || starting && trusted
			continue
		}
		next := candidate{node: node, contents: unknownLog, log: log}
		switch {
		case reported && log.EndOffset > 0:
			next.contents = someRecords
		case log.Lost || slices.Contains(o.lost, node):
			next.contents = lostLog
			trusted = false
		case reported:
			next.contents = emptyLog
		case trusted:
			next.contents = unknownTrustedLog
		}
		s.intact = s.intact || trusted && next.contents >= someRecords
		s.lost = s.lost || next.contents == lostLog
		s.trusted = s.trusted || trusted
		s.unreported = s.unreported || expected && !reported
		if s.best.node == metadata.NoLeader || next.beats(s.best) || lastLeader && !s.best.beats(next) {
			s.best = next
		}
	}
	return s
}

// electOutOfSync returns the replica with the most complete log, or NoLeader if it is better to wait for other replicas.
func (c *change) electOutOfSync() int32 {
	nobodyEligible := len(c.isr) == 0 && len(c.elr) == 0 && (c.elrEnabled || c.mayEmptyISR || len(c.was.ISR) == 0)
	unclean := c.election == electUnclean || c.election == electForced
	if !nobodyEligible && !unclean {
		return metadata.NoLeader
	}
	s := c.survey()
	var decided bool
	switch {
	case s.best.node == metadata.NoLeader:
	case s.best.contents <= emptyLog && (s.starting || s.unreported):
		// Anything that is about to arrive is at least as good.
	case c.election == electForced:
		decided = true
	case s.unreported || s.startingTrusted:
	default:
		decided = !s.absent || s.trusted || unclean && s.best.contents != lostLog
	}
	if !decided {
		c.m.electionsWait = true
		return metadata.NoLeader
	}
	return s.best.node
}

// vouchesForLeader reports whether a tiered partition's election out of sync can expect no more complete log than the one that it
// chooses: that was compared with one that had every record, or with all, or the partition has never had a record.
// A last leader proves nothing if it was itself still recovering.
func (c *change) vouchesForLeader() bool {
	if !c.m.topicConfig(c.m.image.Topic(c.topicID).Name).RemoteStorageEnable {
		return false
	}
	if _, isNew := c.m.unopened[c.key()]; isNew {
		return true
	}
	if len(c.replicas) == 1 {
		return false // Its node needs no word.
	}
	s := c.survey()
	return s.intact && !c.was.RecoveringUnclean || !s.absent && !s.unreported && !s.lost
}

// logOf returns a node's report on a partition, if it was made while the partition had no leader. expected means that the node
// sends such reports, or has not told this controller yet whether it does.
func (m *Manager) logOf(node int32, k kafka.TopicIDPartition, p *metadata.Partition) (log heartbeat.Log, reported, expected bool) {
	s := m.sessions.Node(node)
	if s == nil {
		return log, false, false
	}
	if l, ok := s.Logs[k]; ok && (l.Offline || leaderless(p) && l.LeaderEpoch == p.LeaderEpoch) {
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
