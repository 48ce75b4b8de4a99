package sessions

import (
	"cmp"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
)

const (
	// reconnectTime is how late the next heartbeat may be after a service's connection has closed. A killed process's connection
	// closes long before its session expires.
	reconnectTime = time.Second
	// minHeartbeatGap is the least silence that makes a member, and not a path, the likely reason for a report that it cannot be
	// reached. It is less than a caller takes to make one.
	minHeartbeatGap = 4 * time.Second
)

// Hear renews a member's session. Its heartbeat also shows that this controller can be reached.
func (t *Table) Hear(s *Session, now time.Time) {
	if !s.lastContact.IsZero() {
		s.pace = s.Silence(now)
	}
	s.lastContact = now
	t.heard = now
	for _, other := range t.all {
		if !other.disconnected.IsZero() && other.witnessed.IsZero() {
			other.witnessed = now
		}
	}
}

// CheckSilence keeps a controller that hears from nobody from fencing everybody: its own network, or a pause of its process, is the
// likelier cause. The members get a full session timeout from when the first one is heard again. Call it before each decision.
func (t *Table) CheckSilence(now time.Time) {
	if now.Sub(t.heard) > SilenceLimit(t.timeout) {
		t.noFencingBefore = now.Add(t.timeout)
	}
}

// SilenceLimit is how long a controller hears from nobody before it suspects itself. If all members fall silent together, the first
// session expires one heartbeat interval short of the timeout, and this must come sooner.
func SilenceLimit(timeout time.Duration) time.Duration { return timeout / 3 * 2 }

// IsAlive reports whether a member has sent a heartbeat, and its session has not expired since.
func (t *Table) IsAlive(s *Session, now time.Time) bool {
	return !s.lastContact.IsZero() && !now.After(t.end(s, s.disconnected))
}

// IsAwaited reports whether a member has lately registered, and has yet to send a heartbeat.
func (t *Table) IsAwaited(s *Session, now time.Time) bool {
	return s.lastContact.IsZero() && now.Sub(s.created) <= t.timeout
}

// IsQuiet reports whether a member has missed a heartbeat.
func (t *Table) IsQuiet(member metadata.Member, now time.Time) bool {
	s := t.all[member]
	return s != nil && s.Silence(now) > max(minHeartbeatGap, 2*t.heartbeatInterval)
}

// Succeeds reports whether a session began after another one had fallen silent.
func (t *Table) Succeeds(s, silent *Session) bool {
	if silent.lastContact.IsZero() {
		return s.created.After(silent.created.Add(t.timeout))
	}
	if silent.lastContact.Equal(silent.created) {
		// Only New has assumed a heartbeat. The member was silent before this controller began, as in a start of the whole cluster.
		return s.created.After(silent.created)
	}
	return s.created.After(cmp.Or(silent.disconnected, silent.lastContact.Add(t.heartbeatInterval)))
}

// Deadlines returns when each member is due to be fenced if it stays silent. One that was never heard is fenced already, and may be
// due to be forgotten.
func (t *Table) Deadlines(yield func(metadata.Member, time.Time) bool) {
	for member, s := range t.all {
		// A closed connection counts against a member only once another one has got through. The longer that took, the longer
		// the member's pauses between attempts have grown.
		var closed time.Time
		if !s.witnessed.IsZero() {
			closed = s.witnessed.Add(s.witnessed.Sub(s.disconnected))
		}
		end := s.created.Add(t.timeout)
		if !s.lastContact.IsZero() {
			end = t.end(s, closed)
		}
		if !yield(member, later(end, t.noFencingBefore)) {
			return
		}
	}
}

// end is when a session expires, given when its connection closed, if it did. It then still waits for the next heartbeat, because a
// member behind a proxy does not learn that the proxy's connection has closed.
func (t *Table) end(s *Session, closed time.Time) time.Time {
	due := s.lastContact.Add(max(s.pace, t.heartbeatInterval))
	early := later(due, closed).Add(reconnectTime)
	if !closed.IsZero() && s.Silence(early) < t.timeout {
		return early
	}
	return s.lastContact.Add(t.timeout)
}

func later(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
