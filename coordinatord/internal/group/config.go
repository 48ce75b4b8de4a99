package group

import (
	"context"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/budget"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/statemachine"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// newMemberJoinTimeout bounds how long a member that has no heartbeat yet may wait in its first JoinGroup: if its client is
// gone, it would otherwise stay forever.
const newMemberJoinTimeout = 5 * time.Minute

// Config holds the settings of groups and the machine's sources of ids and metadata.
type Config struct {
	// InitialRebalanceDelay is how long the first rebalance of an empty group waits for more members.
	InitialRebalanceDelay time.Duration
	// MaxSize is the most members of a group.
	MaxSize int
	// OffsetMetadataMaxBytes limits an offset's metadata, counted in UTF-16 units as in Kafka.
	OffsetMetadataMaxBytes int
	// OffsetsRetention is how long offsets are kept when the group has no members.
	OffsetsRetention time.Duration
	// OffsetsRetentionCheckInterval is how often expired offsets and empty groups are looked for.
	OffsetsRetentionCheckInterval time.Duration
	// ProducerIDExpiration is how long a producer is remembered after its last transaction.
	ProducerIDExpiration time.Duration
	// MaxBatchBytes is the largest record batch that the log takes; what has to be written at once must fit in.
	MaxBatchBytes func() int
	// NewUUID generates the random suffix of a classic member id, NewID a whole id in Kafka's base64 form.
	NewUUID func() string
	NewID   func() string
	// Image is the metadata that the machine begins with.
	Image metadata.Reader
	// Update, if set, brings the settings up to date with a newer image.
	Update func(c *Config, image metadata.Reader)
	// Background runs a tenant's slow work on another goroutine, for a limited time, and submits the resulting command to the machine.
	Background func(owner tenant.Prefix, work func(context.Context) Command)
	// OnGroup, if set, is called when a group appears or disappears, also during loading.
	OnGroup func(id string, exists bool)
	// Budget counts and limits what tenants keep.
	Budget budget.Book
	// Consumer is the settings of consumer groups.
	Consumer ConsumerConfig
	// ShareMaxSize and StreamsMaxSize limit the members of a share and a streams group.
	ShareMaxSize, StreamsMaxSize int
	// ShareOperationTimeout is how long an unfinished ShareOperation blocks the next one of its group.
	ShareOperationTimeout time.Duration
	// Settings returns the settings of a modern group, including its group configs.
	Settings func(image metadata.Reader, groupType, id string) Settings
	Logger   statemachine.Logger
	// TimeInDoubt, if set, reports whether deletions by age must wait.
	TimeInDoubt func() bool
}

// ConsumerConfig is the settings of consumer groups.
type ConsumerConfig struct {
	// MaxSize is the most members of a group.
	MaxSize int
	// Assignors are the assignors that members may ask for. The first is the default.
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
