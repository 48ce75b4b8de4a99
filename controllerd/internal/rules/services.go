package rules

import (
	"slices"

	"chancery.example/chancery.git/controllerd/internal/sessions"
	"chancery.example/chancery.git/controllerd/internal/shards"
	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// This file has the membership of the services that keep no state on disk: gateways, coordinators, and tiering and mirroring instances. An
// instance registers as fenced, and is unfenced once a heartbeat shows that it has caught up with the metadata. If its heartbeats stop, it
// is fenced, and its shards, the partitions of internal topics that it owns, go to other instances.

// forgottenAfter is the number of session timeouts after which a fenced service is unregistered: most never return under the same
// id. Until then it is reported as missing, unless a new instance takes its place.
const forgottenAfter = 100

// RegisterService registers an instance of a stateless service.
func (m *Manager) RegisterService(req *controllerv1.RegisterServiceRequest) (Decision, error) {
	kind := metadata.ServiceKind(req.GetKind())
	if !slices.Contains(metadata.ServiceKinds(), kind) {
		return Decision{}, errcode.InvalidRequest.Errorf("no service of kind %d can register", req.GetKind())
	}
	incarnation, ok := uuid.FromBytes(req.GetIncarnationId())
	if !ok || incarnation.IsZero() {
		return Decision{}, errcode.InvalidRequest.Errorf("the incarnation id must be 16 bytes and not zero")
	}
	if req.GetClusterId() != "" && req.GetClusterId() != m.image.ClusterID() {
		return Decision{}, errcode.InconsistentClusterId.Errorf("Expected cluster ID %s, but got cluster ID %s",
			m.image.ClusterID(), req.GetClusterId())
	}
	if err := clustersettings.CheckMember(metadata.Member{Kind: kind, ID: req.GetId()}.String(), req.GetVersion()); err != nil {
		return Decision{}, err
	}
	old := m.image.Service(kind, req.GetId())
	if old != nil && old.IncarnationID != incarnation && m.holdsID(metadata.Member{Kind: old.Kind, ID: old.ID}, old.Epoch) {
		return Decision{}, metadata.IDInUse(kind.String(), old.ID, old.Endpoints)
	}
	record := &metarecord.RegisterServiceRecord{
		Kind: int8(kind), ID: req.GetId(), Epoch: m.next, IncarnationID: incarnation, Version: req.GetVersion(), Fenced: true,
		Host: req.GetHost(),
	}
	if req.GetRack() != "" {
		record.Rack = new(req.GetRack())
	}
	for _, e := range req.GetEndpoints() {
		if e.GetPort() > 65535 {
			return Decision{}, errcode.InvalidRequest.Errorf("%d is not a valid port", e.GetPort())
		}
		record.EndPoints = append(record.EndPoints, metarecord.Endpoint{
			Name: e.GetName(), Host: e.GetHost(), Port: uint16(e.GetPort()), SecurityProtocol: securityProtocol(e.GetSecurityProtocol()),
		})
	}
	isKnown := old != nil && old.IncarnationID == incarnation
	if kind == metadata.Gateway && !isKnown {
		if err := m.checkGatewayPool(req.GetId(), record.EndPoints); err != nil {
			return Decision{}, err
		}
	}
	if isKnown {
		// The answer to an earlier attempt was lost, or its endpoints have changed, as a stopping gateway's do: it stays the same member.
		record.Epoch = old.Epoch
		record.Fenced = old.Fenced
		if s := m.sessions.Of(metadata.Member{Kind: old.Kind, ID: old.ID}); s != nil {
			s.Renew(m.now)
			s.Registered = m.next
		}
	}
	m.logger.Info("registering a service", "kind", req.GetKind().String(), "id", req.GetId(), "epoch", record.Epoch)
	records := []metarecord.Record{record}
	if old != nil && !old.Fenced && record.Fenced {
		records = append(records, m.moveShards(kind, old.ID)...)
	}
	return Decision{Records: records, Reply: &controllerv1.RegisterServiceResponse{Epoch: record.Epoch}}, nil
}

// securityProtocol is Kafka's id for a security protocol.
func securityProtocol(name string) int16 {
	return max(int16(slices.Index([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, name)), 0)
}

// ServiceHeartbeat renews a service's session, unfences it once it has caught up, and lets it leave on request.
func (m *Manager) ServiceHeartbeat(req *controllerv1.ServiceHeartbeatRequest) (Decision, error) {
	kind := metadata.ServiceKind(req.GetKind())
	service := m.image.Service(kind, req.GetId())
	if service == nil {
		return Decision{}, errcode.BrokerIdNotRegistered.Errorf("no instance of this kind is registered with id %d", req.GetId())
	}
	if service.Epoch != req.GetEpoch() {
		return Decision{}, errcode.StaleBrokerEpoch.Errorf("Expected epoch %d, but got epoch %d", service.Epoch, req.GetEpoch())
	}
	member := metadata.Member{Kind: service.Kind, ID: service.ID}
	if err := clustersettings.CheckMember(member.String(), service.Version); err != nil && !req.GetWantShutdown() {
		return Decision{}, err // An earlier controller has admitted it. Its session now expires.
	}
	s := m.sessions.Of(member)
	m.sessions.Hear(s, m.now)
	s.Applied = max(s.Applied, req.GetAppliedOffset())
	if req.GetWantShutdown() {
		return m.releaseService(service, s), nil
	}
	if kind == metadata.Gateway && m.image.Reachability().Avoided[member] {
		// It stays fenced, which it knows from its image. In the response that would make it ask again at once.
		return Decision{Reply: &controllerv1.ServiceHeartbeatResponse{}}, nil
	}
	d := Decision{Reply: &controllerv1.ServiceHeartbeatResponse{Fenced: service.Fenced}}
	if service.Fenced && req.GetAppliedOffset() >= s.Registered {
		m.logger.Info("unfencing a service", "kind", kind, "id", service.ID)
		d.Records = append(d.Records, &metarecord.ServiceChangeRecord{Kind: int8(kind), ID: service.ID, Epoch: service.Epoch})
		d.Reply = &controllerv1.ServiceHeartbeatResponse{}
	}
	return d, nil
}

// releaseService handles a shutdown: it first moves the service's shards, then unregisters it.
func (m *Manager) releaseService(service *metadata.Service, s *sessions.Session) Decision {
	if !s.Draining {
		s.Draining = true
		m.logger.Info("a service is shutting down", "kind", service.Kind, "id", service.ID)
		if records := m.moveShards(service.Kind, service.ID); len(records) > 0 {
			return Decision{Records: records, Reply: &controllerv1.ServiceHeartbeatResponse{Fenced: service.Fenced}}
		}
	}
	return Decision{
		Records: []metarecord.Record{&metarecord.UnregisterServiceRecord{Kind: int8(service.Kind), ID: service.ID, Epoch: service.Epoch}},
		Reply:   &controllerv1.ServiceHeartbeatResponse{Fenced: true, ShouldShutdown: true},
	}
}

// fenceService returns the records for a service that missed its heartbeats: it is fenced first, and forgotten much later.
// Nobody misses one that was stopping.
func (m *Manager) fenceService(key metadata.Member, s *sessions.Session) []metarecord.Record {
	service := m.image.Service(key.Kind, key.ID)
	silent := s.Absence(m.now)
	switch {
	case service == nil || service.Epoch != s.Epoch:
		return nil
	case !service.Fenced:
		m.logger.Warn("fencing a service that missed its heartbeats", "kind", key.Kind, "id", key.ID, "silent", silent)
		fence := &metarecord.ServiceChangeRecord{Kind: int8(key.Kind), ID: key.ID, Epoch: service.Epoch, Fenced: true}
		return append([]metarecord.Record{fence}, m.moveShards(key.Kind, key.ID)...)
	case service.Stopping() || silent > forgottenAfter*m.settings.SessionTimeout || m.hasReplacement(service, s):
		return []metarecord.Record{&metarecord.UnregisterServiceRecord{Kind: int8(key.Kind), ID: key.ID, Epoch: service.Epoch}}
	}
	return nil
}

// hasReplacement reports whether an instance has been started in the place of a silent one. A gateway's must have its addresses.
func (m *Manager) hasReplacement(silent *metadata.Service, s *sessions.Session) bool {
	return slices.ContainsFunc(m.image.Services(silent.Kind), func(other *metadata.Service) bool {
		newer := m.sessions.Succeeds(m.sessions.Of(metadata.Member{Kind: other.Kind, ID: other.ID}), s)
		return newer && !other.Fenced && (silent.Kind != metadata.Gateway || slices.Equal(other.ClientEndpoints(), silent.ClientEndpoints()))
	})
}

// liveOwners returns the instances of a kind that can own shards, without one that is leaving. Those with broken paths count only
// if there are no others.
func (m *Manager) liveOwners(kind metadata.ServiceKind, leaving int32) []int32 {
	var live, avoided []int32
	for _, c := range m.image.Services(kind) {
		switch s := m.sessions.Of(metadata.Member{Kind: c.Kind, ID: c.ID}); {
		case c.Fenced || c.ID == leaving || s != nil && s.Draining:
		case m.image.Reachability().Avoided[metadata.Member{Kind: c.Kind, ID: c.ID}]:
			avoided = append(avoided, c.ID)
		default:
			live = append(live, c.ID)
		}
	}
	if len(live) == 0 {
		return avoided
	}
	return live
}

// moveShards returns the records that reassign the shards of a departing instance.
func (m *Manager) moveShards(kind metadata.ServiceKind, id int32) []metarecord.Record {
	return shards.Assign(m.image, kind, m.liveOwners(kind, id))
}

// ShardsChanged reports whether members or topics have changed since AssignShards, so that it has work.
func (m *Manager) ShardsChanged() bool { return m.shardsChanged }

// AssignShards assigns every shard to a live owner and balances shards across owners.
func (m *Manager) AssignShards() Decision {
	m.shardsChanged = false
	var records []metarecord.Record
	for _, kind := range []metadata.ServiceKind{metadata.Coordinator, metadata.Tiering} {
		records = append(records, shards.Assign(m.image, kind, m.liveOwners(kind, -1))...)
	}
	return Decision{Records: records}
}

func isShardTopic(name string) bool { return internaltopic.ShardKindOf(name) != internaltopic.NoShard }
