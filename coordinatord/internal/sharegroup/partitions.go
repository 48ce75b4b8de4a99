package sharegroup

import (
	"slices"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Partitions tracks a group's share state by topic id. A partition is listed before its state is created and until its state
// is deleted, so a crash between the two logs never leaves state that nobody knows about.
type Partitions map[uuid.UUID]Topic

// Topic is the progress of one topic. Its lists are sorted and immutable.
type Topic struct {
	Name                      string
	Initializing, Initialized []int32
	Deleting                  bool
}

// BeginInitializing lists partitions whose state is about to be created or reset.
func (p Partitions) BeginInitializing(topic *metadata.Topic, partitions []int32) {
	t := p[topic.ID]
	p[topic.ID] = Topic{Name: topic.Name, Initializing: union(t.Initializing, partitions), Initialized: t.Initialized}
}

// FinishInitializing makes partitions assignable, unless their topic has been dropped since.
func (p Partitions) FinishInitializing(topic uuid.UUID, partitions []int32) {
	if t, ok := p[topic]; ok {
		t.Initializing = without(t.Initializing, union(partitions, nil))
		t.Initialized = union(t.Initialized, partitions)
		p[topic] = t
	}
}

// Count returns how many partitions have state or are about to.
func (p Partitions) Count() (n int64) {
	for _, t := range p {
		n += int64(len(t.Initialized) + len(without(t.Initializing, t.Initialized)))
	}
	return n
}

// Uninitialized returns the partitions of a topic that have no confirmed state.
func (p Partitions) Uninitialized(topic *metadata.Topic) []int32 {
	var missing []int32
	initialized := p[topic.ID].Initialized
	for n := range int32(len(topic.Partitions)) {
		if _, found := slices.BinarySearch(initialized, n); !found {
			missing = append(missing, n)
		}
	}
	return missing
}

// PartitionsRecord stores a new version of g.Partitions.
func (g *Group) PartitionsRecord(p Partitions) *grouprecord.Entry {
	v := &grouprecord.SharePartitions{}
	for _, id := range assignor.SortedTopics(p) {
		t := p[id]
		if len(t.Initializing) > 0 {
			v.Initializing = append(v.Initializing, grouprecord.ShareTopic{ID: id, Name: t.Name, Partitions: t.Initializing})
		}
		if len(t.Initialized) > 0 {
			v.Initialized = append(v.Initialized, grouprecord.ShareTopic{ID: id, Name: t.Name, Partitions: t.Initialized})
		}
		if t.Deleting {
			v.Deleting = append(v.Deleting, grouprecord.DeletingTopic{ID: id, Name: t.Name})
		}
	}
	return g.Record(grouprecord.TypeSharePartitions, "", v)
}

func decodePartitions(value grouprecord.Value) Partitions {
	p := Partitions{}
	v, ok := value.(*grouprecord.SharePartitions)
	if !ok {
		return p
	}
	for _, t := range v.Deleting {
		p[t.ID] = Topic{Name: t.Name, Deleting: true}
	}
	for _, t := range v.Initializing {
		p[t.ID] = Topic{Name: t.Name, Initializing: union(t.Partitions, nil)}
	}
	for _, t := range v.Initialized {
		p[t.ID] = Topic{Name: t.Name, Initializing: p[t.ID].Initializing, Initialized: union(t.Partitions, nil)}
	}
	return p
}

func union(a, b []int32) []int32 {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

func without(list, sorted []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(n int32) bool {
		_, found := slices.BinarySearch(sorted, n)
		return found
	})
}
