package rules

import (
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/controllerd/internal/sessions"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// Sessions returns the members' sessions, for what the controller learns about them outside of requests.
func (m *Manager) Sessions() *sessions.Table { return m.sessions }

// holdsID reports whether a registration keeps a new incarnation from taking its id. In a single process it never does: the old
// incarnation died with the previous process.
func (m *Manager) holdsID(key metadata.Member, epoch int64) bool {
	s := m.sessions.Of(key)
	return !m.settings.SingleProcess && s != nil && s.Epoch == epoch && m.sessions.IsAlive(s, m.now)
}

// isShuttingDown reports whether a storage node gives its leaderships away in order to stop. That is not a drain, which moves its replicas.
func (m *Manager) isShuttingDown(b *metadata.Broker) bool {
	if b.InControlledShutdown && !b.Fenced {
		return true
	}
	s := m.sessions.Node(b.ID)
	return s != nil && s.Epoch == b.Epoch && s.Shutdown >= 0
}

// lowestActiveOffset returns the lowest offset that the storage nodes in service have applied.
func (m *Manager) lowestActiveOffset() int64 {
	lowest := int64(1<<63 - 1)
	for _, b := range m.image.Brokers() {
		if b.Fenced || m.isShuttingDown(b) {
			continue
		}
		if s := m.sessions.Node(b.ID); s != nil {
			lowest = min(lowest, s.Applied)
		}
	}
	return lowest
}

func (m *Manager) isFenced(key metadata.Member) bool {
	if key.Kind == metadata.Storage {
		b := m.image.Broker(key.ID)
		return b == nil || b.Fenced
	}
	s := m.image.Service(key.Kind, key.ID)
	return s == nil || s.Fenced
}

// NextExpiry is when the next session expires if its member stays silent; zero when there is none.
func (m *Manager) NextExpiry() time.Time {
	var next time.Time
	for member, end := range m.sessions.Deadlines {
		if !m.isFenced(member) && (next.IsZero() || end.Before(next)) {
			next = end
		}
	}
	return next
}

// FenceSilent fences one member whose session has expired, or removes a service that has been silent for a long time. It
// returns false if there is none.
func (m *Manager) FenceSilent() (Decision, bool) {
	deadlines := maps.Collect(m.sessions.Deadlines)
	for _, member := range slices.SortedFunc(maps.Keys(deadlines), metadata.Member.Compare) {
		if !m.now.After(deadlines[member]) {
			continue
		}
		s := m.sessions.Of(member)
		if member.Kind != metadata.Storage {
			if records := m.fenceService(member, s); len(records) > 0 {
				return Decision{Records: records}, true
			}
		} else if b := m.image.Broker(member.ID); b != nil && b.Epoch == s.Epoch && !b.Fenced {
			m.logger.Warn("fencing a storage node that missed its heartbeats", "node", b.ID, "epoch", s.Epoch, "silent", s.Silence(m.now))
			return Decision{Records: m.fenceBroker(b)}, true
		}
	}
	return Decision{}, false
}
