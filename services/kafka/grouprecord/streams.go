package grouprecord

// The structs in this file are a stored format. A field must keep its place and its type, and a new one needs a tag.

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

// KeyValue is a client tag, or a config of an assignor or a topic.
type KeyValue struct{ Key, Value string }

// StreamsEpoch is the group epoch with the inputs of the assignment that do not come from members. Kafka's tags 2 and 3
// track its topology description plugin and are skipped.
type StreamsEpoch struct {
	Epoch        int32
	MetadataHash int64
	// ValidatedTopologyEpoch is NoEpoch while topics are missing or wrongly partitioned.
	ValidatedTopologyEpoch int32      `tag:"0" default:"-1"`
	AssignmentConfigs      []KeyValue `tag:"1" nullable:"true"`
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

// TaskIDs are tasks of a subtopology. Epochs holds the member epoch at which each was assigned, if it is of the same length.
type TaskIDs struct {
	Subtopology string
	Partitions  []int32
	Epochs      []int32 `tag:"0" nullable:"true"`
}

// TasksByRole holds active, standby and warm-up tasks, in this order.
type TasksByRole [3][]TaskIDs

// TargetTasks is the target assignment of a member of a streams group.
type TargetTasks struct{ Tasks TasksByRole }

// StreamsCurrent is a member's current assignment. Unlike in other groups, State counts from 1.
type StreamsCurrent struct {
	Epoch, PreviousEpoch        int32
	State                       int8
	Assigned, PendingRevocation TasksByRole
}

// StreamsTopology is a group's topology.
type StreamsTopology struct {
	Epoch         int32
	Subtopologies []Subtopology
	// Description (KIP-1331) is an extension: stored in this record, it is replicated and deleted with its topology.
	// Its tag is far above those that Kafka assigns, so Kafka and its tools skip the field.
	Description *TopologyDescription `tag:"10000"`
}

// Subtopology lists the topics that one part of a topology reads and writes.
type Subtopology struct {
	SubtopologyID           string
	SourceTopics            []string
	SourceTopicRegex        []string
	StateChangelogTopics    []TopicInfo
	RepartitionSinkTopics   []string
	RepartitionSourceTopics []TopicInfo
	CopartitionGroups       []CopartitionGroup
}

// TopicInfo is an internal topic of a topology. A number that is 0 is left to the cluster.
type TopicInfo struct {
	Topic             string
	NumPartitions     int32
	ReplicationFactor int16
	Configs           []KeyValue
}

// CopartitionGroup holds indexes of a subtopology's sources that need the same partition count.
type CopartitionGroup struct {
	SourceTopics            []int16
	SourceTopicRegex        []int16
	RepartitionSourceTopics []int16
}

// TopologyDescription is the graph of a topology's nodes, which is kept only to be shown.
type TopologyDescription struct {
	Subtopologies []SubtopologyDescription
	GlobalStores  []GlobalStore
}

// SubtopologyDescription has the nodes of one subtopology.
type SubtopologyDescription struct {
	SubtopologyID string
	Nodes         []TopologyNode
}

// GlobalStore has the two nodes that fill a global state store.
type GlobalStore struct {
	Source    TopologyNode
	Processor TopologyNode
}

// TopologyNode is a source, a processor or a sink.
type TopologyNode struct {
	Name         string
	NodeType     int8
	SourceTopics []string
	SinkTopic    *string
	Stores       []string
	Successors   []string
}
