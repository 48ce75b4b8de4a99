package group

import (
	"cmp"
	"slices"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/membership"
)

// memberAlarms are the timeouts of a member of a modern group.
type memberAlarms struct {
	// revoke is the rebalance timeout of a revocation that began at member epoch revokeEpoch.
	session, revoke alarm
	revokeEpoch     int32
	// join and sync are the deadlines for JoinGroup and SyncGroup of a member that uses the classic protocol.
	join, sync alarm
}

// alarmsOf returns a member's timeouts, creating them on first use.
func (m *Machine) alarmsOf(g modernGroup, id string) *memberAlarms {
	if a := g.soft().alarms[id]; a != nil {
		return a
	}
	a := &memberAlarms{}
	g.soft().alarms[id] = a
	fence := func(reason string) func(time.Time, *Effects) {
		return func(now time.Time, out *Effects) {
			if g.Lookup(id) != nil && m.find(g.groupID()) == g {
				m.removeMembers(now, g, []string{id}, reason, out)
			}
		}
	}
	a.session.fire = fence("session timeout")
	a.join.fire = fence("no JoinGroup within the rebalance timeout")
	a.sync.fire = fence("no SyncGroup within the rebalance timeout")
	a.revoke.fire = func(now time.Time, out *Effects) {
		if mem := g.Lookup(id); mem != nil && mem.Epoch == a.revokeEpoch {
			fence("revocation not completed within the rebalance timeout")(now, out)
		}
	}
	return a
}

// forgetMember drops a member's soft state.
func (m *Machine) forgetMember(g modernGroup, id string) {
	if a := g.soft().alarms[id]; a != nil {
		for _, one := range []*alarm{&a.session, &a.revoke, &a.join, &a.sync} {
			m.alarms.cancel(one)
		}
		delete(g.soft().alarms, id)
	}
	if s, ok := g.(*streamsGroup); ok {
		s.forget(id)
		m.touch(s.ID)
	}
}

// resetSoftState brings soft state in line with the durable state after loading or a rollback.
func (m *Machine) resetSoftState(now time.Time, g modernGroup) {
	g.soft().hashed = nil
	for id := range g.soft().alarms {
		if g.Lookup(id) == nil {
			m.forgetMember(g, id)
		}
	}
	settings := m.settingsOf(g)
	// Alarms that are due together fire in the order in which they were set, which must not be random.
	for _, mem := range slices.SortedFunc(g.All, func(a, b *membership.Base) int { return cmp.Compare(a.ID, b.ID) }) {
		a := m.alarmsOf(g, mem.ID)
		if a.session.due.IsZero() {
			m.alarms.set(&a.session, now.Add(sessionTimeout(mem, settings)))
		}
		if mem.State == membership.Unrevoked && mem.Classic == nil && a.revoke.due.IsZero() {
			m.awaitRevocation(now, g, mem)
		}
	}
}

func sessionTimeout(mem *membership.Base, s Settings) time.Duration {
	if mem.Classic != nil {
		return millis(mem.Classic.SessionTimeoutMs)
	}
	return s.SessionTimeout
}

func millis(ms int32) time.Duration { return time.Duration(ms) * time.Millisecond }

// awaitRevocation starts a member's rebalance timeout.
func (m *Machine) awaitRevocation(now time.Time, g modernGroup, mem *membership.Base) {
	a := m.alarmsOf(g, mem.ID)
	a.revokeEpoch = mem.Epoch
	m.alarms.set(&a.revoke, now.Add(millis(mem.RebalanceTimeoutMs)))
}
