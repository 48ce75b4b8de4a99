package streams

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/grouprecord"
)

// Messages and records have the same fields for a topology. They are copied here, so that a new release of kmsg cannot change what
// is stored.

// StoredTopology converts the topology of a heartbeat.
func StoredTopology(t *kmsg.StreamsGroupHeartbeatRequestTopology) grouprecord.StreamsTopology {
	return grouprecord.StreamsTopology{Epoch: t.Epoch, Subtopologies: convertEach(t.Subtopologies, storedSubtopology)}
}

func storedSubtopology(s kmsg.StreamsGroupHeartbeatRequestTopologySubtopology) grouprecord.Subtopology {
	return grouprecord.Subtopology{
		SubtopologyID:           s.SubtopologyID,
		SourceTopics:            s.SourceTopics,
		SourceTopicRegex:        s.SourceTopicRegex,
		StateChangelogTopics:    convertEach(s.StateChangelogTopics, storedTopic),
		RepartitionSinkTopics:   s.RepartitionSinkTopics,
		RepartitionSourceTopics: convertEach(s.RepartitionSourceTopics, storedTopic),
		CopartitionGroups:       convertEach(s.CopartitionGroups, storedCopartitionGroup),
	}
}

func storedCopartitionGroup(g kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup) grouprecord.CopartitionGroup {
	return grouprecord.CopartitionGroup{
		SourceTopics:            g.SourceTopics,
		SourceTopicRegex:        g.SourceTopicRegex,
		RepartitionSourceTopics: g.RepartitionSourceTopics,
	}
}

func storedTopic(t kmsg.TopicInfo) grouprecord.TopicInfo {
	configs := convertEach(t.Configs, func(c kmsg.TopicInfoConfig) grouprecord.KeyValue {
		return grouprecord.KeyValue{Key: c.Key, Value: c.Value}
	})
	return grouprecord.TopicInfo{Topic: t.Topic, NumPartitions: t.NumPartitions, ReplicationFactor: t.ReplicationFactor, Configs: configs}
}

// WireTopics converts internal topics for a response.
func WireTopics(topics []grouprecord.TopicInfo) []kmsg.TopicInfo {
	return convertEach(topics, wireTopic)
}

func wireTopic(t grouprecord.TopicInfo) kmsg.TopicInfo {
	configs := convertEach(t.Configs, func(c grouprecord.KeyValue) kmsg.TopicInfoConfig {
		return kmsg.TopicInfoConfig{Key: c.Key, Value: c.Value}
	})
	return kmsg.TopicInfo{Topic: t.Topic, NumPartitions: t.NumPartitions, ReplicationFactor: t.ReplicationFactor, Configs: configs}
}

// StoredDescription converts the topology description of a request.
func StoredDescription(d *kmsg.TopologyDescription) *grouprecord.TopologyDescription {
	return &grouprecord.TopologyDescription{
		Subtopologies: convertEach(d.Subtopologies, func(s kmsg.TopologyDescriptionSubtopology) grouprecord.SubtopologyDescription {
			return grouprecord.SubtopologyDescription{SubtopologyID: s.SubtopologyID, Nodes: convertEach(s.Nodes, storedNode)}
		}),
		GlobalStores: convertEach(d.GlobalStores, func(s kmsg.TopologyDescriptionGlobalStore) grouprecord.GlobalStore {
			return grouprecord.GlobalStore{Source: storedNode(s.Source), Processor: storedNode(s.Processor)}
		}),
	}
}

// WireDescription converts a topology description for a response.
func WireDescription(d *grouprecord.TopologyDescription) *kmsg.StreamsGroupDescribeResponseGroupTopologyDescription {
	return &kmsg.StreamsGroupDescribeResponseGroupTopologyDescription{
		Subtopologies: convertEach(d.Subtopologies, func(s grouprecord.SubtopologyDescription) kmsg.TopologyDescriptionSubtopology {
			return kmsg.TopologyDescriptionSubtopology{SubtopologyID: s.SubtopologyID, Nodes: convertEach(s.Nodes, wireNode)}
		}),
		GlobalStores: convertEach(d.GlobalStores, func(s grouprecord.GlobalStore) kmsg.TopologyDescriptionGlobalStore {
			return kmsg.TopologyDescriptionGlobalStore{Source: wireNode(s.Source), Processor: wireNode(s.Processor)}
		}),
	}
}

func storedNode(n kmsg.TopologyDescriptionNode) grouprecord.TopologyNode {
	return grouprecord.TopologyNode{
		Name:         n.Name,
		NodeType:     n.NodeType,
		SourceTopics: n.SourceTopics,
		SinkTopic:    n.SinkTopic,
		Stores:       n.Stores,
		Successors:   n.Successors,
	}
}

func wireNode(n grouprecord.TopologyNode) kmsg.TopologyDescriptionNode {
	return kmsg.TopologyDescriptionNode{
		Name:         n.Name,
		NodeType:     n.NodeType,
		SourceTopics: n.SourceTopics,
		SinkTopic:    n.SinkTopic,
		Stores:       n.Stores,
		Successors:   n.Successors,
	}
}

// convertEach returns nil for an empty list, as the decoder of records does.
func convertEach[From, To any](list []From, convert func(From) To) []To {
	if len(list) == 0 {
		return nil
	}
	out := make([]To, len(list))
	for i, item := range list {
		out[i] = convert(item)
	}
	return out
}
