// Package streams is the state of a streams group (KIP-1071): its topology, the internal topics and tasks that follow from
// it, the sticky task assignor, and the reconciliation of members with the target assignment.
//
// It owns that state and the records that change it. It must never create a topic, keep timers or do IO.
package streams

import (
	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// NotReady is the state of a group whose topics are missing or wrongly partitioned.
const NotReady = "NotReady"

// Group is the state that a streams group's records describe. Only Apply changes it.
type Group struct {
	membership.Group[Member, *Member, Tasks]
	// Topology is never nil; its epoch is grouprecord.NoEpoch until the first member has sent one.
	Topology *Topology
	// Metadata is the value of the group's last epoch record.
	Metadata grouprecord.StreamsEpoch
	// holders indexes assigned tasks and those pending revocation.
	holders map[Task]map[holder]int
}

type holder struct {
	member, process string
	role            Role
}

// New returns a group without members or topology.
func New(id string) *Group {
	return &Group{
		Group:    membership.NewGroup[Member, *Member, Tasks](grouprecord.StreamsGroup, id),
		Topology: NewTopology(grouprecord.StreamsTopology{Epoch: grouprecord.NoEpoch}),
		Metadata: grouprecord.StreamsEpoch{ValidatedTopologyEpoch: grouprecord.NoEpoch},
		holders:  map[Task]map[holder]int{},
	}
}

// Apply changes the group by a record and returns the function that undoes the change.
func (g *Group) Apply(e *grouprecord.Entry) (undo func()) {
	switch v := e.Value.(type) {
	case *grouprecord.StreamsEpoch:
		undoEpoch := g.SetEpoch(v.Epoch, v.MetadataHash)
		undoMetadata := membership.Set(&g.Metadata, *v)
		return func() { undoMetadata(); undoEpoch() }
	case *grouprecord.StreamsTopology:
		return membership.Set(&g.Topology, NewTopology(*v))
	}
	if e.Type == grouprecord.TypeStreamsTopology {
		return membership.Set(&g.Topology, NewTopology(grouprecord.StreamsTopology{Epoch: grouprecord.NoEpoch}))
	}
	return g.ApplyCommon(e, g.index)
}

func (g *Group) index(m *Member, by int) {
	for _, tasks := range []Tasks{m.Assigned, m.PendingRevocation} {
		for task, grant := range tasks {
			if g.holders[task] == nil {
				g.holders[task] = map[holder]int{}
			}
			membership.Count(g.holders[task], holder{m.ID, m.ProcessID, grant.Role}, by)
			if len(g.holders[task]) == 0 {
				delete(g.holders, task)
			}
		}
	}
}

// EpochRecord stores the group epoch and keeps the rest of g.Metadata.
func (g *Group) EpochRecord(epoch int32, metadataHash int64) *grouprecord.Entry {
	v := g.Metadata
	v.Epoch = epoch
	v.MetadataHash = metadataHash
	return g.Record(g.Layout.Group, "", &v)
}

// TopologyRecord stores the topology.
func (g *Group) TopologyRecord(t grouprecord.StreamsTopology) *grouprecord.Entry {
	return g.Record(grouprecord.TypeStreamsTopology, "", &t)
}

// Tombstones delete the group.
func (g *Group) Tombstones() []*grouprecord.Entry {
	return g.TombstonesWith(g.Record(grouprecord.TypeStreamsTopology, "", nil))
}

// State returns the group's state.
func (g *Group) State() string {
	if len(g.Members) > 0 && g.Metadata.ValidatedTopologyEpoch != g.Topology.Epoch {
		return NotReady
	}
	return g.Group.State()
}

// Topics returns the sorted names of the source and internal topics.
func (g *Group) Topics() []string { return g.Topology.required }

// SubscribedTo reports whether members consume a topic.
func (g *Group) SubscribedTo(topic string) bool {
	return len(g.Members) > 0 && g.Topology.readers[topic] != nil
}

// AssignedSince returns the member epoch at which a member got the active task that reads a partition.
func (g *Group) AssignedSince(memberID string, _ uuid.UUID, p kafka.TopicPartition) (int32, bool) {
	m := g.Members[memberID]
	for _, s := range g.Topology.readers[p.Topic] {
		for _, tasks := range []Tasks{m.Assigned, m.PendingRevocation} {
			if task := (Task{s.SubtopologyID, p.Partition}); tasks.Has(task, Active) {
				return tasks[task].Since, true
			}
		}
	}
	return 0, false
}
