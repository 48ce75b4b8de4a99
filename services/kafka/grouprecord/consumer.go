package grouprecord

import "chancery.example/chancery.git/services/kafka/fieldcodec"

// The record types of consumer groups (KIP-848).
const (
	TypeConsumerGroup        int16 = 3
	TypeConsumerPartitions   int16 = 4
	TypeConsumerMember       int16 = 5
	TypeConsumerTarget       int16 = 6
	TypeConsumerTargetMember int16 = 7
	TypeConsumerCurrent      int16 = 8
	TypeConsumerRegex        int16 = 16
)

// ConsumerEpoch is the group epoch and the hash of the subscribed topics' metadata.
type ConsumerEpoch struct {
	Epoch        int32
	MetadataHash int64
}

func (v *ConsumerEpoch) walk(c *fieldcodec.Codec) {
	c.Int32(&v.Epoch)
	c.Tags(int64Tag(&v.MetadataHash))
}

// ConsumerPartitions is the topic metadata that brokers before 4.1 stored. It is never parsed, only deleted.
type ConsumerPartitions struct{}

func (*ConsumerPartitions) walk(*fieldcodec.Codec) {}

// ConsumerMember is a member's metadata.
type ConsumerMember struct {
	InstanceID, RackID *string
	ClientID           string
	ClientHost         string
	Topics             []string
	Regex              *string
	RebalanceTimeoutMs int32
	Assignor           *string
	// Classic is set for a member that uses the classic protocol.
	Classic *ClassicMember
}

func (v *ConsumerMember) walk(c *fieldcodec.Codec) {
	c.NullableString(&v.InstanceID)
	c.NullableString(&v.RackID)
	c.String(&v.ClientID)
	c.String(&v.ClientHost)
	c.Strings(&v.Topics)
	c.NullableString(&v.Regex)
	c.Int32(&v.RebalanceTimeoutMs)
	c.NullableString(&v.Assignor)
	c.Tags(fieldcodec.Tagged{Present: v.Classic != nil, Walk: func(c *fieldcodec.Codec) { walkNullable(c, &v.Classic, walkClassic) }})
}

// ClassicMember is the extra metadata of a member that uses the classic protocol.
type ClassicMember struct {
	SessionTimeoutMs int32
	Protocols        []ClassicProtocol
}

// ClassicProtocol is an assignor that a member supports, with its subscription.
type ClassicProtocol struct {
	Name     string
	Metadata []byte
}

func walkClassic(c *fieldcodec.Codec, v *ClassicMember) {
	c.Int32(&v.SessionTimeoutMs)
	fieldcodec.Array(c, &v.Protocols, 3, func(c *fieldcodec.Codec, p *ClassicProtocol) {
		c.String(&p.Name)
		c.Bytes(&p.Metadata)
		c.Tags()
	})
	c.Tags()
}

// ConsumerCurrent is a member's current assignment.
type ConsumerCurrent struct {
	Epoch, PreviousEpoch        int32
	State                       int8
	Assigned, PendingRevocation []TopicPartitions
}

func (v *ConsumerCurrent) walk(c *fieldcodec.Codec) {
	c.Int32(&v.Epoch)
	c.Int32(&v.PreviousEpoch)
	c.Int8(&v.State)
	walkTopics(c, &v.Assigned)
	walkTopics(c, &v.PendingRevocation)
	c.Tags()
}

// ConsumerRegex holds the topics that matched a regular expression at offset Version of the metadata log.
type ConsumerRegex struct {
	Topics      []string
	Version     int64
	TimestampMs int64
}

func (v *ConsumerRegex) walk(c *fieldcodec.Codec) {
	c.Strings(&v.Topics)
	c.Int64(&v.Version)
	c.Int64(&v.TimestampMs)
	c.Tags()
}
