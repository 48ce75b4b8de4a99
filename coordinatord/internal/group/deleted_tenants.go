package group

import (
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
)

// removeDeletedTenants deletes the groups of deleted tenants with their offsets. It comes back until none is left, because members have
// to go first, and a write can fail. The share coordinator drops their state itself.
func (m *Machine) removeDeletedTenants(now time.Time, out *Effects) {
	out.Split()
	deleted := 0
	for id, s := range m.groups {
		if !metadata.OfDeletedTenant(m.image, id) {
			continue
		}
		m.alarms.set(&m.tenantRemoval, now.Add(fencePause))
		switch g := s.newest; {
		case g == nil:
		case g.Size() > 0:
			m.fence(now, s)
		case g.isEmpty() && !awaitsMember(g):
			m.deleteWithOffsets(now, g, out)
			deleted++
		}
	}
	if deleted > 0 {
		m.config.Logger.Info("deleting the groups and offsets of deleted tenants", "groups", deleted)
	}
}
