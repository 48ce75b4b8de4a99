package consumer

import (
	"maps"
	"slices"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// EpochRecord stores the group epoch.
func (g *Group) EpochRecord(epoch int32, metadataHash int64) *grouprecord.Entry {
	return g.Record(g.Layout.Group, "", &grouprecord.ConsumerEpoch{Epoch: epoch, MetadataHash: metadataHash})
}

// RegexRecord stores the topics that match a regular expression.
func (g *Group) RegexRecord(expression string, r *Regex) *grouprecord.Entry {
	return g.Record(grouprecord.TypeConsumerRegex, expression, r)
}

// Tombstones delete the group.
func (g *Group) Tombstones() []*grouprecord.Entry {
	var extra []*grouprecord.Entry
	for _, expression := range slices.Sorted(maps.Keys(g.Resolved)) {
		extra = append(extra, g.Record(grouprecord.TypeConsumerRegex, expression, nil))
	}
	return g.TombstonesWith(append(extra, g.Record(grouprecord.TypeConsumerPartitions, "", nil))...)
}

// Apply changes the group by a record and returns the function that undoes the change.
func (g *Group) Apply(e *grouprecord.Entry) (undo func()) {
	if v, ok := e.Value.(*grouprecord.ConsumerEpoch); ok {
		return g.SetEpoch(v.Epoch, v.MetadataHash)
	}
	switch e.Type {
	case grouprecord.TypeConsumerPartitions:
		return membership.Set(&g.OutdatedPartitions, e.Value != nil)
	case grouprecord.TypeConsumerRegex:
		v, ok := e.Value.(*Regex)
		if ok {
			v = &Regex{Topics: membership.SortedSet(v.Topics), Version: v.Version, TimestampMs: v.TimestampMs}
		}
		return membership.Put(g.Resolved, e.Name, v, ok)
	}
	return g.ApplyCommon(e, g.index)
}

func (g *Group) index(m *Member, by int) {
	g.Counts.add(m, by)
	if by > 0 {
		g.own(m)
	} else {
		g.disown(m)
	}
}
