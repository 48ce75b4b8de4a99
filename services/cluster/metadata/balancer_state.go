package metadata

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// BalancerState reads what operators have asked of the balancer, and which moves it has started.
type BalancerState struct{ image Reader }

// BalancerOf returns the balancer's state in an image.
func BalancerOf(image Reader) BalancerState { return BalancerState{image} }

// BalancerEntry is the place of one fact in that state.
type BalancerEntry struct{ resource, key string }

func (e BalancerEntry) record(value string) metarecord.Record {
	return ResourceBalancer.record(e.resource, e.key, &value)
}

// Removal returns the record that removes the entry.
func (e BalancerEntry) Removal() metarecord.Record {
	return ResourceBalancer.record(e.resource, e.key, nil)
}

func (s BalancerState) resource(name string) map[string]string {
	return s.image.Config(ResourceBalancer, name)
}

func (s BalancerState) value(e BalancerEntry) (string, bool) {
	value, ok := s.resource(e.resource)[e.key]
	return value, ok
}

// Has reports whether an entry exists.
func (s BalancerState) Has(e BalancerEntry) bool {
	_, ok := s.value(e)
	return ok
}

// IsStored reports whether a record of the balancer's state would change nothing.
func (s BalancerState) IsStored(record metarecord.Record) bool {
	r := record.(*metarecord.ConfigRecord)
	value, exists := s.value(BalancerEntry{r.ResourceName, r.Name})
	if r.Value == nil {
		return !exists
	}
	return exists && value == *r.Value
}

// SameAround reports whether two states agree on all that is stored with an entry: on the cluster, or on the entry's topic.
func (s BalancerState) SameAround(other BalancerState, e BalancerEntry) bool {
	return maps.Equal(s.resource(e.resource), other.resource(e.resource))
}

// SameRequests reports whether two states agree on the cluster: the pause, the request to balance, and the marks of nodes.
func (s BalancerState) SameRequests(other BalancerState) bool {
	return s.SameAround(other, PauseEntry())
}

// SameTopic reports whether two states agree on a topic.
func (s BalancerState) SameTopic(other BalancerState, id uuid.UUID) bool {
	return s.SameAround(other, PinsEntry(id))
}

func clusterEntry(key string) BalancerEntry { return BalancerEntry{balance.ClusterResource, key} }

// InitialMode returns the default of balancer.mode, which is chosen when a cluster is created. It is empty in older clusters.
func (s BalancerState) InitialMode() balance.Mode {
	mode, _ := s.value(clusterEntry(balance.InitialModeKey))
	return balance.Mode(mode)
}

// InitialModeRecord sets what InitialMode returns.
func InitialModeRecord(mode balance.Mode) metarecord.Record {
	return clusterEntry(balance.InitialModeKey).record(string(mode))
}

// PauseEntry exists while the balancer is paused.
func PauseEntry() BalancerEntry { return clusterEntry(balance.PausedKey) }

// PauseRecord pauses the balancer.
func PauseRecord() metarecord.Record { return PauseEntry().record("") }

// AskedEntry exists from an operator's request to balance until the cluster is at rest.
func AskedEntry() BalancerEntry { return clusterEntry(balance.AskedKey) }

// AskedRecord stores a request to balance some topics, or all if it names none.
func AskedRecord(topics []string) metarecord.Record {
	return AskedEntry().record(strings.Join(topics, ","))
}

// AskedTopics returns the topics to which that request is limited, if any.
func (s BalancerState) AskedTopics() []string {
	names, _ := s.value(AskedEntry())
	if names == "" {
		return nil
	}
	return strings.Split(names, ",")
}

// NodeMark is something that the balancer knows of a node.
type NodeMark string

const (
	// Leaving is on a node that is being drained.
	Leaving NodeMark = balance.LeavingPrefix
	// Filling is on a node that has yet to get its share of the replicas, because it is new or was rebuilt around.
	Filling NodeMark = balance.FillingPrefix
	// Demoted is on a node that is to lead only where no other can.
	Demoted NodeMark = balance.DemotedPrefix
)

// Entry returns the entry that exists while a node has the mark.
func (m NodeMark) Entry(node int32) BalancerEntry {
	return clusterEntry(balance.NodeKey(string(m), node))
}

// Record puts the mark on a node.
func (m NodeMark) Record(node int32) metarecord.Record { return m.Entry(node).record("") }

// LeavingRecord marks a node as Leaving, and stores what LeavingBy returns.
func LeavingRecord(node int32, by string) metarecord.Record { return Leaving.Entry(node).record(by) }

// LeavingBy reports whether a node is marked as leaving, and by whom.
func LeavingBy(image Reader, node int32) (by string, leaving bool) {
	return BalancerOf(image).value(Leaving.Entry(node))
}

// IsDemoted reports whether an operator wants a node to lead only where no other can.
func IsDemoted(image Reader, node int32) bool { return BalancerOf(image).Has(Demoted.Entry(node)) }

// Marked returns the nodes that have a mark, in a fixed order.
func (s BalancerState) Marked(m NodeMark) (nodes []int32) {
	for _, key := range slices.Sorted(maps.Keys(s.resource(balance.ClusterResource))) {
		if number, isMark := strings.CutPrefix(key, string(m)); isMark {
			id, _ := strconv.ParseInt(number, 10, 32) // Entry has written it.
			nodes = append(nodes, int32(id))
		}
	}
	return nodes
}

// BalancedTopic is what the balancer knows of a topic.
type BalancedTopic struct {
	// TargetReplicas is the replication factor that the topic is on its way to; 0 for none.
	TargetReplicas int
	// Rebuilding means that the balancer has set that target itself, when it removed a lost replica.
	Rebuilding bool
	// Pins are the partitions whose replicas an operator has placed.
	Pins balance.PartitionSet
}

// Topic returns the state of a topic, which is zero for most.
func (s BalancerState) Topic(id uuid.UUID) BalancedTopic {
	stored := s.resource(id.String())
	target, _ := strconv.Atoi(stored[balance.ReplicasKey]) // It is 0 without a number.
	_, rebuilding := stored[balance.RebuildingKey]
	return BalancedTopic{TargetReplicas: target, Rebuilding: rebuilding, Pins: balance.PartitionSet(stored[balance.ManualKey])}
}

// Topics returns the topics that have a state, also deleted ones, in a fixed order.
func (s BalancerState) Topics() (ids []uuid.UUID) {
	for _, resource := range s.image.ConfigResources(ResourceBalancer) {
		if id, err := uuid.Parse(resource); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// TopicEntries returns all entries of a topic, in a fixed order.
func (s BalancerState) TopicEntries(id uuid.UUID) (entries []BalancerEntry) {
	for _, key := range slices.Sorted(maps.Keys(s.resource(id.String()))) {
		entries = append(entries, BalancerEntry{id.String(), key})
	}
	return entries
}

// TargetEntry has a topic's TargetReplicas.
func TargetEntry(id uuid.UUID) BalancerEntry { return BalancerEntry{id.String(), balance.ReplicasKey} }

// TargetRecord sets a topic's TargetReplicas.
func TargetRecord(id uuid.UUID, replicas int) metarecord.Record {
	return TargetEntry(id).record(strconv.Itoa(replicas))
}

// RebuildingEntry exists while a topic is Rebuilding.
func RebuildingEntry(id uuid.UUID) BalancerEntry {
	return BalancerEntry{id.String(), balance.RebuildingKey}
}

// RebuildingRecord marks a topic as Rebuilding.
func RebuildingRecord(id uuid.UUID) metarecord.Record { return RebuildingEntry(id).record("") }

// PinsEntry has a topic's Pins.
func PinsEntry(id uuid.UUID) BalancerEntry { return BalancerEntry{id.String(), balance.ManualKey} }

// PinsRecord replaces a topic's Pins.
func PinsRecord(id uuid.UUID, pins balance.PartitionSet) metarecord.Record {
	return PinsEntry(id).record(string(pins))
}

// MoveEntry has the mark of the move that the balancer has started for a partition.
func MoveEntry(k kafka.TopicIDPartition) BalancerEntry {
	return BalancerEntry{balance.MovesResource, balance.MarkKey(k)}
}

// MoveRecord stores such a mark.
func MoveRecord(k kafka.TopicIDPartition, mark *balance.Mark) metarecord.Record {
	return MoveEntry(k).record(mark.String())
}

// StoredMove returns a partition's mark, or nil. Unlike BalancerMove, it also returns one that has outlived its move.
func (s BalancerState) StoredMove(k kafka.TopicIDPartition) *balance.Mark {
	marks := s.resource(balance.MovesResource)
	if len(marks) == 0 { // This is asked for each partition, and mostly no move runs.
		return nil
	}
	text, ok := marks[balance.MarkKey(k)]
	if !ok {
		return nil
	}
	return balance.ParseMark(text)
}

// StoredMoves returns the partitions that have a mark, in a fixed order.
func (s BalancerState) StoredMoves() (partitions []kafka.TopicIDPartition) {
	for _, key := range slices.Sorted(maps.Keys(s.resource(balance.MovesResource))) {
		if k, ok := balance.ParseMarkKey(key); ok {
			partitions = append(partitions, k)
		}
	}
	return partitions
}
