package group

import (
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// This file fences the members that a group had in a recovery point. Such a member may have outlived the lost cluster, with a
// position beyond the end of the restored log. New records reuse those offsets, so its commit would make the group skip them. Once
// removed, it has to join again, and then starts from the group's committed offsets.

const (
	// fencedAtOnce keeps the removal of a large group's members within the size of a batch.
	fencedAtOnce = 100
	// fencePause follows a removal that could not be written.
	fencePause  = time.Second
	fenceReason = "the cluster was restored from a recovery point, or the group's tenant was deleted or has ended a trial"
)

// fenceRestoredGroups begins to remove the members of the groups that have not changed since before the cluster's restore. The removal
// is such a change, so later loads leave the new members alone.
func (m *Machine) fenceRestoredGroups(now time.Time) {
	restoredMs := metadata.ClusterRestore(m.image).SinceMs
	if restoredMs == 0 {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(m.groups)) {
		s := m.groups[id]
		if s.newest != nil && s.newest.Size() > 0 && s.changedMs < restoredMs {
			m.fence(now, s)
		}
	}
}

// fence refuses a group's commits at once, and removes its members at a time.
func (m *Machine) fence(at time.Time, s *slot) {
	if s.fencing == nil {
		s.fencing = &alarm{fire: func(now time.Time, out *Effects) { m.removeFenced(now, s, out) }}
	}
	m.alarms.set(s.fencing, at)
}

func (m *Machine) isFenced(group string) bool {
	s := m.groups[group]
	return s != nil && s.fencing != nil
}

func (m *Machine) removeFenced(now time.Time, s *slot, out *Effects) {
	s.fencing = nil
	if s.newest == nil || s.newest.Size() == 0 {
		return
	}
	switch g := s.newest.(type) {
	case *Group:
		// The members stay removed even if the group's record cannot be written.
		for _, mem := range slices.Clone(g.order) {
			m.remove(g, mem, out)
		}
		m.rebalance(now, g, fenceReason, out)
	case modernGroup:
		var ids []string
		for mem := range g.All {
			ids = append(ids, mem.ID)
		}
		slices.Sort(ids)
		if len(ids) > fencedAtOnce {
			ids = ids[:fencedAtOnce]
			m.fence(now, s)
		}
		m.removeMembers(now, g, ids, fenceReason, out)
		// A rollback brings the members back.
		out.Records()[0].settled = func(now time.Time, reason errcode.Code, _ *Effects) {
			if reason != errcode.None {
				m.fence(now.Add(fencePause), s)
			}
		}
	}
}
