package rules

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/sessions"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Most elections begin here. A storage node's heartbeats take it through these states:
//
//	fenced -> unfenced -> shutting down -> stopped
//
// A node that misses its heartbeats is fenced by FenceSilent. Whenever a node leaves service, the same decision takes it out of all
// ISRs and elects other leaders (node_events.go). So a leader is always in service.
//
// All changes of a decision are computed from the image before it. Two changes of one partition would overwrite each other, so a
// heartbeat leaves the less urgent ones to the next.

type brokerState int

const (
	stateFenced brokerState = iota
	stateUnfenced
	// stateShuttingDown is Kafka's controlled shutdown. The node leads nothing, and waits until the other nodes know that.
	stateShuttingDown
	// stateStopped is fenced, with leave to exit.
	stateStopped
)

// BrokerHeartbeat renews a storage node's session and advances its state.
func (m *Manager) BrokerHeartbeat(req *kmsg.BrokerHeartbeatRequest) Decision {
	b, err := m.checkBrokerEpoch(req.BrokerID, req.BrokerEpoch)
	if err != nil {
		return refuseAll(req, err)
	}
	s := m.sessions.Node(b.ID)
	m.noteHeartbeat(s, req)
	resp := req.ResponseKind().(*kmsg.BrokerHeartbeatResponse)
	resp.IsCaughtUp = isCaughtUp(req, s)
	if records := m.takeLogs(b, s, req); len(records) > 0 {
		// What the logs show must take effect before the node may lead, so it keeps its state until the next heartbeat.
		resp.IsFenced = b.Fenced
		return Decision{Records: records, Reply: resp}
	}

	current := stateOf(b, s)
	next := m.nextState(req, b, s)
	canWaitForItsTurn := current == stateUnfenced && !b.InControlledShutdown && !req.WantFence && heartbeat.OffersToWait(req)
	if canWaitForItsTurn {
		if reason := m.reasonToStay(b.ID); reason != "" {
			next = current
			heartbeat.Defer(resp, reason)
		}
	}
	var records []metarecord.Record
	if next != current {
		records = m.enter(next, b)
	}
	switch {
	case next == stateStopped:
		s.End()
	case next == stateFenced:
		s.Shutdown = -1
	case next == stateShuttingDown && s.Shutdown < 0:
		s.Shutdown = m.next + int64(len(records)) - 1 // This is the last record that moves a leadership away.
	}
	resp.IsFenced = next == stateFenced || next == stateStopped
	resp.ShouldShutdown = next == stateStopped

	records = append(records, m.directoriesOffline(b, req.OfflineLogDirs)...)
	if len(records) == 0 {
		records = m.moveForFitness(b.ID)
	}
	if len(records) == 0 {
		records = m.resumeElections()
	}
	// The remaining records change no partition.
	records = append(records, m.directoriesCordoned(b, req)...)
	if len(req.OfflineLogDirs) == 0 { // A failed disk still has what was removed, and may come back.
		records = append(records, forgetRemovals(m.image, b.ID, req.CurrentMetadataOffset)...)
	}
	return Decision{Records: records, Reply: resp}
}

// noteHeartbeat keeps in memory what a node says about itself.
func (m *Manager) noteHeartbeat(s *sessions.Session, req *kmsg.BrokerHeartbeatRequest) {
	m.sessions.Hear(s, m.now)
	s.WantsShutdown = req.WantShutdown
	s.Applied = max(s.Applied, req.CurrentMetadataOffset)
	confirmReplicas(s)
	s.FullDirs = heartbeat.FullDirs(req)
	m.noteDisks(req.BrokerID, s, heartbeat.DisksOf(req))
	m.notices.confirm(heartbeat.ReadyNotices(req))
}

// isCaughtUp reports whether a node has applied its own registration, and so knows what it has lost while it was away.
func isCaughtUp(req *kmsg.BrokerHeartbeatRequest, s *sessions.Session) bool {
	return req.CurrentMetadataOffset >= s.Registered
}

// takeLogs stores the logs that a heartbeat reports, and returns the records that must take effect before the node may lead.
func (m *Manager) takeLogs(b *metadata.Broker, s *sessions.Session, req *kmsg.BrokerHeartbeatRequest) []metarecord.Record {
	logs, ok := heartbeat.Logs(req)
	s.Logs = make(map[kafka.TopicIDPartition]heartbeat.Log, len(logs))
	s.OmitsLogs = !ok
	for _, l := range logs {
		s.Logs[l.TopicIDPartition] = l
	}
	if records := m.passForeignEpochs(b.ID, logs); len(records) > 0 || !b.Fenced {
		return records
	}
	return m.dropLostReplicas(b.ID, logs)
}

func stateOf(b *metadata.Broker, s *sessions.Session) brokerState {
	switch {
	case s.Shutdown >= 0:
		return stateShuttingDown
	case b.Fenced:
		return stateFenced
	}
	return stateUnfenced
}

func (m *Manager) nextState(req *kmsg.BrokerHeartbeatRequest, b *metadata.Broker, s *sessions.Session) brokerState {
	if !req.WantShutdown && m.keepsFenced(b) {
		return stateFenced
	}
	switch stateOf(b, s) {
	case stateFenced:
		switch {
		case req.WantShutdown:
			return stateStopped
		case b.InControlledShutdown:
			// No record undoes this: a node whose session expired during controlled shutdown must register again before it may lead.
			return stateFenced
		case !req.WantFence && isCaughtUp(req, s):
			return stateUnfenced
		}
		return stateFenced
	case stateUnfenced:
		switch {
		case req.WantFence && req.WantShutdown:
			return stateStopped
		case req.WantFence:
			return stateFenced
		case req.WantShutdown && m.hasLeaderships(b.ID):
			return stateShuttingDown
		case req.WantShutdown:
			return stateStopped
		}
		return stateUnfenced
	case stateShuttingDown, stateStopped:
	}
	// Until the others know of the new leaders, they send clients to this node, so it must still answer.
	othersKnowNewLeaders := m.lowestActiveOffset() >= s.Shutdown
	if othersKnowNewLeaders && !m.hasLeaderships(b.ID) {
		return stateStopped
	}
	return stateShuttingDown
}

// enter returns the records by which a storage node gets into a state.
func (m *Manager) enter(state brokerState, b *metadata.Broker) []metarecord.Record {
	switch state {
	case stateFenced, stateStopped:
		m.logger.Info("fencing a storage node", "node", b.ID, "epoch", b.Epoch, "stops", state == stateStopped)
		if b.Fenced {
			return nil
		}
		return m.fenceBroker(b)
	case stateUnfenced:
		m.logger.Info("unfencing a storage node", "node", b.ID, "epoch", b.Epoch)
		// The node is unfenced first, so that no prefix of the log has a fenced leader.
		unfence := &metarecord.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, Fenced: metarecord.FencedUnfence}
		return append([]metarecord.Record{unfence}, m.withNode(b.ID)...)
	case stateShuttingDown:
		m.logger.Info("a storage node is shutting down", "node", b.ID, "epoch", b.Epoch)
		var records []metarecord.Record
		if !b.InControlledShutdown { // From this record on, no leader can take the node back into an ISR.
			records = append(records, &metarecord.BrokerRegistrationChangeRecord{
				BrokerID: b.ID, BrokerEpoch: b.Epoch, InControlledShutdown: metarecord.ControlledShutdownEnter,
			})
		}
		return append(records, m.withoutNode(b.ID)...)
	}
	return nil
}

// fenceBroker returns the records that take a storage node out of service. It is fenced last, so that no prefix of the log has a
// fenced leader.
func (m *Manager) fenceBroker(b *metadata.Broker) []metarecord.Record {
	fence := &metarecord.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, Fenced: metarecord.FencedFence}
	return append(m.withoutNode(b.ID), fence)
}

// directoriesOffline returns the records for log directories that have failed.
func (m *Manager) directoriesOffline(b *metadata.Broker, offline [][16]byte) []metarecord.Record {
	lost := func(d uuid.UUID) bool { return slices.Contains(offline, [16]byte(d)) }
	if !slices.ContainsFunc(b.Directories, lost) {
		return nil
	}
	records := m.changesWhere(outOfService(b.ID), func(p *metadata.Partition) bool {
		dir := directoryOf(p, b.ID)
		return slices.Contains(p.Replicas, b.ID) && lost(dir) && slices.Contains(b.Directories, dir)
	})
	online := slices.DeleteFunc(slices.Clone(b.Directories), lost)
	m.logger.Warn("log directories of a storage node have failed", "node", b.ID, "left", len(online), "partitions_changed", len(records))
	return append(records, &metarecord.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, LogDirs: online})
}

// directoriesCordoned returns the record for log directories that take no more replicas, if they have changed.
func (m *Manager) directoriesCordoned(b *metadata.Broker, req *kmsg.BrokerHeartbeatRequest) []metarecord.Record {
	if req.CordonedLogDirs == nil || req.Version < 2 {
		return nil
	}
	cordoned := make([]uuid.UUID, 0, len(req.CordonedLogDirs))
	for _, d := range req.CordonedLogDirs {
		cordoned = append(cordoned, d)
	}
	same := len(cordoned) == len(b.CordonedDirectories) &&
		!slices.ContainsFunc(cordoned, func(d uuid.UUID) bool { return !slices.Contains(b.CordonedDirectories, d) })
	if same {
		return nil
	}
	return []metarecord.Record{&metarecord.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, CordonedLogDirs: cordoned}}
}
