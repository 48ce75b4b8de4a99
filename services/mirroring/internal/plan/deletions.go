package plan

import (
	"maps"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file decides what a link does about the topics that its tenants delete at the source.

// Deletions is what a round knows of them.
type Deletions struct {
	// Topics has all that the source lists.
	Topics map[string]SourceTopic
	// Listed has the copied tenants that the source has listed in this round.
	Listed map[tenant.Prefix]bool
	// Now is the cluster's time. It is zero while that is in doubt, and nothing is then deleted for its age.
	Now time.Time
}

// Missing returns the mirrors of whole tenants whose topics the source does not list. The source must say whether it has deleted them. Those
// that have stopped for want of that word stay as they are.
func (d Deletions) Missing(mirrors Mirrors) Mirrors {
	return mirrors.Where(func(m Mirror) bool {
		return m.IsMirror() && m.WithTenant && m.SourceID != "" && d.Topics[m.Local.Name].ID != m.SourceID && !m.HasLostSource()
	})
}

// Changes returns what follows for the mirrors whose deletion the source has just confirmed, and for the deleted copies.
func (d Deletions) Changes(confirmed, copies Mirrors) (changes []mirror.Change) {
	if len(confirmed)+len(copies) == 0 {
		return nil
	}
	// Two topics cannot both exist if their names differ only in dots and underscores.
	unified := func(name string) string { return strings.ReplaceAll(name, ".", "_") }
	idOfName := map[string]string{}
	for name, t := range d.Topics {
		idOfName[unified(name)] = t.ID
	}
	for _, m := range slices.Concat(slices.Collect(maps.Values(confirmed)), slices.Collect(maps.Values(copies))) {
		id := idOfName[unified(m.Local.Name)]
		isListed := d.Listed[tenant.PrefixOf(m.Local.Name)]
		isOld := m.IsDeletedCopy() && d.Now.After(time.UnixMilli(m.DeletedMs).Add(mirror.DeletedCopyTime))
		c := m.Change(mirror.FollowDeletion)
		c.SourceID = m.SourceID
		c.Delete = isListed && (id != "" || isOld)
		switch {
		case m.IsDeletedCopy() && id == m.SourceID: // The source was restored to a time before the deletion.
			changes = append(changes, m.resumption())
		case c.Delete || !m.IsDeletedCopy():
			changes = append(changes, c)
		}
	}
	return changes
}

// resumption lets all partitions go on. The copier then finds out whether the source still has their records.
func (m Mirror) resumption() mirror.Change {
	c := m.Change(mirror.Resync)
	for number := range int32(len(m.Local.Partitions)) {
		c.Partitions = append(c.Partitions, mirror.PartitionChange{Number: number})
	}
	return c
}
