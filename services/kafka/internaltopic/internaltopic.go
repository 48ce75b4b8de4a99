// Package internaltopic is the table of the cluster's internal topics.
//
// It owns their names, sizes and configs, and which kind of shard each one stores. It must never create a topic.
package internaltopic

import (
	"maps"
	"strconv"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// The internal topics.
const (
	ConsumerOffsets   = "__consumer_offsets"
	TransactionState  = "__transaction_state"
	ShareGroupState   = "__share_group_state"
	RemoteLogMetadata = "__remote_log_metadata"
	// ClusterMetadata is the metadata log. It is never created as a topic, so it has no row in the table.
	ClusterMetadata = "__cluster_metadata"
)

// MinMessageBytes is the least max.message.bytes with which the services can write their state.
const MinMessageBytes = 256 << 10

// ShardKind identifies an internal topic whose partitions are shards: each has one owner, which alone may append to it.
// The numbers are stored in the metadata log and match proto/coordinator/v1.
type ShardKind int8

// The kinds of shards. NoShard is the kind of an ordinary topic.
const (
	NoShard          ShardKind = 0
	GroupShard       ShardKind = 1
	TransactionShard ShardKind = 2
	ShareShard       ShardKind = 3
	RemoteLogShard   ShardKind = 4
)

type derived map[configdef.TopicKey[int]]configdef.BrokerKey[int]

type row struct {
	name                 string
	partitions, replicas configdef.BrokerKey[int]
	// fixed maps topic configs to values, derived maps them to the node settings that hold their values.
	fixed   map[string]string
	derived derived
	// required are the configs without which the log would lose state that is still in use.
	required map[string]string
}

var (
	compacted = map[string]string{"cleanup.policy": "compact"}
	// keptWhole is for logs that only their owner may shorten.
	keptWhole = map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
)

var table = [...]row{
	GroupShard: {
		name:       ConsumerOffsets,
		required:   compacted,
		partitions: configdef.OffsetsTopicNumPartitions,
		replicas:   configdef.OffsetsTopicReplicationFactor,
		fixed:      map[string]string{"compression.type": "producer"},
		derived: derived{
			configdef.SegmentBytes: configdef.OffsetsTopicSegmentBytes,
		},
	},
	TransactionShard: {
		name:       TransactionState,
		required:   compacted,
		partitions: configdef.TransactionStateLogNumPartitions,
		replicas:   configdef.TransactionStateLogReplicationFactor,
		fixed:      map[string]string{"compression.type": "uncompressed", "unclean.leader.election.enable": "false"},
		derived: derived{
			configdef.SegmentBytes:           configdef.TransactionStateLogSegmentBytes,
			configdef.TopicMinInsyncReplicas: configdef.TransactionStateLogMinISR,
		},
	},
	ShareShard: {
		name:       ShareGroupState,
		required:   keptWhole,
		partitions: configdef.ShareCoordinatorStateTopicNumPartitions,
		replicas:   configdef.ShareCoordinatorStateTopicReplicationFactor,
		fixed:      map[string]string{"compression.type": "producer"},
		derived: derived{
			configdef.SegmentBytes:           configdef.ShareCoordinatorStateTopicSegmentBytes,
			configdef.TopicMinInsyncReplicas: configdef.ShareCoordinatorStateTopicMinISR,
		},
	},
	RemoteLogShard: {
		name:       RemoteLogMetadata,
		required:   keptWhole,
		partitions: configdef.RLMMConfigRemoteLogMetadataTopicNumPartitions,
		replicas:   configdef.RLMMConfigRemoteLogMetadataTopicReplicationFactor,
		fixed:      map[string]string{"remote.storage.enable": "false"},
		derived: derived{
			configdef.TopicMinInsyncReplicas: configdef.RLMMConfigRemoteLogMetadataTopicMinISR,
		},
	},
}

// ShardKinds iterates over all kinds in ascending order.
func ShardKinds(yield func(ShardKind) bool) {
	for k := NoShard + 1; int(k) < len(table); k++ {
		if !yield(k) {
			return
		}
	}
}

// ShardKindOf returns the kind of shard that a topic stores, or NoShard.
func ShardKindOf(topic string) ShardKind {
	for k := range table {
		if table[k].name == topic {
			return ShardKind(k)
		}
	}
	return NoShard
}

// Topic returns the topic that stores shards of this kind; it is empty for an unknown kind.
func (k ShardKind) Topic() string {
	if k < 0 || int(k) >= len(table) {
		return ""
	}
	return table[k].name
}

// Is reports whether a topic is internal.
func Is(name string) bool { return ShardKindOf(name) != NoShard }

// IsReserved is Is, and also holds for the name of the metadata log.
func IsReserved(name string) bool { return Is(name) || name == ClusterMetadata }

// AdminClientID is the client id with which Kafka's tools may write to internal topics.
const AdminClientID = "__admin_client"

// Required returns the configs that a topic must have, whatever is stored or is the default. The map must not be changed.
func Required(name string) map[string]string { return table[ShardKindOf(name)].required }

// WithRequired returns a topic's configs with the required ones in place of any other values. It does not change its argument.
func WithRequired(name string, configs map[string]string) map[string]string {
	if !Is(name) {
		return configs
	}
	merged := map[string]string{}
	maps.Copy(merged, configs)
	maps.Copy(merged, Required(name))
	return merged
}

// Spec describes how an internal topic is created.
type Spec struct {
	Name              string
	Partitions        int32
	ReplicationFactor int16
	Configs           map[string]string
}

// For returns the Spec of a topic under the node's settings, or false for an ordinary topic.
func For(name string, n *configdef.Node) (Spec, bool) {
	kind := ShardKindOf(name)
	if kind == NoShard {
		return Spec{}, false
	}
	r := &table[kind]
	s := Spec{
		Name:              name,
		Partitions:        int32(r.partitions.Of(n)),
		ReplicationFactor: int16(r.replicas.Of(n)),
		Configs:           WithRequired(name, r.fixed),
	}
	for config, setting := range r.derived {
		s.Configs[string(config)] = strconv.Itoa(setting.Of(n))
	}
	return s, true
}
