package membership

import (
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// Record returns a record of the group; a nil value makes it a tombstone.
func (h *Header) Record(recordType int16, name string, v grouprecord.Value) *grouprecord.Entry {
	return &grouprecord.Entry{Type: recordType, Group: h.ID, Name: name, Value: v}
}

// TargetEpochRecord marks the target assignment as that of the current group epoch.
func (h *Header) TargetEpochRecord(timestampMs int64) *grouprecord.Entry {
	return h.Record(h.Layout.Target, "", &grouprecord.TargetEpoch{Epoch: h.Epoch, TimestampMs: timestampMs})
}

// MemberTombstones delete a member.
func (h *Header) MemberTombstones(id string) []*grouprecord.Entry {
	return []*grouprecord.Entry{h.Record(h.Layout.Current, id, nil), h.Record(h.Layout.TargetMember, id, nil), h.Record(h.Layout.Member, id, nil)}
}

// MetadataRecord stores a member's metadata.
func (g *Group[M, P, A]) MetadataRecord(m P) *grouprecord.Entry {
	return g.Record(g.Layout.Member, m.Common().ID, m.Metadata())
}

// MetadataChanged reports whether a member is new or differs from the stored one in its metadata.
func (g *Group[M, P, A]) MetadataChanged(m P) bool {
	old := g.Members[m.Common().ID]
	return old == nil || !grouprecord.Equal(old.Metadata(), m.Metadata())
}

// CurrentRecord stores a member's epoch and current assignment.
func (g *Group[M, P, A]) CurrentRecord(m P) *grouprecord.Entry {
	return g.Record(g.Layout.Current, m.Common().ID, m.Current())
}

// TargetRecord stores a member's target assignment.
func (g *Group[M, P, A]) TargetRecord(id string, target A) *grouprecord.Entry {
	return g.Record(g.Layout.TargetMember, id, target.Encode())
}

// TargetRecords store the target assignment of the current group epoch. Unchanged members are not written again.
func (g *Group[M, P, A]) TargetRecords(target map[string]A, timestampMs int64) []*grouprecord.Entry {
	var list []*grouprecord.Entry
	for _, id := range slices.Sorted(maps.Keys(g.Members)) {
		if old, ok := g.Target[id]; !ok || !old.Equal(target[id]) {
			list = append(list, g.TargetRecord(id, target[id]))
		}
	}
	return append(list, g.TargetEpochRecord(timestampMs))
}

// TombstonesWith delete the group, in the order that Kafka's loader requires. Extra are the tombstones specific to its type.
func (g *Group[M, P, A]) TombstonesWith(extra ...*grouprecord.Entry) []*grouprecord.Entry {
	var list []*grouprecord.Entry
	ids := slices.Sorted(maps.Keys(g.Members))
	each := func(recordType int16) {
		for _, id := range ids {
			list = append(list, g.Record(recordType, id, nil))
		}
	}
	each(g.Layout.Current)
	each(g.Layout.TargetMember)
	list = append(list, g.Record(g.Layout.Target, "", nil))
	each(g.Layout.Member)
	return append(append(list, extra...), g.Record(g.Layout.Group, "", nil))
}
