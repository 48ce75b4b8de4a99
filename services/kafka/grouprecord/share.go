package grouprecord

import "chancery.example/chancery.git/services/kafka/uuid"

// The structs in this file are a stored format. A field must keep its place and its type, and a new one needs a tag.

// The record types of share groups (KIP-932).
const (
	TypeShareMember       int16 = 10
	TypeShareGroup        int16 = 11
	TypeShareTarget       int16 = 12
	TypeShareTargetMember int16 = 13
	TypeShareCurrent      int16 = 14
	TypeSharePartitions   int16 = 15
)

// ShareEpoch is the group epoch and the hash of the subscribed topics' metadata.
type ShareEpoch struct {
	Epoch        int32
	MetadataHash int64
}

// ShareMember is a member's metadata.
type ShareMember struct {
	RackID               *string
	ClientID, ClientHost string
	Topics               []string
}

// ShareCurrent is a member's current assignment.
type ShareCurrent struct {
	Epoch, PreviousEpoch int32
	State                int8
	Assigned             []TopicPartitions
}

// SharePartitions lists the partitions for which a group has, or may have, state in __share_group_state.
type SharePartitions struct {
	Initializing, Initialized []ShareTopic
	Deleting                  []DeletingTopic
}

// ShareTopic is a topic in SharePartitions.
type ShareTopic struct {
	ID         uuid.UUID
	Name       string
	Partitions []int32
}

// DeletingTopic is a topic whose state is being deleted in all partitions.
type DeletingTopic struct {
	ID   uuid.UUID
	Name string
}
