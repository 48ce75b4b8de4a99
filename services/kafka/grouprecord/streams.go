package grouprecord

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/fieldcodec"
)

// The record types of streams groups (KIP-1071).
const (
	TypeStreamsGroup        int16 = 17
	TypeStreamsMember       int16 = 19
	TypeStreamsTarget       int16 = 20
	TypeStreamsTargetMember int16 = 21
	TypeStreamsCurrent      int16 = 22
	TypeStreamsTopology     int16 = 23
)

// NoEpoch stands for a topology epoch that is not set.
const NoEpoch int32 = -1

// The records store these structures exactly as StreamsGroupHeartbeat carries them.
type (
	// Subtopology lists the topics that one part of a topology reads and writes.
	Subtopology = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	// CopartitionGroup holds indexes of a subtopology's sources that need the same partition count.
	CopartitionGroup = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// KeyValue is a client tag or an assignor config.
type KeyValue struct{ Key, Value string }

func walkKeyValue(c *fieldcodec.Codec, v *KeyValue) {
	c.String(&v.Key)
	c.String(&v.Value)
	c.Tags()
}

// StreamsEpoch is the group epoch with the inputs of the assignment that do not come from members. Kafka's tags 2 and 3
// track its topology description plugin and are skipped.
type StreamsEpoch struct {
	Epoch        int32
	MetadataHash int64
	// ValidatedTopologyEpoch is NoEpoch while topics are missing or wrongly partitioned.
	ValidatedTopologyEpoch int32
	AssignmentConfigs      []KeyValue
}

func (v *StreamsEpoch) walk(c *fieldcodec.Codec) {
	c.Int32(&v.Epoch)
	c.Int64(&v.MetadataHash)
	c.Tags(
		fieldcodec.Tagged{Present: v.ValidatedTopologyEpoch != NoEpoch, Walk: func(c *fieldcodec.Codec) { c.Int32(&v.ValidatedTopologyEpoch) }},
		fieldcodec.Tagged{Tag: 1, Present: v.AssignmentConfigs != nil, Walk: func(c *fieldcodec.Codec) {
			fieldcodec.NullableArray(c, &v.AssignmentConfigs, 3, walkKeyValue)
		}},
	)
}

// Endpoint is where a Streams instance serves interactive queries.
type Endpoint struct {
	Host string
	Port uint16
}

// StreamsMember is a member's metadata.
type StreamsMember struct {
	InstanceID, RackID   *string
	ClientID, ClientHost string
	RebalanceTimeoutMs   int32
	TopologyEpoch        int32
	ProcessID            string
	Endpoint             *Endpoint
	ClientTags           []KeyValue
}

func (v *StreamsMember) walk(c *fieldcodec.Codec) {
	c.NullableString(&v.InstanceID)
	c.NullableString(&v.RackID)
	c.String(&v.ClientID)
	c.String(&v.ClientHost)
	c.Int32(&v.RebalanceTimeoutMs)
	c.Int32(&v.TopologyEpoch)
	c.String(&v.ProcessID)
	walkNullable(c, &v.Endpoint, func(c *fieldcodec.Codec, e *Endpoint) {
		c.String(&e.Host)
		c.Uint16(&e.Port)
		c.Tags()
	})
	fieldcodec.Array(c, &v.ClientTags, 3, walkKeyValue)
	c.Tags()
}

// TaskIDs are tasks of a subtopology. Epochs is nil or holds the member epoch at which each was assigned.
type TaskIDs struct {
	Subtopology        string
	Partitions, Epochs []int32
}

// TasksByRole holds active, standby and warm-up tasks, in this order.
type TasksByRole [3][]TaskIDs

func walkTasks(c *fieldcodec.Codec, v *TasksByRole) {
	for role := range v {
		fieldcodec.Array(c, &v[role], 3, func(c *fieldcodec.Codec, t *TaskIDs) {
			c.String(&t.Subtopology)
			walkPartitions(c, &t.Partitions, &t.Epochs)
		})
	}
}

// TargetTasks is the target assignment of a member of a streams group.
type TargetTasks struct{ Tasks TasksByRole }

func (v *TargetTasks) walk(c *fieldcodec.Codec) {
	walkTasks(c, &v.Tasks)
	c.Tags()
}

// StreamsCurrent is a member's current assignment. Unlike in other groups, State counts from 1.
type StreamsCurrent struct {
	Epoch, PreviousEpoch        int32
	State                       int8
	Assigned, PendingRevocation TasksByRole
}

func (v *StreamsCurrent) walk(c *fieldcodec.Codec) {
	c.Int32(&v.Epoch)
	c.Int32(&v.PreviousEpoch)
	c.Int8(&v.State)
	walkTasks(c, &v.Assigned)
	walkTasks(c, &v.PendingRevocation)
	c.Tags()
}

// descriptionTag is far above the tags that Kafka assigns, so Kafka and its tools skip the field.
const descriptionTag = 10000

// StreamsTopology is a group's topology.
type StreamsTopology struct {
	Epoch         int32
	Subtopologies []Subtopology
	// Description (KIP-1331) is an extension: stored in this record, it is replicated and deleted with its topology.
	Description *kmsg.TopologyDescription
}

func (v *StreamsTopology) walk(c *fieldcodec.Codec) {
	c.Int32(&v.Epoch)
	fieldcodec.Array(c, &v.Subtopologies, 8, walkSubtopology)
	c.Tags(fieldcodec.Tagged{Tag: descriptionTag, Present: v.Description != nil, Walk: func(c *fieldcodec.Codec) {
		walkNullable(c, &v.Description, walkDescription)
	}})
}

func walkSubtopology(c *fieldcodec.Codec, s *Subtopology) {
	c.String(&s.SubtopologyID)
	c.Strings(&s.SourceTopics)
	c.Strings(&s.SourceTopicRegex)
	fieldcodec.Array(c, &s.StateChangelogTopics, 9, walkTopicInfo)
	c.Strings(&s.RepartitionSinkTopics)
	fieldcodec.Array(c, &s.RepartitionSourceTopics, 9, walkTopicInfo)
	fieldcodec.Array(c, &s.CopartitionGroups, 4, func(c *fieldcodec.Codec, g *CopartitionGroup) {
		for _, indexes := range []*[]int16{&g.SourceTopics, &g.SourceTopicRegex, &g.RepartitionSourceTopics} {
			fieldcodec.Array(c, indexes, 2, (*fieldcodec.Codec).Int16)
		}
		c.Tags()
	})
	c.Tags()
}

func walkTopicInfo(c *fieldcodec.Codec, t *kmsg.TopicInfo) {
	c.String(&t.Topic)
	c.Int32(&t.NumPartitions)
	c.Int16(&t.ReplicationFactor)
	fieldcodec.Array(c, &t.Configs, 3, func(c *fieldcodec.Codec, config *kmsg.TopicInfoConfig) {
		c.String(&config.Key)
		c.String(&config.Value)
		c.Tags()
	})
	c.Tags()
}

func walkDescription(c *fieldcodec.Codec, d *kmsg.TopologyDescription) {
	fieldcodec.Array(c, &d.Subtopologies, 3, func(c *fieldcodec.Codec, s *kmsg.TopologyDescriptionSubtopology) {
		c.String(&s.SubtopologyID)
		fieldcodec.Array(c, &s.Nodes, 7, walkNode)
		c.Tags()
	})
	fieldcodec.Array(c, &d.GlobalStores, 15, func(c *fieldcodec.Codec, s *kmsg.TopologyDescriptionGlobalStore) {
		walkNode(c, &s.Source)
		walkNode(c, &s.Processor)
		c.Tags()
	})
	c.Tags()
}

func walkNode(c *fieldcodec.Codec, n *kmsg.TopologyDescriptionNode) {
	c.String(&n.Name)
	c.Int8(&n.NodeType)
	c.Strings(&n.SourceTopics)
	c.NullableString(&n.SinkTopic)
	c.Strings(&n.Stores)
	c.Strings(&n.Successors)
	c.Tags()
}
