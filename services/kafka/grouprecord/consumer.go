package grouprecord

// The structs in this file are a stored format. A field must keep its place and its type, and a new one needs a tag.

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
	MetadataHash int64 `tag:"0"`
}

// ConsumerPartitions is the topic metadata that brokers before 4.1 stored. It is never parsed, only deleted.
type ConsumerPartitions struct{}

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
	Classic *ClassicMember `tag:"0"`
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

// ConsumerCurrent is a member's current assignment.
type ConsumerCurrent struct {
	Epoch, PreviousEpoch        int32
	State                       int8
	Assigned, PendingRevocation []TopicPartitions
}

// ConsumerRegex holds the topics that matched a regular expression at offset Version of the metadata log.
type ConsumerRegex struct {
	Topics      []string
	Version     int64
	TimestampMs int64
}
