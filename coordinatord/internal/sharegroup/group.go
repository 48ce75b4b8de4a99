// Package sharegroup is the state of a share group (KIP-932): its members, their assignments, and the partitions for which
// the group has state in __share_group_state.
//
// It owns that state and the records that change it. It must never know about record locks or start offsets, keep timers
// or do IO.
package sharegroup

import (
	"maps"
	"slices"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// Member is a member of a share group.
type Member struct {
	membership.Base
	// Topics is the sorted set of subscribed names.
	Topics   []string
	Assigned assignor.Partitions
}

// Metadata implements membership.Member.
func (m *Member) Metadata() grouprecord.Value {
	return &grouprecord.ShareMember{RackID: m.RackID, ClientID: m.ClientID, ClientHost: m.ClientHost, Topics: m.Topics}
}

// Current implements membership.Member.
func (m *Member) Current() grouprecord.Value {
	return &grouprecord.ShareCurrent{Epoch: m.Epoch, PreviousEpoch: m.PreviousEpoch, Assigned: m.Assigned.List()}
}

// Load implements membership.Member.
func (m *Member) Load(value grouprecord.Value) {
	switch v := value.(type) {
	case *grouprecord.ShareMember:
		m.RackID = v.RackID
		m.ClientID = v.ClientID
		m.ClientHost = v.ClientHost
		m.Topics = membership.SortedSet(v.Topics)
	case *grouprecord.ShareCurrent:
		m.Epoch = v.Epoch
		m.PreviousEpoch = v.PreviousEpoch
		m.Assigned = assignor.FromList(v.Assigned)
	default:
		m.Assigned = nil
	}
}

// Group is the state that a share group's records describe. Only Apply changes it.
type Group struct {
	membership.Group[Member, *Member, assignor.Partitions]
	// Partitions is replaced as a whole, never modified.
	Partitions  Partitions
	subscribers map[string]int
}

// New returns a group without members.
func New(id string) *Group {
	return &Group{
		Group:      membership.NewGroup[Member, *Member, assignor.Partitions](grouprecord.ShareGroup, id),
		Partitions: Partitions{}, subscribers: map[string]int{},
	}
}

// Apply changes the group by a record and returns the function that undoes the change.
func (g *Group) Apply(e *grouprecord.Entry) (undo func()) {
	if v, ok := e.Value.(*grouprecord.ShareEpoch); ok {
		return g.SetEpoch(v.Epoch, v.MetadataHash)
	}
	if e.Type == grouprecord.TypeSharePartitions {
		return membership.Set(&g.Partitions, decodePartitions(e.Value))
	}
	return g.ApplyCommon(e, func(m *Member, by int) {
		g.subscribers = membership.CountAll(g.subscribers, m.Topics, by)
	})
}

// EpochRecord stores the group epoch.
func (g *Group) EpochRecord(epoch int32, metadataHash int64) *grouprecord.Entry {
	return g.Record(g.Layout.Group, "", &grouprecord.ShareEpoch{Epoch: epoch, MetadataHash: metadataHash})
}

// Tombstones delete the group.
func (g *Group) Tombstones() []*grouprecord.Entry {
	return g.TombstonesWith(g.Record(grouprecord.TypeSharePartitions, "", nil))
}

// State returns Empty or Stable: members of a share group never wait for each other.
func (g *Group) State() string {
	if len(g.Members) == 0 {
		return membership.GroupEmpty
	}
	return membership.GroupStable
}

// Topics returns the sorted names of all subscribed topics.
func (g *Group) Topics() []string { return slices.Sorted(maps.Keys(g.subscribers)) }

// SubscribedTo reports whether any member subscribes to a topic.
func (g *Group) SubscribedTo(topic string) bool { return g.subscribers[topic] > 0 }

// assignable returns the initialized partitions of subscribed topics.
func (g *Group) assignable(image metadata.Reader) assignor.Partitions {
	p := assignor.Partitions{}
	for id, t := range g.Partitions {
		topic := metadata.ReadByGroup(image, g.ID).Topic(id) // A topic that is shared again may have another name.
		if len(t.Initialized) > 0 && topic != nil && g.SubscribedTo(topic.Name) {
			p[id] = t.Initialized
		}
	}
	return p
}

// HasUnassigned reports whether the target assignment leaves out partitions that are ready to be consumed.
func (g *Group) HasUnassigned(image metadata.Reader) bool {
	for topic, partitions := range g.assignable(image) {
		var assigned []int32
		for _, target := range g.Target {
			assigned = append(assigned, target[topic]...)
		}
		slices.Sort(assigned)
		if len(without(partitions, assigned)) > 0 {
			return true
		}
	}
	return false
}

// Assign computes a target assignment.
func (g *Group) Assign(image metadata.Reader) map[string]assignor.Partitions {
	var members []assignor.Member
	for _, m := range g.AssignmentOrder() {
		members = append(members, assignor.Member{ID: m.ID, Topics: membership.IDs(image, m.Topics), Target: g.Target[m.ID]})
	}
	return assignor.AssignShared(members, g.assignable(image))
}

// Reconcile returns a member with its target assignment, cut to its subscription. Partitions are shared, so nothing has
// to be revoked first.
func (g *Group) Reconcile(image metadata.Reader, m Member) *Member {
	if m.Epoch != g.TargetEpoch {
		m.Epoch, m.PreviousEpoch = g.TargetEpoch, m.Epoch
	}
	m.Assigned = assignor.Partitions{}
	for topic := range membership.IDs(image, m.Topics) {
		if partitions := g.Target[m.ID][topic]; partitions != nil {
			m.Assigned[topic] = partitions
		}
	}
	return &m
}
