package streams

import (
	"cmp"
	"maps"
	"slices"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
	"chancery.example/chancery.git/services/kafka/internaltopic"
)

// Topology is an immutable topology with indexes. Its subtopologies are sorted by id, and their copartition groups by content.
type Topology struct {
	grouprecord.StreamsTopology
	// sources maps subtopology ids to the topics they read; readers is the inverse.
	sources  map[string][]string
	readers  map[string][]*grouprecord.Subtopology
	required []string
}

// NewTopology indexes a topology.
func NewTopology(v grouprecord.StreamsTopology) *Topology {
	v.Subtopologies = slices.SortedFunc(slices.Values(v.Subtopologies), func(a, b grouprecord.Subtopology) int {
		return cmp.Compare(a.SubtopologyID, b.SubtopologyID)
	})
	t := &Topology{StreamsTopology: v, sources: map[string][]string{}, readers: map[string][]*grouprecord.Subtopology{}}
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		s.CopartitionGroups = sortedGroups(s.CopartitionGroups)
		sources := membership.SortedSet(append(namesOf(s.RepartitionSourceTopics), s.SourceTopics...))
		t.sources[s.SubtopologyID] = sources
		for _, name := range sources {
			t.readers[name] = append(t.readers[name], s)
		}
		t.required = append(append(t.required, sources...), namesOf(s.StateChangelogTopics)...)
	}
	t.required = membership.SortedSet(t.required)
	return t
}

// sortedGroups returns a sorted copy. The instances of one application can list the same groups and topics in different orders.
func sortedGroups(groups []grouprecord.CopartitionGroup) []grouprecord.CopartitionGroup {
	groups = slices.Clone(groups)
	for i := range groups {
		g := &groups[i]
		for _, indexes := range []*[]int16{&g.SourceTopics, &g.SourceTopicRegex, &g.RepartitionSourceTopics} {
			*indexes = slices.Sorted(slices.Values(*indexes))
		}
	}
	slices.SortFunc(groups, func(a, b grouprecord.CopartitionGroup) int {
		return cmp.Or(slices.Compare(a.SourceTopics, b.SourceTopics), slices.Compare(a.SourceTopicRegex, b.SourceTopicRegex),
			slices.Compare(a.RepartitionSourceTopics, b.RepartitionSourceTopics))
	})
	return groups
}

func namesOf(topics []grouprecord.TopicInfo) []string {
	names := make([]string, len(topics))
	for i := range topics {
		names[i] = topics[i].Topic
	}
	return names
}

// Matches reports whether a member's topology equals this one. Descriptions are not compared.
func (t *Topology) Matches(v grouprecord.StreamsTopology) bool {
	v.Description = t.Description
	return grouprecord.Equal(&t.StreamsTopology, &NewTopology(v).StreamsTopology)
}

// CheckTopology refuses a topology that cannot work, whatever topics exist.
func CheckTopology(t grouprecord.StreamsTopology) error {
	invalid := errcode.StreamsInvalidTopology.Errorf
	if t.Epoch < 0 {
		return invalid("The topology epoch is %d, but must not be negative.", t.Epoch)
	}
	seen := map[string]bool{}
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		if seen[s.SubtopologyID] {
			return invalid("Subtopology %s is defined twice.", s.SubtopologyID)
		}
		seen[s.SubtopologyID] = true
		for _, name := range slices.Concat(s.SourceTopics, s.RepartitionSinkTopics, namesOf(s.RepartitionSourceTopics), namesOf(s.StateChangelogTopics)) {
			if internaltopic.Is(name) {
				return invalid("Use of Kafka internal topics %s in a Kafka Streams topology is prohibited.", name)
			}
			if kafka.CheckTopicName(name) != nil {
				return invalid("Topic names %s are not valid topic names.", name)
			}
		}
		if err := checkSubtopology(s); err != nil {
			return err
		}
	}
	return nil
}

func checkSubtopology(s *grouprecord.Subtopology) error {
	invalid := errcode.StreamsInvalidTopology.Errorf
	if len(s.SourceTopicRegex) > 0 {
		return errcode.InvalidRequest.Errorf("Regular expressions for source topics are not supported yet.")
	}
	for _, t := range s.StateChangelogTopics {
		if t.NumPartitions != 0 {
			return invalid("Changelog topic %s must have an undefined partition count, but it is set to %d.", t.Topic, t.NumPartitions)
		}
	}
	for _, t := range s.RepartitionSourceTopics {
		if t.NumPartitions < 0 {
			return invalid("Repartition topic %s has %d partitions; use a positive count, or 0 to derive it.", t.Topic, t.NumPartitions)
		}
	}
	outside := func(indexes []int16, n int) bool {
		return slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= n })
	}
	for _, g := range s.CopartitionGroups {
		if outside(g.SourceTopics, len(s.SourceTopics)) || outside(g.RepartitionSourceTopics, len(s.RepartitionSourceTopics)) {
			return invalid("A copartition group of subtopology %s has an index outside the subtopology's source topics.", s.SubtopologyID)
		}
	}
	return nil
}

// The node types of a topology description.
const sourceNode, processorNode, sinkNode = 1, 2, 3

// CheckDescription refuses a topology description that admin clients could not read back.
func CheckDescription(d *grouprecord.TopologyDescription) error {
	for _, s := range d.Subtopologies {
		for _, n := range s.Nodes {
			if n.NodeType < sourceNode || n.NodeType > sinkNode {
				return errcode.InvalidRequest.Errorf("Unknown topology node type: %d", n.NodeType)
			}
		}
	}
	for _, s := range d.GlobalStores {
		if s.Source.NodeType != sourceNode || s.Processor.NodeType != processorNode {
			return errcode.InvalidRequest.Errorf("Global store must be composed of a source and a processor node.")
		}
	}
	return nil
}

// InputPartitions returns the partitions that a member's active tasks read, or else those of its other tasks. A task reads
// nothing from a source topic with too few partitions.
func (t *Topology) InputPartitions(image metadata.Reader, tasks Tasks, active bool) map[string][]int32 {
	partitions := map[string][]int32{}
	for _, task := range slices.SortedFunc(maps.Keys(tasks), compareTasks) {
		if tasks.Has(task, Active) != active {
			continue
		}
		for _, name := range t.sources[task.Subtopology] {
			if task.Partition < partitionCount(image, name) {
				partitions[name] = append(partitions[name], task.Partition)
			}
		}
	}
	return partitions
}

// partitionCount returns 0 for a topic that does not exist.
func partitionCount(image metadata.Reader, name string) int32 {
	if t := metadata.ReadableTopic(image, name); t != nil {
		return int32(len(t.Partitions))
	}
	return 0
}
