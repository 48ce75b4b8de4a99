package grouprecord

import (
	"chancery.example/chancery.git/services/kafka/fieldcodec"
	"chancery.example/chancery.git/services/kafka/uuid"
)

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

func (v *ShareEpoch) walk(c *fieldcodec.Codec) {
	c.Int32(&v.Epoch)
	c.Int64(&v.MetadataHash)
	c.Tags()
}

// ShareMember is a member's metadata.
type ShareMember struct {
	RackID               *string
	ClientID, ClientHost string
	Topics               []string
}

func (v *ShareMember) walk(c *fieldcodec.Codec) {
	c.NullableString(&v.RackID)
	c.String(&v.ClientID)
	c.String(&v.ClientHost)
	c.Strings(&v.Topics)
	c.Tags()
}

// ShareCurrent is a member's current assignment.
type ShareCurrent struct {
	Epoch, PreviousEpoch int32
	State                int8
	Assigned             []TopicPartitions
}

func (v *ShareCurrent) walk(c *fieldcodec.Codec) {
	c.Int32(&v.Epoch)
	c.Int32(&v.PreviousEpoch)
	c.Int8(&v.State)
	walkTopics(c, &v.Assigned)
	c.Tags()
}

// SharePartitions lists the partitions for which a group has, or may have, state in __share_group_state.
type SharePartitions struct {
	Initializing, Initialized []ShareTopic
	// Deleting names whole topics, without partitions.
	Deleting []ShareTopic
}

// ShareTopic is a topic in SharePartitions.
type ShareTopic struct {
	ID         uuid.UUID
	Name       string
	Partitions []int32
}

func (v *SharePartitions) walk(c *fieldcodec.Codec) {
	for _, list := range []*[]ShareTopic{&v.Initializing, &v.Initialized, &v.Deleting} {
		fieldcodec.Array(c, list, 18, func(c *fieldcodec.Codec, t *ShareTopic) {
			c.UUID(&t.ID)
			c.String(&t.Name)
			if list != &v.Deleting {
				c.Int32s(&t.Partitions)
			}
			c.Tags()
		})
	}
	c.Tags()
}
