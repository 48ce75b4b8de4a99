package streams

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/coordinatord/internal/membership"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// A Kafka Streams application describes its processing as a topology. Each subtopology reads source topics, may keep its state in
// changelog topics, and may pass records to other subtopologies through repartition topics. The last two kinds are internal topics, which
// are created for the application. This file derives their partition counts, and the number of tasks, from the source topics that exist.
// The topics of a copartition group are joined, and so must have equal counts.

// Tasks are assigned in the shard's loop, and a small topology can name the same large topic many times.
const maxTasks, maxTaskInputs, maxPlacements = 100_000, 1_000_000, 20_000_000

// Status is a condition that a heartbeat response reports without failing.
type Status = kmsg.StreamsGroupHeartbeatResponseStatus

// The status codes.
const (
	StaleTopology int8 = iota
	MissingSourceTopics
	IncorrectlyPartitionedTopics
	MissingInternalTopics
	ShutdownApplication
	AssignmentDelayed
	MissingClientTags
)

// NewStatus formats a status.
func NewStatus(code int8, format string, args ...any) Status {
	return Status{StatusCode: code, StatusDetail: fmt.Sprintf(format, args...)}
}

// Configured is a topology matched against the topics that exist. It is immutable.
type Configured struct {
	Topology *Topology
	// Problem is nil when all topics are in place. No tasks are assigned until then.
	Problem *Status
	// Missing are the internal topics to create.
	Missing []kmsg.CreateTopicsRequestTopic
	// Partitions holds the required partition count of each internal topic.
	Partitions map[string]int32
	// tasks is the number of tasks of each subtopology.
	tasks     map[string]int32
	taskCount int
}

// Configure derives internal topics and tasks. An error means that the topology itself is invalid.
func (t *Topology) Configure(image metadata.Reader) (*Configured, error) {
	c := &Configured{Topology: t, Partitions: map[string]int32{}, tasks: map[string]int32{}}

	// 1. All source topics must exist.
	var missing []string
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		if err := checkSubtopology(s); err != nil {
			return nil, err // Kafka stores a topology unchecked while its sources are missing
		}
		if len(t.sources[s.SubtopologyID]) == 0 {
			return nil, errcode.StreamsInvalidTopology.Errorf("No source topics found for subtopology %s", s.SubtopologyID)
		}
		missing = append(missing, slices.DeleteFunc(slices.Clone(s.SourceTopics), func(name string) bool { return partitionCount(image, name) > 0 })...)
	}
	if len(missing) > 0 {
		c.Problem = new(NewStatus(MissingSourceTopics, "Source topics %s are missing.", summarize(missing)))
		return c, nil
	}

	// 2. Size the repartition topics, then align those that are joined with other topics.
	if err := c.sizeRepartitionTopics(image); err != nil {
		return nil, err
	}
	for i, s := range t.Subtopologies {
		for _, group := range s.CopartitionGroups {
			c.Problem = c.copartition(image, &t.Subtopologies[i], group)
			if c.Problem != nil {
				return c, nil
			}
		}
	}

	// 3. A subtopology's largest source sets the number of its tasks and of its changelog partitions.
	for _, s := range t.Subtopologies {
		for _, name := range t.sources[s.SubtopologyID] {
			c.tasks[s.SubtopologyID] = max(c.tasks[s.SubtopologyID], c.count(image, name))
		}
		for _, changelog := range s.StateChangelogTopics {
			c.Partitions[changelog.Topic] = c.tasks[s.SubtopologyID]
		}
	}

	// 4. Compare the internal topics with those that exist.
	c.Missing, c.Problem = c.checkInternalTopics(image)
	if c.Problem != nil {
		return c, nil
	}
	inputs := 0
	for id, n := range c.tasks {
		c.taskCount += int(n)
		inputs += int(n) * len(t.sources[id])
	}
	if c.taskCount > maxTasks || inputs > maxTaskInputs {
		return nil, errcode.StreamsInvalidTopology.Errorf("The topology has %d tasks that read %d partitions in all; the limits are %d and %d.",
			c.taskCount, inputs, maxTasks, maxTaskInputs)
	}
	return c, nil
}

// CheckMembers refuses a group of so many members if the assignor, which compares them all for each task, would take too long.
func (c *Configured) CheckMembers(members int) error {
	if members*c.taskCount > maxPlacements {
		return errcode.GroupMaxSizeReached.Errorf("A group with %d tasks can have at most %d members.", c.taskCount, maxPlacements/c.taskCount)
	}
	return nil
}

// count returns the partitions that a topic has, or will be created with.
func (c *Configured) count(image metadata.Reader, name string) int32 {
	return cmp.Or(partitionCount(image, name), c.Partitions[name])
}

// sizeRepartitionTopics gives each repartition topic without a fixed count the largest count upstream of it. Spreading the
// known counts in descending order visits each subtopology once.
func (c *Configured) sizeRepartitionTopics(image metadata.Reader) error {
	t := c.Topology
	known := map[string]int32{}
	for _, s := range t.Subtopologies {
		for _, name := range s.SourceTopics {
			known[name] = partitionCount(image, name)
		}
		for _, topic := range s.RepartitionSourceTopics {
			if topic.NumPartitions > 0 {
				known[topic.Topic] = topic.NumPartitions
				c.Partitions[topic.Topic] = topic.NumPartitions
			}
		}
	}
	visited := map[*grouprecord.Subtopology]bool{}
	for _, origin := range slices.SortedFunc(maps.Keys(known), func(a, b string) int { return cmp.Compare(known[b], known[a]) }) {
		for queue := slices.Clone(t.readers[origin]); len(queue) > 0; queue = queue[1:] {
			if visited[queue[0]] {
				continue
			}
			visited[queue[0]] = true
			for _, sink := range queue[0].RepartitionSinkTopics {
				if c.Partitions[sink] == 0 {
					c.Partitions[sink] = known[origin]
					queue = append(queue, t.readers[sink]...)
				}
			}
		}
	}
	for _, s := range t.Subtopologies {
		for _, topic := range s.RepartitionSourceTopics {
			if c.Partitions[topic.Topic] == 0 {
				return errcode.StreamsInvalidTopology.Errorf("Failed to compute the number of partitions of repartition topic %s: "+
					"it is never used as a sink topic, or only in a loop.", topic.Topic)
			}
		}
	}
	return nil
}

// copartition gives the topics of a copartition group one partition count. Source topics and fixed counts cannot be changed.
func (c *Configured) copartition(image metadata.Reader, s *grouprecord.Subtopology, group grouprecord.CopartitionGroup) *Status {
	fixed := map[string]int32{}
	for _, i := range group.SourceTopics {
		fixed[s.SourceTopics[i]] = partitionCount(image, s.SourceTopics[i])
	}
	var count int32
	for _, i := range group.RepartitionSourceTopics {
		topic := &s.RepartitionSourceTopics[i]
		if topic.NumPartitions > 0 {
			fixed[topic.Topic] = topic.NumPartitions
		}
		count = max(count, c.count(image, topic.Topic))
	}
	if counts := slices.Compact(slices.Sorted(maps.Values(fixed))); len(counts) == 1 {
		count = counts[0]
	} else if len(counts) > 1 {
		var list []string
		for _, name := range slices.Sorted(maps.Keys(fixed)) {
			list = append(list, fmt.Sprintf("%s=%d", name, fixed[name]))
		}
		return new(NewStatus(IncorrectlyPartitionedTopics, "Following topics do not have the same number of partitions: [{%s}]", strings.Join(list, ", ")))
	}
	for _, i := range group.RepartitionSourceTopics {
		c.Partitions[s.RepartitionSourceTopics[i].Topic] = count
	}
	return nil
}

// checkInternalTopics returns the internal topics to create. The status is nil only if all exist with the right number of partitions.
func (c *Configured) checkInternalTopics(image metadata.Reader) ([]kmsg.CreateTopicsRequestTopic, *Status) {
	var create []kmsg.CreateTopicsRequestTopic
	missing := map[string]bool{}
	for _, s := range c.Topology.Subtopologies {
		for _, info := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			want := c.Partitions[info.Topic]
			have := partitionCount(image, info.Topic)
			if have == want || missing[info.Topic] {
				continue
			}
			if have > 0 {
				return nil, new(NewStatus(IncorrectlyPartitionedTopics,
					"Existing topic %s has different number of partitions: expected %d, found %d", info.Topic, want, have))
			}
			topic := kmsg.CreateTopicsRequestTopic{Topic: info.Topic, NumPartitions: want, ReplicationFactor: cmp.Or(info.ReplicationFactor, -1)}
			for _, config := range info.Configs {
				topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: config.Key, Value: &config.Value})
			}
			create = append(create, topic)
			missing[info.Topic] = true
		}
	}
	if len(create) == 0 {
		return nil, nil
	}
	return create, new(NewStatus(MissingInternalTopics, "Internal topics are missing: %s", summarize(slices.Collect(maps.Keys(missing)))))
}

func summarize(names []string) string {
	const shown = 3
	names = membership.SortedSet(names)
	if len(names) > shown {
		return fmt.Sprintf("%s and %d additional topics", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

// CheckTasks refuses reported tasks that the topology does not have. Tasks that the member was really assigned pass, so that
// it can revoke them after a source topic has been recreated with fewer partitions.
func (c *Configured) CheckTasks(m *Member, reported Reported) error {
	if c.Problem != nil {
		return nil
	}
	for task, role := range reported.all {
		switch n, ok := c.tasks[task.Subtopology]; {
		case m.Assigned.Has(task, role), m.PendingRevocation.Has(task, role):
		case !ok:
			return errcode.InvalidRequest.Errorf("Subtopology %s does not exist in the topology.", task.Subtopology)
		case task.Partition < 0 || task.Partition >= n:
			return errcode.InvalidRequest.Errorf("Task %d for subtopology %s is invalid. Number of tasks for this subtopology: %d",
				task.Partition, task.Subtopology, n)
		}
	}
	return nil
}
