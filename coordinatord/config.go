package coordinatord

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/coordinatord/internal/assignor"
	"chancery.example/chancery.git/coordinatord/internal/group"
	"chancery.example/chancery.git/coordinatord/internal/handler"
	"chancery.example/chancery.git/coordinatord/internal/lag"
	"chancery.example/chancery.git/coordinatord/internal/txn"
	commonv1 "chancery.example/chancery.git/proto/common/v1"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/base/telemetry"
	"chancery.example/chancery.git/services/cluster/clustertime"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/quota/tenantusage"
	"chancery.example/chancery.git/services/rpc/controllerclient"
	"chancery.example/chancery.git/services/rpc/crosszone"
)

// Config identifies this instance and holds its settings.
type Config = controllerclient.Instance

// Metadata is the instance's view of the metadata log; *metadata.Follower is one.
type Metadata interface {
	Image() *metadata.Image
	Await(ctx context.Context, offset int64) error
	Subscribe(p metadata.Publisher)
}

// Coordinators takes requests to the owners of shards; *coordinatorclient.Client is one.
type Coordinators interface {
	Handle(ctx context.Context, kind metadata.ShardKind, shard int32, e *commonv1.Envelope) (*commonv1.EnvelopeReply, error)
}

// Deps is what the instance works with.
type Deps struct {
	Metadata Metadata
	// Nodes returns the storage nodes by id.
	Nodes func(id int32) (storage.Node, error)
	// Coordinators are the owners of all shards, this instance among them.
	Coordinators Coordinators
	// Leaders measure the lag of groups.
	Leaders lag.Leaders
	// Controller is where the instance registers.
	Controller *controllerclient.Client
	// CrossZone has the process's bytes between zones, for the report.
	CrossZone *crosszone.Meter
	// Usage counts the groups of tenants; nil leaves them unlimited.
	Usage   *tenantusage.Meter
	Metrics *telemetry.Metrics
	Logger  *slog.Logger
	// Clock has the cluster's time; nil means the system's.
	Clock *clustertime.Clock
}

// settings are the parsed Properties.
type settings struct {
	groups        group.Config
	node          *configdef.Node
	answerTimeout time.Duration
	transactions  txn.Config
	compression   recordbatch.Compression
}

func parseSettings(c Config, logger *slog.Logger) (settings, error) {
	node := configdef.NewNodeOf(configdef.Coordinatord, c.Properties)
	s := settings{
		groups: group.Config{
			ShareOperationTimeout:         configdef.GroupShareInitializeRetryIntervalMs.Duration(node),
			OffsetsRetentionCheckInterval: configdef.OffsetsRetentionCheckIntervalMs.Duration(node),
			NewUUID:                       newUUID,
			NewID:                         func() string { return uuid.Random().String() },
			Logger:                        logger,
		},
		node:          node,
		answerTimeout: configdef.OffsetsCommitTimeoutMs.Duration(node),
		compression:   recordbatch.Compression(configdef.OffsetsTopicCompressionCodec.Of(node)),
	}
	for _, name := range configdef.GroupConsumerAssignors.Of(node) {
		if assignor.ByName(name) == nil {
			return s, fmt.Errorf("group.consumer.assignors: there is no assignor %q, only %s and %s", name, assignor.Uniform, assignor.Range)
		}
	}
	s.groups.Update = func(c *group.Config, image metadata.Reader) { updateGroupConfig(c, metadata.Configs(image, node)) }
	s.transactions = txn.Config{
		AbortInterval:  configdef.TransactionAbortTimedOutTransactionCleanupIntervalMs.Duration(node),
		ExpireInterval: configdef.TransactionRemoveExpiredTransactionCleanupIntervalMs.Duration(node),
	}
	if !s.compression.Known() {
		return s, fmt.Errorf("offsets.topic.compression.codec: there is no codec %d", s.compression)
	}
	return s, nil
}

// configs returns the settings in force.
func (s *Server) configs() *configdef.Node { return metadata.Configs(s.image.Load(), s.settings.node) }

// updateGroupConfig reads the cluster-wide settings of groups.
func updateGroupConfig(c *group.Config, node *configdef.Node) {
	c.InitialRebalanceDelay = configdef.GroupInitialRebalanceDelayMs.Duration(node)
	c.MaxSize = configdef.GroupMaxSize.Of(node)
	c.ShareMaxSize = configdef.GroupShareMaxSize.Of(node)
	c.StreamsMaxSize = configdef.GroupStreamsMaxSize.Of(node)
	c.OffsetMetadataMaxBytes = configdef.OffsetMetadataMaxBytes.Of(node)
	c.OffsetsRetention = saturate.Duration(int64(configdef.OffsetsRetentionMinutes.Of(node)), time.Minute)
	c.ProducerIDExpiration = configdef.ProducerIDExpirationMs.Duration(node)
	c.Consumer = consumerConfig(node)
}

func boundsOf(node *configdef.Node) *handler.Bounds {
	protocols := configdef.GroupCoordinatorRebalanceProtocols.Of(node)
	return &handler.Bounds{
		MinSessionTimeout: configdef.GroupMinSessionTimeoutMs.Duration(node),
		MaxSessionTimeout: configdef.GroupMaxSessionTimeoutMs.Duration(node),
		ConsumerProtocol:  slices.Contains(protocols, "consumer"),
		StreamsProtocol:   slices.Contains(protocols, "streams"),
		Assignors:         configdef.GroupConsumerAssignors.Of(node),
	}
}

// consumerConfig reads the settings of consumer groups.
func consumerConfig(node *configdef.Node) group.ConsumerConfig {
	policy := strings.ToLower(configdef.GroupConsumerMigrationPolicy.Of(node))
	return group.ConsumerConfig{
		MaxSize:              configdef.GroupConsumerMaxSize.Of(node),
		Assignors:            configdef.GroupConsumerAssignors.Of(node),
		Upgrade:              policy == "upgrade" || policy == "bidirectional",
		Downgrade:            policy == "downgrade" || policy == "bidirectional",
		RegexRefreshInterval: configdef.GroupConsumerRegexRefreshIntervalMs.Duration(node),
	}
}

// settingsOfGroups returns the lookup of a modern group's settings, for use by one goroutine. Every heartbeat calls it, so
// results are cached until the image changes; groups without configs share one entry.
func settingsOfGroups(node *configdef.Node) func(image metadata.Reader, groupType, id string) group.Settings {
	type key struct{ groupType, id string }
	var seen metadata.Reader
	cache := map[key]group.Settings{}
	return func(image metadata.Reader, groupType, id string) group.Settings {
		if image != seen {
			seen = image
			clear(cache)
		}
		configs := image.Config(metadata.ResourceGroup, id)
		k := key{groupType: groupType}
		if len(configs) > 0 {
			k.id = id
		}
		s, ok := cache[k]
		if !ok {
			s = groupSettings(metadata.Configs(image, node), groupType, configs)
			cache[k] = s
		}
		return s
	}
}

func groupSettings(node *configdef.Node, groupType string, configs map[string]string) group.Settings {
	ms := func(key configdef.GroupKey[int64]) time.Duration { return saturate.Millis(key.Of(node, configs)) }
	session := configdef.ConsumerSessionTimeoutMs
	heartbeat := configdef.ConsumerHeartbeatIntervalMs
	assignment := configdef.ConsumerAssignmentIntervalMs
	switch groupType {
	case "share":
		session = configdef.ShareSessionTimeoutMs
		heartbeat = configdef.ShareHeartbeatIntervalMs
		assignment = configdef.ShareAssignmentIntervalMs
	case "streams":
		session = configdef.StreamsSessionTimeoutMs
		heartbeat = configdef.StreamsHeartbeatIntervalMs
		assignment = configdef.StreamsAssignmentIntervalMs
	}
	return group.Settings{
		SessionTimeout:        ms(session),
		HeartbeatInterval:     ms(heartbeat),
		AssignmentInterval:    ms(assignment),
		InitialRebalanceDelay: ms(configdef.StreamsInitialRebalanceDelayMs),
		TaskOffsetInterval:    ms(configdef.StreamsTaskOffsetIntervalMs),
		AcceptableRecoveryLag: configdef.StreamsAcceptableRecoveryLag.Of(node, configs),
		StandbyReplicas:       configdef.StreamsNumStandbyReplicas.Of(node, configs),
		RackAwareTags:         configdef.StreamsRackAwareAssignmentTags.Of(node, configs),
	}
}

// newUUID is a random UUID in its usual text form, as it stands in the ids of members.
func newUUID() string {
	var u [16]byte
	// crypto/rand.Read never returns an error.
	_, _ = rand.Read(u[:])
	u[6] = u[6]&0x0f | 0x40
	u[8] = u[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", u[:4], u[4:6], u[6:8], u[8:10], u[10:])
}
