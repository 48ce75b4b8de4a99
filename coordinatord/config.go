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
			ShareOperationTimeout:         node.Duration("group.share.initialize.retry.interval.ms"),
			OffsetsRetentionCheckInterval: node.Duration("offsets.retention.check.interval.ms"),
			NewUUID:                       newUUID,
			NewID:                         func() string { return uuid.Random().String() },
			Logger:                        logger,
		},
		node:          node,
		answerTimeout: node.Duration("offsets.commit.timeout.ms"),
		compression:   recordbatch.Compression(node.Int("offsets.topic.compression.codec")),
	}
	for _, name := range node.List("group.consumer.assignors") {
		if assignor.ByName(name) == nil {
			return s, fmt.Errorf("group.consumer.assignors: there is no assignor %q, only %s and %s", name, assignor.Uniform, assignor.Range)
		}
	}
	s.groups.Update = func(c *group.Config, image metadata.Reader) { updateGroupConfig(c, metadata.Configs(image, node)) }
	s.transactions = txn.Config{
		AbortInterval:  node.Duration("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
		ExpireInterval: node.Duration("transaction.remove.expired.transaction.cleanup.interval.ms"),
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
	c.InitialRebalanceDelay = node.Duration("group.initial.rebalance.delay.ms")
	c.MaxSize = node.Int("group.max.size")
	c.ShareMaxSize = node.Int("group.share.max.size")
	c.StreamsMaxSize = node.Int("group.streams.max.size")
	c.OffsetMetadataMaxBytes = node.Int("offset.metadata.max.bytes")
	c.OffsetsRetention = saturate.Duration(node.Long("offsets.retention.minutes"), time.Minute)
	c.ProducerIDExpiration = node.Duration("producer.id.expiration.ms")
	c.Consumer = consumerConfig(node)
}

func boundsOf(node *configdef.Node) *handler.Bounds {
	protocols := node.List("group.coordinator.rebalance.protocols")
	return &handler.Bounds{
		MinSessionTimeout: node.Duration("group.min.session.timeout.ms"),
		MaxSessionTimeout: node.Duration("group.max.session.timeout.ms"),
		ConsumerProtocol:  slices.Contains(protocols, "consumer"),
		StreamsProtocol:   slices.Contains(protocols, "streams"),
		Assignors:         node.List("group.consumer.assignors"),
	}
}

// consumerConfig reads the settings of consumer groups.
func consumerConfig(node *configdef.Node) group.ConsumerConfig {
	policy := strings.ToLower(node.String("group.consumer.migration.policy"))
	return group.ConsumerConfig{
		MaxSize:              node.Int("group.consumer.max.size"),
		Assignors:            node.List("group.consumer.assignors"),
		Upgrade:              policy == "upgrade" || policy == "bidirectional",
		Downgrade:            policy == "downgrade" || policy == "bidirectional",
		RegexRefreshInterval: node.Duration("group.consumer.regex.refresh.interval.ms"),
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
	ms := func(name string) time.Duration { return saturate.Millis(node.GroupValue(name, configs).Int) }
	return group.Settings{
		SessionTimeout:        ms(groupType + ".session.timeout.ms"),
		HeartbeatInterval:     ms(groupType + ".heartbeat.interval.ms"),
		AssignmentInterval:    ms(groupType + ".assignment.interval.ms"),
		InitialRebalanceDelay: ms("streams.initial.rebalance.delay.ms"),
		TaskOffsetInterval:    ms("streams.task.offset.interval.ms"),
		AcceptableRecoveryLag: node.GroupValue("streams.acceptable.recovery.lag", configs).Int,
		StandbyReplicas:       int(node.GroupValue("streams.num.standby.replicas", configs).Int),
		RackAwareTags:         node.GroupValue("streams.rack.aware.assignment.tags", configs).List,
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
