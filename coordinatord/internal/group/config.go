package group

import (
	"time"

	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/services/lib/statemachine"
)

// newMemberJoinTimeout bounds how long a member that has no heartbeat yet may wait in its first JoinGroup: if its client is
// gone, it would otherwise stay for ever.
const newMemberJoinTimeout = 5 * time.Minute

// Config is the settings of groups, and what the machine cannot make by itself.
type Config struct {
	// InitialRebalanceDelay is how long the first rebalance of an empty group waits for more members.
	InitialRebalanceDelay time.Duration
	// MaxSize is the most members of a group.
	MaxSize int
	// OffsetMetadataMaxBytes bounds the note beside an offset, in UTF-16 units as in Kafka.
	OffsetMetadataMaxBytes int
	// OffsetsRetention is how long offsets are kept when the group has no members.
	OffsetsRetention time.Duration
	// OffsetsRetentionCheckInterval is how often expired offsets and empty groups are looked for.
	OffsetsRetentionCheckInterval time.Duration
	// ProducerIDExpiration is how long a producer is remembered after its last transaction.
	ProducerIDExpiration time.Duration
	// MaxBatchBytes is the largest record batch that the log takes; what has to be written at once must fit in.
	MaxBatchBytes int
	// NewUUID makes the random part of a member id, NewID a whole one in Kafka's text form of ids.
	NewUUID func() string
	NewID   func() string
	// Image is the metadata that the machine begins with.
	Image metadata.Reader
	// Background does work that takes long beside the machine, and brings it the command that comes of it.
	Background func(work func() Command)
	// Consumer is the settings of consumer groups.
	Consumer ConsumerConfig
	// ShareMaxSize and StreamsMaxSize limit the members of a share and a streams group.
	ShareMaxSize, StreamsMaxSize int
	// ShareOperationTimeout is how long an unfinished ShareOperation blocks the next one of its group.
	ShareOperationTimeout time.Duration
	// Settings returns the settings of a modern group, including its group configs.
	Settings func(image metadata.Reader, groupType, id string) Settings
	Logger   statemachine.Logger
}

// ConsumerConfig is the settings of consumer groups.
type ConsumerConfig struct {
	// MaxSize is the most members of a group.
	MaxSize int
	// Assignors are the names of the assignors that members may prefer. The first one is used when nobody prefers one.
	Assignors []string
	// Upgrade and Downgrade allow that a group changes its type while members are in it.
	Upgrade, Downgrade bool
	// RegexRefreshInterval is after which time the topics of regular expressions are looked up again in any case.
	RegexRefreshInterval time.Duration
}

// Settings are the settings of one modern group.
type Settings struct {
	SessionTimeout, HeartbeatInterval time.Duration
	// AssignmentInterval is the minimum time between two target assignments.
	AssignmentInterval time.Duration

	// The remaining settings apply to streams groups only.
	InitialRebalanceDelay, TaskOffsetInterval time.Duration
	AcceptableRecoveryLag                     int64
	StandbyReplicas                           int
	RackAwareTags                             []string
}

// Effects is what the machine wants done.
type Effects = statemachine.Effects[*Record, Reply]

// Ticket is a caller that waits for an answer.
type Ticket = statemachine.Ticket
