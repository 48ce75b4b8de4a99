package rules

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/sessions"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// checkBrokerEpoch refuses a storage node whose registration is not the current one.
func (m *Manager) checkBrokerEpoch(id int32, epoch int64) (*metadata.Broker, error) {
	b := m.image.Broker(id)
	if b == nil {
		return nil, errcode.StaleBrokerEpoch.Errorf("No broker registration found for broker id %d", id)
	}
	if b.Epoch != epoch {
		return nil, errcode.StaleBrokerEpoch.Errorf("Expected broker epoch %d, but got broker epoch %d", b.Epoch, epoch)
	}
	return b, nil
}

// RegisterBroker registers a storage node.
func (m *Manager) RegisterBroker(req *kmsg.BrokerRegistrationRequest) Decision {
	records, epoch, err := m.registerBroker(req)
	if err != nil {
		m.logger.Info("refusing the registration of a storage node", "node", req.BrokerID, "error", err)
		return refuseAll(req, err)
	}
	return Decision{Records: records, Reply: &kmsg.BrokerRegistrationResponse{Version: req.Version, BrokerEpoch: epoch}}
}

func (m *Manager) registerBroker(req *kmsg.BrokerRegistrationRequest) ([]metarecord.Record, int64, error) {
	old := m.image.Broker(req.BrokerID)
	if err := m.checkRegistration(req, old); err != nil {
		return nil, 0, err
	}
	record := &metarecord.RegisterBrokerRecord{
		BrokerID:      req.BrokerID,
		IncarnationID: req.IncarnationID,
		Rack:          req.Rack,
		Fenced:        true,
	}
	for _, l := range req.Listeners {
		record.EndPoints = append(record.EndPoints, metarecord.Endpoint{
			Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: l.SecurityProtocol,
		})
	}
	for _, f := range req.Features {
		record.Features = append(record.Features, metarecord.Feature{
			Name: f.Name, MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion,
		})
	}
	for _, d := range req.LogDirs {
		record.LogDirs = append(record.LogDirs, d)
	}
	if old != nil && old.IncarnationID == req.IncarnationID {
		record.Fenced = old.Fenced
		record.InControlledShutdown = old.InControlledShutdown
		record.BrokerEpoch = old.Epoch
		m.logger.Info("amending the registration of a storage node", "node", req.BrokerID, "epoch", old.Epoch)
		if s := m.sessions.Node(req.BrokerID); s != nil {
			s.Registered = m.next
		}
		return []metarecord.Record{record}, old.Epoch, nil
	}
	record.BrokerEpoch = m.next
	// Remove the previous incarnation from its partitions first: the new one leads nothing, and may have lost records.
	clean := old != nil && req.Version >= 3 && req.PreviousBrokerEpoch == old.Epoch
	var records []metarecord.Record
	if m.elrEnabled() && !clean {
		records = m.afterUncleanShutdown(req.BrokerID)
	} else {
		records = m.withoutNode(req.BrokerID)
	}
	m.logger.Info("registering a storage node", "node", req.BrokerID, "epoch", m.next, "incarnation", record.IncarnationID.String(),
		"clean_shutdown", clean, "partitions_changed", len(records))
	records = append(records, record)
	if old == nil && m.image.TopicCount() > 0 && !m.balancing.isDraining(req.BrokerID) {
		records = append(records, nodeRecord(balance.FillingPrefix, req.BrokerID, new("")))
	}
	return records, m.next, nil
}

func (m *Manager) checkRegistration(req *kmsg.BrokerRegistrationRequest, old *metadata.Broker) error {
	if req.ClusterID != m.image.ClusterID() {
		return errcode.InconsistentClusterId.Errorf("Expected cluster ID %s, but got cluster ID %s", m.image.ClusterID(), req.ClusterID)
	}
	if old != nil && old.IncarnationID != req.IncarnationID && !heartbeat.SameLock(old.IncarnationID, req.IncarnationID) &&
		m.holdsID(metadata.StorageNode(req.BrokerID), old.Epoch) {
		return errcode.DuplicateBrokerRegistration.Errorf("Another broker is registered with that broker id.")
	}
	if err := checkListeners(req); err != nil {
		return err
	}
	if req.IsMigratingZkBroker {
		return errcode.BrokerIdNotRegistered.Errorf("Controller does not support registering ZK brokers.")
	}
	if err := m.checkLogDirs(req); err != nil {
		return err
	}
	return m.checkRegistrationFeatures(req)
}

func (m *Manager) checkLogDirs(req *kmsg.BrokerRegistrationRequest) error {
	if len(req.LogDirs) == 0 {
		return errcode.InvalidRegistration.Errorf("No directories specified in request")
	}
	for i, d := range req.LogDirs {
		id := uuid.UUID(d)
		if id == uuid.MigratingDir || id == uuid.UnassignedDir || id == uuid.LostDir {
			return errcode.InvalidRegistration.Errorf("Reserved directory ID in request")
		}
		if slices.Contains(req.LogDirs[:i], d) {
			return errcode.InvalidRegistration.Errorf("Duplicate directory ID in request")
		}
		for _, b := range m.image.Brokers() {
			if b.ID != req.BrokerID && slices.Contains(b.Directories, id) {
				return errcode.InvalidRegistration.Errorf("Broker %d is already registered with directory %s", b.ID, id)
			}
		}
	}
	return nil
}

// checkRegistrationFeatures makes sure that a node supports the level of each enabled feature.
func (m *Manager) checkRegistrationFeatures(req *kmsg.BrokerRegistrationRequest) error {
	ranges := map[string]metadata.VersionRange{}
	for _, f := range req.Features {
		ranges[f.Name] = metadata.VersionRange{Min: f.MinSupportedVersion, Max: f.MaxSupportedVersion}
	}
	if _, ok := ranges[feature.MetadataVersion]; !ok {
		return errcode.InvalidRegistration.Errorf("Request features do not contain '%s'", feature.MetadataVersion)
	}
	for name, level := range m.image.Features() {
		if name == feature.KRaftVersion {
			continue // Storage nodes do not vote.
		}
		if r := ranges[name]; level < r.Min || level > r.Max {
			return errcode.UnsupportedVersion.Errorf("Unable to register because the broker does not support finalized version %d of %s. "+
				"The broker wants a version between %d and %d, inclusive.", level, name, r.Min, r.Max)
		}
	}
	return nil
}

// fenceBroker returns the records that take a storage node out of service.
func (m *Manager) fenceBroker(b *metadata.Broker) []metarecord.Record {
	return append(m.withoutNode(b.ID), &metarecord.BrokerRegistrationChangeRecord{
		BrokerID: b.ID, BrokerEpoch: b.Epoch, Fenced: metarecord.FencedFence,
	})
}

// brokerState is a storage node's lifecycle state.
type brokerState int

const (
	stateFenced brokerState = iota
	stateUnfenced
	stateLeaving
	stateStop
)

// BrokerHeartbeat renews a storage node's session and advances its lifecycle state.
func (m *Manager) BrokerHeartbeat(req *kmsg.BrokerHeartbeatRequest) Decision {
	resp := req.ResponseKind().(*kmsg.BrokerHeartbeatResponse)
	b, err := m.checkBrokerEpoch(req.BrokerID, req.BrokerEpoch)
	if err != nil {
		return refuseAll(req, err)
	}
	s := m.sessions.Node(b.ID)
	m.sessions.Hear(s, m.now)
	s.WantsShutdown = req.WantShutdown
	s.Applied = max(s.Applied, req.CurrentMetadataOffset)
	m.unopened.hear(m.image, b.ID, req.CurrentMetadataOffset)
	s.FullDirs = heartbeat.FullDirs(req)
	m.noteDisks(b.ID, s, heartbeat.DisksOf(req))
	m.notices.heed(heartbeat.Heeded(req))
	d := Decision{Reply: resp}
	now := m.stateOf(b, s)
	next := m.nextState(req, b, s)
	d.Records = m.takeLogs(b, s, req)
	if len(d.Records) > 0 {
		// The node's other changes would be computed from partitions that are now out of date. The next heartbeat repeats them.
		resp.IsFenced = b.Fenced
		resp.IsCaughtUp = req.CurrentMetadataOffset >= s.Registered
		return d
	}
	if now == stateUnfenced && !b.InControlledShutdown && !req.WantFence && heartbeat.OffersToWait(req) {
		if reason := m.reasonToStay(b.ID); reason != "" {
			next = now
			heartbeat.Defer(resp, reason)
		}
	}
	if next != now {
		d.Records = m.enter(next, b)
	}
	switch {
	case next == stateStop:
		s.End()
	case next == stateFenced:
		s.Shutdown = -1
	case next == stateLeaving && s.Shutdown < 0:
		s.Shutdown = m.next + int64(len(d.Records)) - 1
	}
	d.Records = append(d.Records, m.directoriesOffline(b, req.OfflineLogDirs)...)
	// Other records of this heartbeat may change the same partitions; the next one is soon enough then.
	if len(d.Records) == 0 {
		d.Records = m.moveForFitness(b.ID)
	}
	if len(d.Records) == 0 {
		d.Records = m.resumeElections()
	}
	d.Records = append(d.Records, m.directoriesCordoned(b, req)...)
	if len(req.OfflineLogDirs) == 0 { // A failed disk still has what was removed, and may come back.
		d.Records = append(d.Records, forgetRemovals(m.image, b.ID, req.CurrentMetadataOffset)...)
	}
	resp.IsCaughtUp = req.CurrentMetadataOffset >= s.Registered
	resp.IsFenced = next == stateFenced || next == stateStop
	resp.ShouldShutdown = next == stateStop
	return d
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

func (m *Manager) stateOf(b *metadata.Broker, s *sessions.Session) brokerState {
	switch {
	case s.Shutdown >= 0:
		return stateLeaving
	case b.Fenced:
		return stateFenced
	}
	return stateUnfenced
}

func (m *Manager) nextState(req *kmsg.BrokerHeartbeatRequest, b *metadata.Broker, s *sessions.Session) brokerState {
	if !req.WantShutdown && m.keepsFenced(b) {
		return stateFenced
	}
	switch m.stateOf(b, s) {
	case stateFenced:
		switch {
		case req.WantShutdown:
			return stateStop
		case b.InControlledShutdown:
			// No record undoes this: a node whose session expired during controlled shutdown must register again before it may lead.
			return stateFenced
		case !req.WantFence && req.CurrentMetadataOffset >= s.Registered:
			return stateUnfenced
		}
		return stateFenced
	case stateUnfenced:
		switch {
		case req.WantFence && req.WantShutdown:
			return stateStop
		case req.WantFence:
			return stateFenced
		case req.WantShutdown && m.hasLeaderships(b.ID):
			return stateLeaving
		case req.WantShutdown:
			return stateStop
		}
		return stateUnfenced
	case stateLeaving, stateStop:
	}
	// The others must know of the new leaders before this node stops answering as one.
	if m.hasLeaderships(b.ID) || s.Shutdown > m.lowestActiveOffset() {
		return stateLeaving
	}
	return stateStop
}

// enter returns the records by which a storage node gets into a state.
func (m *Manager) enter(state brokerState, b *metadata.Broker) []metarecord.Record {
	switch state {
	case stateFenced, stateStop:
		m.logger.Info("fencing a storage node", "node", b.ID, "epoch", b.Epoch, "stops", state == stateStop)
		if b.Fenced {
			return nil
		}
		return m.fenceBroker(b)
	case stateUnfenced:
		m.logger.Info("unfencing a storage node", "node", b.ID, "epoch", b.Epoch)
		unfence := &metarecord.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, Fenced: metarecord.FencedUnfence}
		return append([]metarecord.Record{unfence}, m.withNode(b.ID)...)
	case stateLeaving:
		m.logger.Info("a storage node is shutting down", "node", b.ID, "epoch", b.Epoch)
		var records []metarecord.Record
		if !b.InControlledShutdown {
			records = append(records, &metarecord.BrokerRegistrationChangeRecord{
				BrokerID: b.ID, BrokerEpoch: b.Epoch, InControlledShutdown: metarecord.ControlledShutdownEnter,
			})
		}
		return append(records, m.withoutNode(b.ID)...)
	}
	return nil
}

// directoriesOffline returns the records for log directories that have failed.
func (m *Manager) directoriesOffline(b *metadata.Broker, offline [][16]byte) []metarecord.Record {
	lost := func(d uuid.UUID) bool { return slices.Contains(offline, [16]byte(d)) }
	if !slices.ContainsFunc(b.Directories, lost) {
		return nil
	}
	records := m.changesWhere(leaving(b.ID), func(p *metadata.Partition) bool {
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

// UnregisterBroker ends a storage node's membership.
func (m *Manager) UnregisterBroker(req *kmsg.UnregisterBrokerRequest) Decision {
	resp := req.ResponseKind().(*kmsg.UnregisterBrokerResponse)
	b := m.image.Broker(req.BrokerID)
	if b == nil {
		resp.ErrorCode, resp.ErrorMessage = errcode.Fields(errcode.BrokerIdNotRegistered.Errorf("Broker ID %d is not currently registered", req.BrokerID))
		return Decision{Reply: resp}
	}
	records := append(m.changesWhere(leaving(b.ID), inISROrELR(b.ID)), forgetRemovals(m.image, b.ID, math.MaxInt64)...)
	return Decision{Records: append(records, &metarecord.UnregisterBrokerRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch}), Reply: resp}
}
