package rules

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/heartbeat"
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
		resp := req.ResponseKind().(*kmsg.BrokerRegistrationResponse)
		heartbeat.Refuse(resp, err)
		return Decision{Reply: resp}
	}
	return Decision{Records: records, Reply: &kmsg.BrokerRegistrationResponse{Version: req.Version, BrokerEpoch: epoch}}
}

// registerBroker returns the records of a registration, and the node's broker epoch. A process that registers again, with the same
// incarnation id, keeps its epoch and its state. A new process gets a new epoch, and stays fenced until its heartbeats say that it is
// ready.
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
	if err := checkRelease(req.BrokerID, record.EndPoints); err != nil {
		return nil, 0, err
	}
	if err := m.checkNodePool(req.BrokerID, record.EndPoints, old); err != nil {
		return nil, 0, err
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
		return append([]metarecord.Record{record}, m.formerDirsRecords(old, record.LogDirs)...), old.Epoch, nil
	}
	record.BrokerEpoch = m.next
	// Remove the previous incarnation from its partitions first: the new one leads nothing, and may have lost records. A node proves a
	// clean shutdown by naming its previous epoch.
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
	records = append(records, m.formerDirsRecords(old, record.LogDirs)...)
	// A new node in a cluster with topics is marked as filling, so that the balancer gives it its share of the replicas.
	if old == nil && m.image.TopicCount() > 0 && !m.balancing.isDraining(req.BrokerID) {
		records = append(records, metadata.Filling.Record(req.BrokerID))
	}
	return records, m.next, nil
}

func (m *Manager) checkRegistration(req *kmsg.BrokerRegistrationRequest, old *metadata.Broker) error {
	if req.ClusterID != m.image.ClusterID() {
		return errcode.InconsistentClusterId.Errorf("Expected cluster ID %s, but got cluster ID %s", m.image.ClusterID(), req.ClusterID)
	}
	// Another process may not take the id while the registered one still holds it. The exception is a process that has got the same lock on
	// the log directories, which proves that the other one has ended.
	if old != nil && old.IncarnationID != req.IncarnationID && !heartbeat.SameLock(old.IncarnationID, req.IncarnationID) &&
		m.holdsID(metadata.StorageNode(req.BrokerID), old.Epoch) {
		return errcode.DuplicateBrokerRegistration.Errorf("Another broker is registered with that broker id.")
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
		if err := m.checkGivenUp(req.BrokerID, id); err != nil {
			return err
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

// UnregisterBroker ends a storage node's membership.
func (m *Manager) UnregisterBroker(req *kmsg.UnregisterBrokerRequest) Decision {
	resp := req.ResponseKind().(*kmsg.UnregisterBrokerResponse)
	b := m.image.Broker(req.BrokerID)
	if b == nil {
		resp.ErrorCode, resp.ErrorMessage = errcode.Fields(errcode.BrokerIdNotRegistered.Errorf("Broker ID %d is not currently registered", req.BrokerID))
		return Decision{Reply: resp}
	}
	records := append(m.changesWhere(outOfService(b.ID), inISROrELR(b.ID)), forgetRemovals(m.image, b.ID, math.MaxInt64)...)
	records = append(records, metadata.FormerDirsRecords(m.image, b.ID, nil)...)
	return Decision{Records: append(records, &metarecord.UnregisterBrokerRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch}), Reply: resp}
}
