package rules

import (
	"maps"
	"strconv"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// This file decides which topics may be both compacted and tiered, which is called remote compaction. Such a topic needs a limit on its
// local retention, or its records would stay on the disks uncompacted. So the file also keeps a change of the cluster's defaults from
// taking that limit away.

// checkChosenConfigs validates the configs that a user asks for. Before is nil for a new topic.
func (m *Manager) checkChosenConfigs(topic string, after configdef.Layers, before map[string]string) error {
	begins := configdef.AsksForRemoteCompaction(after.Stored()) && !configdef.AsksForRemoteCompaction(before)
	if !begins {
		return m.node().CheckChosenTopic(after, before)
	}
	if holdsSchemas(topic) {
		return errcode.InvalidConfig.Errorf("Topic '%s' cannot be tiered, because the schema registry reads it only from the storage nodes.", topic)
	}
	if t := m.image.TopicByName(topic); t != nil {
		if err := m.checkTieringOfCopy(t); err != nil {
			return err
		}
	}
	return m.node().CheckChosenTopic(after, before)
}

// checkTieringOfCopy refuses to make a topic compacted and tiered while a restore fills it, or while its mirror is about to drop records.
// Those would be uploaded, and then copied again with the same leader epochs.
func (m *Manager) checkTieringOfCopy(t *metadata.Topic) error {
	state := m.image.Mirrors().Topic(t.ID)
	if !state.IsReadOnly() {
		return nil
	}
	if state.Restoring() != nil {
		return errcode.InvalidConfig.Errorf("Topic '%s' cannot become both compacted and tiered until its restore has ended.", t.Name)
	}
	for number, p := range state.Partitions {
		if p.CutOffset != nil {
			return errcode.InvalidConfig.Errorf("Partition %d of topic '%s' is about to drop records. Tier it once it is copied again.", number, t.Name)
		}
	}
	return clustersettings.Require(m.image, clustersettings.TieredTableMirrors)
}

// dropUnchosenCompaction returns the records that remove compact from the cleanup.policy of tiered topics, if no user of the cluster has
// ever asked for both. Release 1.0 ignores compact on a tiered topic, and may have stored it there unasked: it copies an inherited policy
// into the topic's own configs for deletion protection, for a mirror that changes direction, and in a restore. This release would compact
// such a topic.
func (m *Manager) dropUnchosenCompaction() (records []metarecord.Record) {
	if clustersettings.HasChosenRemoteCompaction(m.image) {
		return nil
	}
	for _, topic := range m.image.ConfigResources(metadata.ResourceTopic) {
		stored := m.image.Config(metadata.ResourceTopic, topic)
		if !configdef.AsksForRemoteCompaction(stored) || internaltopic.Is(topic) {
			continue
		}
		const key = string(configdef.CleanupPolicy)
		policy := configdef.WithoutCompact(stored[key])
		m.logger.Warn("removing a policy that has never applied to a tiered topic, and would now compact it",
			"topic", topic, "was", stored[key], "value", policy)
		records = append(records, &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: topic, Name: key, Value: &policy})
	}
	return records
}

// checkDefaultsKeepCompaction refuses a change of the cluster's or a node's defaults that leaves a compacted and tiered topic without
// a local retention. altered has the new configs of the topics that the same request changes.
func (m *Manager) checkDefaultsKeepCompaction(was, is *configdef.Node, altered map[string]map[string]string) error {
	for _, topic := range m.image.ConfigResources(metadata.ResourceTopic) {
		stored, isAltered := altered[topic]
		if !isAltered {
			stored = m.image.Config(metadata.ResourceTopic, topic)
		}
		if stopsCompaction(was, is, stored) {
			return errcode.InvalidConfig.Errorf("Topic '%s' is compacted and tiered, and through this default its records would stay on "+
				"the disks uncompacted. Give it a local.retention.ms or local.retention.bytes of its own first.", topic)
		}
	}
	return nil
}

// stopsCompaction reports whether new defaults take the last limit of local retention from a compacted and tiered topic.
func stopsCompaction(was, is *configdef.Node, stored map[string]string) bool {
	if !configdef.AsksForRemoteCompaction(stored) {
		return false
	}
	before, _ := was.Topic(stored) // An invalid value counts as not set, as on the storage nodes.
	after, _ := is.Topic(stored)
	return before.HasFiniteLocalRetention() && !after.HasFiniteLocalRetention()
}

// keepingCompaction returns a topic's own configs under new defaults. Nobody can refuse an edited file, so a topic whose compaction
// would stop takes the local retention that it had as its own.
func (m *Manager) keepingCompaction(topic string, own map[string]string, is *configdef.Node) map[string]string {
	stored := m.image.Config(metadata.ResourceTopic, topic)
	if !stopsCompaction(m.node(), is, stored) {
		return own
	}
	config, _ := m.node().Topic(stored)
	ms, bytes := config.LocalRetention()
	own = maps.Clone(own)
	for key, limit := range map[string]int64{"local.retention.ms": ms, "local.retention.bytes": bytes} {
		if limit >= 0 {
			own[key] = strconv.FormatInt(limit, 10)
		}
	}
	m.logger.Warn("a compacted and tiered topic keeps its local retention, because the files' new default would stop its compaction",
		"topic", topic, "local_retention_ms", ms, "local_retention_bytes", bytes)
	return own
}
