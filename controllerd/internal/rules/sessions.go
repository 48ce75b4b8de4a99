package rules

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/heartbeat"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/lib/metadata"
)

// storageKind is the kind of storage nodes among the members; the others have metadata's kinds.
const storageKind metadata.ServiceKind = 4

// memberKey names a member: a storage node or a service.
type memberKey struct {
	kind metadata.ServiceKind
	id   int32
}

func storageNode(id int32) memberKey { return memberKey{storageKind, id} }

// session is a member's in-memory state.
type session struct {
	// epoch is the session's registration epoch.
	epoch int64
	// created is when this controller first saw the registration.
	created time.Time
	// lastContact is the time of the last heartbeat; zero if there was none.
	lastContact time.Time
	// pace is the time between the last two heartbeats.
	pace time.Duration
	// applied is the offset up to which it has applied the log, -1 while unknown.
	applied int64
	// registered is the offset of its registration.
	registered int64
	// shutdown is the offset of the records that moved its leaderships away, -1 while it is not leaving.
	shutdown int64
	// wantsShutdown is set from a storage node's first request to shut down, even while it waits for its turn.
	wantsShutdown bool
	// fullDirs are a storage node's log directories that refuse produce.
	fullDirs []uuid.UUID
	disks    disks
	// logs are those of a storage node's last heartbeat. omitsLogs means that the node never reports any.
	logs      map[kafka.TopicIDPartition]heartbeat.Log
	omitsLogs bool
	// draining means that a service is about to leave.
	draining bool
	// connection carried the last heartbeat; nil if unknown. disconnected is when it closed; zero while it is open.
	connection   any
	disconnected time.Time
	// witnessed is when another member was first heard after that.
	witnessed time.Time
}

// reconnectTime is how late the next heartbeat may be after a service's connection has closed. A killed process's connection closes
// long before its session expires.
const reconnectTime = time.Second

// end is when a session expires if the member stays silent.
func (m *Manager) end(s *session) time.Time {
	if s.disconnected.IsZero() {
		return s.lastContact.Add(m.settings.SessionTimeout)
	}
	return m.endAfterClose(s, s.disconnected)
}

// endAfterClose waits for the next heartbeat, because a member behind a proxy does not learn that the proxy's connection has closed.
func (m *Manager) endAfterClose(s *session, closed time.Time) time.Time {
	due := s.lastContact.Add(max(s.pace, m.heartbeatInterval))
	if early := later(due, closed).Add(reconnectTime); early.Sub(s.lastContact) < m.settings.SessionTimeout {
		return early
	}
	return s.lastContact.Add(m.settings.SessionTimeout)
}

// Connected records the connection that carried a service's heartbeat.
func (m *Manager) Connected(kind metadata.ServiceKind, id int32, connection any) {
	if s := m.sessions[memberKey{kind, id}]; s != nil {
		s.connection, s.disconnected, s.witnessed = connection, time.Time{}, time.Time{}
	}
}

// Disconnected records that a service's connection has closed.
func (m *Manager) Disconnected(kind metadata.ServiceKind, id int32, connection any) {
	if s := m.sessions[memberKey{kind, id}]; s != nil && s.connection == connection {
		s.disconnected = m.now
	}
}

// holdsID reports whether a registration keeps a new incarnation from taking its id. In a single process it never does: the old
// incarnation died with the previous process.
func (m *Manager) holdsID(key memberKey, epoch int64) bool {
	if m.settings.SingleProcess {
		return false
	}
	s := m.sessions[key]
	return s != nil && s.epoch == epoch && !s.lastContact.IsZero() && !m.now.After(m.end(s))
}

// resetSessions creates a session for each registration, as if every unfenced member had just sent a heartbeat.
func (m *Manager) resetSessions() {
	m.sessions, m.heard, m.noFencingBefore = map[memberKey]*session{}, m.now, time.Time{}
	add := func(key memberKey, epoch int64, fenced bool) {
		s := m.newSession(epoch)
		if !fenced {
			s.lastContact = m.now
		}
		m.sessions[key] = s
	}
	for _, b := range m.image.Brokers() {
		add(storageNode(b.ID), b.Epoch, b.Fenced)
	}
	for _, kind := range metadata.ServiceKinds() {
		for _, s := range m.image.Services(kind) {
			add(memberKey{kind, s.ID}, s.Epoch, s.Fenced)
		}
	}
}

func (m *Manager) newSession(epoch int64) *session {
	return &session{epoch: epoch, created: m.now, applied: -1, registered: epoch, shutdown: -1}
}

// applySessions keeps the sessions in step with registrations and fencing.
func (m *Manager) applySessions(delta *metadata.Delta) {
	follow := func(key memberKey, epoch int64, fenced bool) {
		s := m.sessions[key]
		if s == nil || s.epoch != epoch {
			s = m.newSession(epoch)
			m.sessions[key] = s
		}
		if fenced {
			s.shutdown, s.draining = -1, false
		}
	}
	for c := range delta.Brokers() {
		if c.New == nil {
			delete(m.sessions, storageNode(c.Old.ID))
			continue
		}
		follow(storageNode(c.New.ID), c.New.Epoch, c.New.Fenced)
	}
	for c := range delta.Services() {
		if c.New == nil {
			delete(m.sessions, memberKey{c.Old.Kind, c.Old.ID})
			continue
		}
		follow(memberKey{c.New.Kind, c.New.ID}, c.New.Epoch, c.New.Fenced)
	}
}

// isLeaving reports whether a storage node gives its leaderships away.
func (m *Manager) isLeaving(b *metadata.Broker) bool {
	s := m.sessions[storageNode(b.ID)]
	return b.InControlledShutdown && !b.Fenced || s != nil && s.epoch == b.Epoch && s.shutdown >= 0
}

// Applied records a member's metadata offset from its stream, which reports it sooner than heartbeats do.
func (m *Manager) Applied(kind metadata.ServiceKind, id int32, epoch, offset int64) {
	if s := m.sessions[memberKey{kind, id}]; s != nil && s.epoch == epoch && offset > s.applied {
		s.applied = offset
	}
}

// lowestActiveOffset returns the lowest offset that the storage nodes in service have applied.
func (m *Manager) lowestActiveOffset() int64 {
	lowest := int64(1<<63 - 1)
	for _, b := range m.image.Brokers() {
		if b.Fenced || m.isLeaving(b) {
			continue
		}
		if s := m.sessions[storageNode(b.ID)]; s != nil {
			lowest = min(lowest, s.applied)
		}
	}
	return lowest
}

// NextExpiry is when the next session expires if its member stays silent; zero when there is none.
func (m *Manager) NextExpiry() time.Time {
	var next time.Time
	for key, s := range m.sessions {
		if s.lastContact.IsZero() || m.isFenced(key) {
			continue
		}
		if end := m.fenceAt(s); next.IsZero() || end.Before(next) {
			next = end
		}
	}
	return next
}

func (m *Manager) isFenced(key memberKey) bool {
	if key.kind == storageKind {
		b := m.image.Broker(key.id)
		return b == nil || b.Fenced
	}
	s := m.image.Service(key.kind, key.id)
	return s == nil || s.Fenced
}

// FenceSilent fences one member whose session has expired, or removes a service that has been silent for a long time. It
// returns false if there is none.
func (m *Manager) FenceSilent() (Decision, bool) {
	for _, key := range slices.SortedFunc(maps.Keys(m.sessions), compareMembers) {
		s := m.sessions[key]
		silent := m.now.Sub(s.lastContact)
		if s.lastContact.IsZero() || !m.now.After(m.fenceAt(s)) {
			continue
		}
		if key.kind == storageKind {
			b := m.image.Broker(key.id)
			if b == nil || b.Epoch != s.epoch || b.Fenced {
				continue
			}
			m.logger.Warn("fencing a storage node that missed its heartbeats", "node", key.id, "epoch", s.epoch, "silent", silent)
			return Decision{Records: m.fenceBroker(b)}, true
		}
		if records := m.fenceService(key, s, silent); len(records) > 0 {
			return Decision{Records: records}, true
		}
	}
	return Decision{}, false
}

func compareMembers(a, b memberKey) int {
	return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.id, b.id))
}
