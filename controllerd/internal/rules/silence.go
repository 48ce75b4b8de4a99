package rules

import "time"

// hear renews a member's session. Its heartbeat also shows that this controller can be reached.
func (m *Manager) hear(s *session) {
	if !s.lastContact.IsZero() {
		s.pace = m.now.Sub(s.lastContact)
	}
	s.lastContact, m.heard = m.now, m.now
	for _, other := range m.sessions {
		if !other.disconnected.IsZero() && other.witnessed.IsZero() {
			other.witnessed = m.now
		}
	}
}

// CheckSilence keeps a controller that hears from nobody from fencing everybody: its own network, or a pause of its process, is the
// likelier cause. The members get a full session timeout from when the first one is heard again. Call it before each decision.
func (m *Manager) CheckSilence() {
	if m.now.Sub(m.heard) > m.settings.SilenceLimit() {
		m.noFencingBefore = m.now.Add(m.settings.SessionTimeout)
	}
}

// SilenceLimit is how long a controller hears from nobody before it suspects itself. If all members fall silent together, the first
// session expires one heartbeat interval short of the timeout, and this must come sooner.
func (s Settings) SilenceLimit() time.Duration { return s.SessionTimeout / 3 * 2 }

// fenceAt is when a member is fenced if it stays silent.
func (m *Manager) fenceAt(s *session) time.Time {
	at := s.lastContact.Add(m.settings.SessionTimeout)
	// A closed connection counts against a member only once another one has got through. The longer that took, the longer the
	// member's pauses between attempts have grown.
	if !s.witnessed.IsZero() {
		at = m.endAfterClose(s, s.witnessed.Add(s.witnessed.Sub(s.disconnected)))
	}
	return later(at, m.noFencingBefore)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
