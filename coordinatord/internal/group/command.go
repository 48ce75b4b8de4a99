package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Command is an input of the machine. Each type documents its reply.
type Command interface{ command() }

// Reply is the answer to a command. Commands for modern groups are refused with a Reply that is an error.
type Reply any

// Join is a JoinGroup request, answered with *kmsg.JoinGroupResponse when the group has gathered.
type Join struct {
	Request *kmsg.JoinGroupRequest
	// ClientID and ClientHost are shown to users; the client id also begins a dynamic member's id.
	ClientID   string
	ClientHost string
	// Image is the metadata by which the request is executed; nil for what is known already.
	Image metadata.Reader
}

// ConsumerHeartbeat is a ConsumerGroupHeartbeat request, answered with *kmsg.ConsumerGroupHeartbeatResponse.
type ConsumerHeartbeat struct {
	Request              *kmsg.ConsumerGroupHeartbeatRequest
	ClientID, ClientHost string
	Image                metadata.Reader
	// Subject is nil for a client that ACLs do not apply to.
	Subject *acl.Subject
	// InvalidRegex is the result of consumer.CheckRegex, which is too slow for the shard's loop.
	InvalidRegex error
}

// DescribeConsumerGroups asks for consumer groups, answered with []kmsg.ConsumerGroupDescribeResponseGroup in the order
// of the command.
type DescribeConsumerGroups struct {
	IDs   []string
	Image metadata.Reader
}

// NewImage delivers newer metadata; NewTopics is set if topics were created. It is answered with nil.
type NewImage struct {
	Image     metadata.Reader
	NewTopics bool
	// DeletedTenants is set if tenants may have been deleted.
	DeletedTenants bool
}

// Sync is a SyncGroup request, answered with *kmsg.SyncGroupResponse when the leader has assigned.
type Sync struct{ Request *kmsg.SyncGroupRequest }

// Heartbeat keeps a member alive. It is answered with an errcode.Code.
type Heartbeat struct {
	Group      string
	MemberID   string
	InstanceID *string
	Generation int32
}

// Leave removes members, answered with LeaveReply.
type Leave struct {
	Group string
	// Members are named by their ids or, where that is empty, by their instances.
	Members []kmsg.LeaveGroupRequestMember
}

// LeaveReply has a code for each member, in the order of the command. Found is false when there is no such group.
type LeaveReply struct {
	Found bool
	Codes []errcode.Code
}

// CommitOffsets commits offsets of partitions that exist, answered with CommitReply.
type CommitOffsets struct {
	Group      string
	MemberID   string
	InstanceID *string
	Generation int32
	// APIVersion is that of OffsetCommit, which decides between two codes for a group that does not exist.
	APIVersion int16
	// RetentionMs is how long to keep these offsets; -1 uses offsets.retention.minutes.
	RetentionMs int64
	Offsets     []OffsetToCommit
	// Mirrored is set if the mirroring service commits.
	Mirrored bool
	// Image is as in Join.
	Image metadata.Reader
}

// OffsetToCommit is one offset of a CommitOffsets.
type OffsetToCommit struct {
	Key         kafka.TopicPartition
	TopicID     uuid.UUID
	Offset      int64
	LeaderEpoch int32
	Metadata    string
}

// CommitReply has a code for the whole command, or else one for each offset in the order of the command.
type CommitReply struct {
	Code  errcode.Code
	Codes []errcode.Code
}

// CommitInTransaction writes offsets that become visible when their transaction commits. It is answered with TxnCommitReply.
type CommitInTransaction struct {
	CommitOffsets
	ProducerID    int64
	ProducerEpoch int16
	// Verified is the guard of an earlier reply, once the transaction coordinator has confirmed that the group is in the
	// transaction; otherwise 0.
	Verified Guard
	// Trusted skips the verification.
	Trusted bool
}

// TxnCommitReply is the answer to CommitInTransaction.
type TxnCommitReply struct {
	CommitReply
	// A nonzero Guard means that nothing was done: verify the transaction, then repeat the command with this guard.
	Guard Guard
}

// EndTransaction writes the marker that ends a transaction. It is answered with an errcode.Code.
type EndTransaction struct {
	ProducerID       int64
	ProducerEpoch    int16
	CoordinatorEpoch int32
	Commit           bool
	// Version is the transaction.version that the coordinator used.
	Version int16
}

// FetchOffsets asks for a group's committed offsets, answered with FetchReply.
type FetchOffsets struct {
	Group string
	// RequireStable includes what is not durable yet, so that the answer waits for it, and refuses offsets that an open
	// transaction is going to change.
	RequireStable bool
	// MemberID and MemberEpoch are those of a member that asks; nil and -1 for anyone else.
	MemberID    *string
	MemberEpoch int32
	// Partitions is ignored if All is set.
	Partitions []PartitionToFetch
	All        bool
	// Mirrored and Image are as in CommitOffsets.
	Mirrored bool
	Image    metadata.Reader
}

// PartitionToFetch is a partition by name; TopicID is zero when the client knows none.
type PartitionToFetch struct {
	Key     kafka.TopicPartition
	TopicID uuid.UUID
}

// FetchReply has a code for the whole command, or the offsets in the order of the command, in no order when it asked for
// all.
type FetchReply struct {
	Code    errcode.Code
	Offsets []FetchedOffset
}

// FetchedOffset is a committed offset; Offset is -1 when there is none.
type FetchedOffset struct {
	Key         kafka.TopicPartition
	TopicID     uuid.UUID
	Code        errcode.Code
	Offset      int64
	LeaderEpoch int32
	Metadata    string
}

// ListGroups asks for the groups of the shard, answered with []kmsg.ListGroupsResponseGroup. Empty filters let everything pass.
type ListGroups struct {
	Tenant        tenant.Prefix
	States, Types Filter
}

// DescribeGroups asks for groups, answered with []kmsg.DescribeGroupsResponseGroup in the order of the command.
type DescribeGroups struct{ IDs []string }

// DeleteGroups deletes groups without members, with all their offsets. It is answered with []errcode.Code in the order of
// the command. An id must not be named twice.
type DeleteGroups struct{ IDs []string }

// DeleteOffsets deletes offsets of topics that the group does not consume, answered with CommitReply.
type DeleteOffsets struct {
	Group      string
	Partitions []kafka.TopicPartition
}

// TopicsGone deletes the offsets of topics that do not exist any more. It is answered with nil.
type TopicsGone struct {
	// Gone reports whether a topic was deleted. The id is zero for offsets written by older brokers.
	Gone func(topic string, id uuid.UUID) bool
	// Unshared, if set, reports whether a name no longer stands for a shared topic. The reader could give the name to another topic, so
	// the offsets go. Share groups know topics by their ids, and keep their state.
	Unshared func(topic string, id uuid.UUID) bool
	// Tenants, unless nil, are those whose topics they were. The groups of other tenants are not searched.
	Tenants map[tenant.Prefix]bool
}

// Count asks how much there is, answered with Counts.
type Count struct{}

// Counts is what metrics show of a shard.
type Counts struct {
	Groups, Members, Offsets int
	// Rebalances counts those since the shard was loaded, by the type of group.
	Rebalances map[string]int64
}

func (*Join) command()                   {}
func (*ConsumerHeartbeat) command()      {}
func (*DescribeConsumerGroups) command() {}
func (*NewImage) command()               {}
func (*regexResolved) command()          {}
func (*Sync) command()                   {}
func (*Heartbeat) command()              {}
func (*Leave) command()                  {}
func (*CommitOffsets) command()          {}
func (*EndTransaction) command()         {}
func (*FetchOffsets) command()           {}
func (*ListGroups) command()             {}
func (*DescribeGroups) command()         {}
func (*DeleteGroups) command()           {}
func (*DeleteOffsets) command()          {}
func (*TopicsGone) command()             {}
func (*Count) command()                  {}
