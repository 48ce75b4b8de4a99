// Package assignor computes target assignments of partitions: uniform and range for consumer groups, simple for share groups.
//
// It owns the two algorithms. It must never know what members have at the moment, look anything up, or keep state: the same
// group returns the same assignment.
package assignor

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// ErrUnknownTopic means that a member is subscribed to a topic whose partitions are not known.
var ErrUnknownTopic = errors.New("members are subscribed to a topic that does not exist")

// Partitions maps topics to sorted, non-empty sets of partitions.
type Partitions map[uuid.UUID][]int32

// Equal reports whether two assignments are the same.
func (p Partitions) Equal(other Partitions) bool {
	return maps.EqualFunc(p, other, func(a, b []int32) bool { return slices.Equal(a, b) })
}

// Encode returns the value of a target assignment record.
func (p Partitions) Encode() grouprecord.Value {
	return &grouprecord.TargetPartitions{Topics: p.List()}
}

// Decode reads the value of a target assignment record.
func (Partitions) Decode(value grouprecord.Value) Partitions {
	if v, ok := value.(*grouprecord.TargetPartitions); ok {
		return FromList(v.Topics)
	}
	return nil
}

// List returns the partitions as records store them.
func (p Partitions) List() []grouprecord.TopicPartitions {
	list := make([]grouprecord.TopicPartitions, 0, len(p))
	for _, topic := range SortedTopics(p) {
		list = append(list, grouprecord.TopicPartitions{TopicID: topic, Partitions: p[topic]})
	}
	return list
}

// FromList is the inverse of List.
func FromList(list []grouprecord.TopicPartitions) Partitions {
	p := make(Partitions, len(list))
	for _, t := range list {
		if len(t.Partitions) > 0 {
			p[t.TopicID] = slices.Sorted(slices.Values(t.Partitions))
		}
	}
	return p
}

// SortedTopics returns the keys of a map in ascending order.
func SortedTopics[V any](m map[uuid.UUID]V) []uuid.UUID {
	return slices.SortedFunc(maps.Keys(m), compareIDs)
}

// Member is a member of a group as assignors see it.
type Member struct {
	ID         string
	InstanceID *string
	// Topics are those that it subscribes to and that exist.
	Topics map[uuid.UUID]struct{}
	// Target is what it was to have before.
	Target Partitions
}

// Group is the input of an assignor.
type Group struct {
	// Members are in the order in which, of those with equal rights, they are served.
	Members []Member
	// Homogeneous means that all members subscribe to the same topics.
	Homogeneous bool
	// PartitionCount returns the number of partitions of each subscribed topic.
	PartitionCount map[uuid.UUID]int
}

// Assignor computes a target assignment by member id. Members that get nothing may be omitted.
type Assignor func(g Group) (map[string]Partitions, error)

// The names of the assignors.
const (
	Uniform = "uniform"
	Range   = "range"
)

// ByName returns an assignor, nil when there is none of that name.
func ByName(name string) Assignor {
	switch name {
	case Uniform:
		return assignUniform
	case Range:
		return assignRange
	}
	return nil
}

// subscribers lists for each topic the indexes of the members that subscribe to it, and the topics in order.
func (g *Group) subscribers() (topics []uuid.UUID, byTopic map[uuid.UUID][]int, err error) {
	byTopic = map[uuid.UUID][]int{}
	for i := range g.Members {
		for id := range g.Members[i].Topics {
			if _, ok := g.PartitionCount[id]; !ok {
				return nil, nil, fmt.Errorf("%w: %s", ErrUnknownTopic, id)
			}
			byTopic[id] = append(byTopic[id], i)
		}
	}
	return slices.SortedFunc(maps.Keys(byTopic), compareIDs), byTopic, nil
}

func compareIDs(a, b uuid.UUID) int { return slices.Compare(a[:], b[:]) }

// assignRange gives each member a range of every topic that it subscribes to, so that topics with equal numbers of partitions
// go together. Static members come first: they keep their place when they come back.
func assignRange(g Group) (map[string]Partitions, error) {
	members := slices.Clone(g.Members)
	slices.SortFunc(members, func(a, b Member) int {
		switch {
		case a.InstanceID != nil && b.InstanceID != nil:
			return cmp.Compare(*a.InstanceID, *b.InstanceID)
		case a.InstanceID != nil:
			return -1
		case b.InstanceID != nil:
			return 1
		}
		return cmp.Compare(a.ID, b.ID)
	})
	sorted := Group{Members: members, PartitionCount: g.PartitionCount}
	topics, subscribers, err := sorted.subscribers()
	if err != nil {
		return nil, err
	}
	out := make(map[string]Partitions, len(members))
	for _, id := range topics {
		n := g.PartitionCount[id]
		takers := subscribers[id]
		share := n / len(takers)
		extra := n % len(takers)
		next := 0
		for k, i := range takers {
			size := share
			if k < extra {
				size++
			}
			if size > 0 {
				give(out, members[i].ID, id, next, next+size)
			}
			next += size
		}
	}
	return out, nil
}

// give adds the partitions from start to before end.
func give(out map[string]Partitions, member string, topic uuid.UUID, start, end int) {
	if out[member] == nil {
		out[member] = Partitions{}
	}
	list := make([]int32, 0, end-start)
	for p := start; p < end; p++ {
		list = append(list, int32(p))
	}
	out[member][topic] = list
}
