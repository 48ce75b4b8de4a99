package metarecord

import "chancery.example/chancery.git/services/kafka/uuid"

// The special leaders of partition records.
const (
	// NoLeader means that a partition has no leader.
	NoLeader int32 = -1
	// NoLeaderChange, in a PartitionChangeRecord, leaves the leader and its epoch as they are.
	NoLeaderChange int32 = -2
)

// The states of a leader after its election, for LeaderRecoveryState.
const (
	// RecoveryNoChange, in a PartitionChangeRecord, leaves the state as it is.
	RecoveryNoChange int8 = -1
	// Recovered is the normal state; Recovering is that of a leader that was elected from outside the ISR.
	Recovered  int8 = 0
	Recovering int8 = 1
)

// TopicRecord creates a topic; its partitions follow in records of their own.
type TopicRecord struct {
	Name    string
	TopicID uuid.UUID
}

// RecordType is Topic.
func (*TopicRecord) RecordType() Type { return Topic }

// RemoveTopicRecord deletes a topic, its partitions and its configs.
type RemoveTopicRecord struct {
	TopicID uuid.UUID
}

// RecordType is RemoveTopic.
func (*RemoveTopicRecord) RecordType() Type { return RemoveTopic }

// PartitionRecord creates a partition, or replaces its whole state.
type PartitionRecord struct {
	PartitionID         int32
	TopicID             uuid.UUID
	Replicas            []int32
	ISR                 []int32
	RemovingReplicas    []int32
	AddingReplicas      []int32
	Leader              int32
	LeaderRecoveryState int8 `tag:"0"`
	LeaderEpoch         int32
	PartitionEpoch      int32
	// Directories is the log directory of each replica, by index of Replicas; empty when none is known.
	Directories []uuid.UUID `since:"1"`
	// EligibleLeaderReplicas and LastKnownELR are nil when there are none, to save space.
	EligibleLeaderReplicas []int32 `tag:"1" since:"2" nullable:"true"`
	LastKnownELR           []int32 `tag:"2" since:"2" nullable:"true"`
}

// RecordType is Partition.
func (*PartitionRecord) RecordType() Type { return Partition }

// PartitionChangeRecord changes parts of a partition. A nil list means no change.
//
// Create one with NewPartitionChange: the zero value would elect node 0.
type PartitionChangeRecord struct {
	PartitionID            int32
	TopicID                uuid.UUID
	ISR                    []int32     `tag:"0" nullable:"true"`
	Leader                 int32       `tag:"1" default:"-2"`
	Replicas               []int32     `tag:"2" nullable:"true"`
	RemovingReplicas       []int32     `tag:"3" nullable:"true"`
	AddingReplicas         []int32     `tag:"4" nullable:"true"`
	LeaderRecoveryState    int8        `tag:"5" default:"-1"`
	EligibleLeaderReplicas []int32     `tag:"6" since:"2" nullable:"true"`
	LastKnownELR           []int32     `tag:"7" since:"2" nullable:"true"`
	Directories            []uuid.UUID `tag:"8" since:"1" nullable:"true"`
}

// NewPartitionChange returns a record that changes nothing yet.
func NewPartitionChange(topicID uuid.UUID, partition int32) *PartitionChangeRecord {
	return &PartitionChangeRecord{
		PartitionID:         partition,
		TopicID:             topicID,
		Leader:              NoLeaderChange,
		LeaderRecoveryState: RecoveryNoChange,
	}
}

// RecordType is PartitionChange.
func (*PartitionChangeRecord) RecordType() Type { return PartitionChange }

// ClearElrRecord empties the ELR and the last known ELR of a topic's partitions, of all topics when the name is empty.
type ClearElrRecord struct {
	TopicName string
}

// RecordType is ClearElr.
func (*ClearElrRecord) RecordType() Type { return ClearElr }

// ConfigRecord sets a dynamic config of a resource, or removes it when Value is nil.
type ConfigRecord struct {
	ResourceType int8
	ResourceName string
	Name         string
	Value        *string
}

// RecordType is Config.
func (*ConfigRecord) RecordType() Type { return Config }
