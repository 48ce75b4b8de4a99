package streams

import (
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// Reconcile returns a member after one step towards its target assignment, or m itself if it cannot move.
func (g *Group) Reconcile(m *Member, reported Reported) *Member {
	revoking := m.State != membership.Stable && m.State != membership.Unreleased
	if m.ReconciledTo(g.TargetEpoch) || revoking && !reported.released(m.PendingRevocation) {
		return m
	}
	target := g.Target[m.ID]
	next := *m
	next.PreviousEpoch = m.Epoch

	// 1. Revoke first. The member reaches the target epoch only after it has confirmed that.
	next.Assigned, next.PendingRevocation = split(m.Assigned, target)
	if len(next.PendingRevocation) > 0 && !reported.released(next.PendingRevocation) {
		next.State = membership.Unrevoked
		if revoking {
			next.Epoch = min(m.Epoch+1, g.TargetEpoch)
		}
		return &next
	}

	// 2. Grant what other members have released.
	next.Epoch = g.TargetEpoch
	next.State = membership.Stable
	next.PendingRevocation = nil
	for task, want := range target {
		switch {
		case next.Assigned.Has(task, want.Role):
		case g.blocked(m, task, want.Role):
			next.State = membership.Unreleased
		case want.Role == Active:
			next.Assigned[task] = Grant{Role: Active, Since: g.TargetEpoch}
		default:
			next.Assigned[task] = want
		}
	}
	if grouprecord.Equal(next.Current(), m.Current()) {
		return m
	}
	return &next
}

// split divides an assignment into what a member keeps and what it must revoke. A task that only changes its role stays
// assigned throughout, so the client keeps its state stores open.
func split(assigned, target Tasks) (keep, revoke Tasks) {
	keep = Tasks{}
	revoke = Tasks{}
	for task, have := range assigned {
		switch want, wanted := target[task]; {
		case !wanted:
			revoke[task] = have
		case want.Role == Active:
			keep[task] = have // a replica keeps catching up until the active task is free
		case have.Role == Active:
			keep[task] = want
			revoke[task] = have
		default:
			keep[task] = want
		}
	}
	return keep, revoke
}

// blocked reports whether another member must release a task first: it is active only once, and a process holds it only once.
func (g *Group) blocked(m *Member, task Task, role Role) bool {
	for h := range g.holders[task] {
		if h.member != m.ID && (h.process == m.ProcessID || role == Active && h.role == Active) {
			return true
		}
	}
	return false
}
