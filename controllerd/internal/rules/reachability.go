package rules

import (
	"slices"

	"chancery.example/chancery.git/controllerd/internal/reachability"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// A process can be alive and in touch with the controller while others cannot reach it. So the members of the cluster probe each other, and
// report which paths are broken; a path leads from a caller to a callee. Package reachability rates the paths, and may choose one end of a
// broken path to be avoided. A path that works again is on probation for a while.
//
// This file stores those ratings and acts on them: it fences avoided gateways, and gives each partition the leader with the best paths.

// resetPaths takes over the paths that the last controller knew.
func (m *Manager) resetPaths() {
	m.paths = reachability.Resume(m.image, m.now)
	m.badlyLed = nil
	for member := range m.image.Reachability().Avoided {
		// An avoided gateway is fenced, but not for silence.
		if s := m.sessions.Of(member); s != nil && member.Kind == metadata.Gateway {
			s.Renew(m.now)
		}
	}
}

// BeginTerm must be the first decision of a controller epoch, or the paths that the last controller knew lapse.
func (m *Manager) BeginTerm(epoch int32) Decision {
	m.epoch = epoch
	paths := metadata.ReachabilityRecords(m.image, m.image.Reachability(), epoch)
	return Decision{Records: slices.Concat(paths, repairInternalConfigs(m.image, m.logger), m.dropUnchosenCompaction())}
}

// isRunning reports whether a member is in service, or would be if it were not avoided.
func (m *Manager) isRunning(member metadata.Member) bool {
	s := m.sessions.Of(member)
	switch {
	case member.Kind == metadata.ObjectStore:
		return true
	case member.Kind == metadata.Voter:
		return member.ID == m.settings.ControllerID // Of the others it is not known here.
	case s == nil || s.Draining:
		return false
	case member.Kind == metadata.Storage:
		return m.isActive(member.ID)
	case member.Kind == metadata.Gateway:
		return m.holdsID(member, s.Epoch) && !m.image.Service(member.Kind, member.ID).Stopping()
	}
	return !m.isFenced(member)
}

// ReportLinks notes which members a member cannot reach. CheckReachability acts on it.
func (m *Manager) ReportLinks(req *controllerv1.ReportLinksRequest) Decision {
	m.paths.Report(m.image, m.now, req)
	return Decision{Reply: &controllerv1.ReportLinksResponse{}}
}

// CheckReachability rates the reported paths and moves work away from the broken ones; more reports whether it should run again at once.
func (m *Manager) CheckReachability() (d Decision, more bool) {
	next := m.paths.Rate(reachability.Members{Image: m.image, Now: m.now, Sessions: m.sessions, IsRunning: m.isRunning})
	d.Records = metadata.ReachabilityRecords(m.image, next, m.epoch)
	if len(d.Records) == 0 {
		return m.leaveBrokenPaths()
	}
	m.paths.Log(m.logger, m.image.Reachability(), next)
	for _, g := range m.image.Services(metadata.Gateway) {
		// Fencing takes a gateway out of the Metadata of all gateways, whatever their release. Its heartbeat unfences it later.
		if next.Avoided[metadata.Member{Kind: g.Kind, ID: g.ID}] && !g.Fenced {
			d.Records = append(d.Records, &metarecord.ServiceChangeRecord{Kind: int8(g.Kind), ID: g.ID, Epoch: g.Epoch, Fenced: true})
		}
	}
	m.shardsChanged = true
	m.badlyLed = nil
	d.Atomic = true
	return d, true
}

// brokenPaths counts the paths from a partition's replicas to one of them that are down or on probation. An avoided node gets the number of
// replicas added, so that it rates worse than one that is only out of the reach of all followers.
func (m *Manager) brokenPaths(p *metadata.Partition, node int32) int {
	paths := m.image.Reachability()
	trouble := len(p.Replicas) * btoi(paths.Avoided[metadata.StorageNode(node)])
	for _, follower := range p.Replicas {
		trouble += btoi(paths.Replication(follower, node) != metadata.PathUp)
	}
	return trouble
}

// pathTrouble rates a replica as the leader of its partition by its node's paths; 0 is best. One that could take no writes comes
// after all others, so a partition uses a path on probation if it depends on it, and only then.
func (m *Manager) pathTrouble(k kafka.TopicIDPartition, p *metadata.Partition, node int32) int {
	trouble := m.brokenPaths(p, node)
	if trouble > 0 && (m.lacksFollowers(k, p, node) || m.lacksCallers(node)) {
		// This is at least as much as brokenPaths can return for any other replica.
		trouble += 2 * len(p.Replicas)
	}
	return trouble
}

// lacksFollowers reports whether too few replicas reach a node for it to commit.
func (m *Manager) lacksFollowers(k kafka.TopicIDPartition, p *metadata.Partition, node int32) bool {
	members := 0
	for _, id := range p.Replicas {
		runs := m.isActive(id) && m.hasOnlineDirectory(id, directoryOf(p, id))
		members += btoi(runs && m.image.Reachability().Replication(id, node) != metadata.PathDown)
	}
	return members < len(p.Replicas) && members < minISR(p, m.topicConfig(m.image.Topic(k.TopicID).Name))
}

// lacksCallers reports whether a node is avoided, and a path between it and another service is still down.
func (m *Manager) lacksCallers(node int32) bool {
	paths := m.image.Reachability()
	self := metadata.StorageNode(node)
	if !paths.Avoided[self] {
		return false
	}
	for path, state := range paths.States {
		if state == metadata.PathDown && path.Caller.Kind != path.Callee.Kind && (path.Callee == self || path.Caller == self) {
			return true
		}
	}
	return false
}

// isHardToReach reports whether another in-sync replica has better paths than a node's.
func (m *Manager) isHardToReach(k kafka.TopicIDPartition, p *metadata.Partition, node int32) bool {
	if len(m.image.Reachability().States) == 0 {
		return false
	}
	own := m.pathTrouble(k, p, node)
	return own > 0 && slices.ContainsFunc(p.ISR, func(other int32) bool { return m.isActive(other) && m.pathTrouble(k, p, other) < own })
}

// leaveBrokenPaths gives each partition its best connected leader, and takes followers that cannot reach it out of the ISR if enough
// are left. Otherwise acks=all would wait for them for replica.lag.time.max.ms.
func (m *Manager) leaveBrokenPaths() (d Decision, more bool) {
	if len(m.image.Reachability().States) == 0 {
		return d, false
	}
	isBadlyLed := func(p *metadata.Partition) bool { return p != nil && !leaderless(p) && m.brokenPaths(p, p.Leader) > 0 }
	if len(m.badlyLed) == 0 {
		m.partitionsWhere(isBadlyLed, func(t *metadata.Topic, partition int32) {
			m.badlyLed = append(m.badlyLed, kafka.TopicIDPartition{TopicID: t.ID, Partition: partition})
		})
	}
	for ; len(m.badlyLed) > 0 && len(d.Records) < maxElections; m.badlyLed = m.badlyLed[1:] {
		k := m.badlyLed[0]
		p := m.image.Partition(k.TopicID, k.Partition)
		if !isBadlyLed(p) {
			continue
		}
		t := m.image.Topic(k.TopicID)
		record := m.activeChange(t, k.Partition).leaveBrokenPaths()
		if record == nil && len(p.ELR) > 0 {
			record = m.activeChange(t, k.Partition).replaceCutOffLeader()
		}
		d.Records = appendRecord(d.Records, record)
	}
	if len(d.Records) > 0 {
		m.logger.Warn("changing leaders and in-sync replicas because of network failures", "partitions", len(d.Records))
	}
	return d, len(m.badlyLed) > 0
}

// leaveBrokenPaths is Manager.leaveBrokenPaths for one partition.
func (c *change) leaveBrokenPaths() metarecord.Record {
	leader := c.was.Leader
	if i := c.indexOfFittest(c.replicas); i >= 0 && c.m.isHardToReach(c.key(), c.was, leader) {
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
