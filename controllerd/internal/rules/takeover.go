package rules

import (
	"slices"

	"chancery.example/chancery.git/controllerd/internal/topicids"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// This file keeps the counters of this cluster above those in logs that another cluster wrote.

// passForeignEpochs returns the records that raise leader epochs above those that a node has found in its logs. With a lower one,
// followers refuse the old records, and Java consumers whose commit has the old epoch ignore the partition's leader.
func (m *Manager) passForeignEpochs(node int32, logs []heartbeat.Log) (records []metarecord.Record) {
	for _, l := range logs {
		p := m.image.Partition(l.TopicID, l.Partition)
		if p == nil || l.HighestEpoch <= p.LeaderEpoch || l.HighestEpoch > metadata.MaxForeignEpoch || !slices.Contains(p.Replicas, node) {
			continue
		}
		r := p.Record(l.TopicID, l.Partition)
		r.LeaderEpoch = l.HighestEpoch + 1
		r.PartitionEpoch++
		records = append(records, r)
		const kind = internaltopic.TransactionShard
		if shard := m.image.Shard(kind, l.Partition); m.image.Topic(l.TopicID).Name == kind.Topic() && shard.Epoch <= r.LeaderEpoch {
			records = append(records, &metarecord.ShardRecord{Kind: int8(kind), Shard: l.Partition, Owner: shard.Owner, Epoch: r.LeaderEpoch + 1})
		}
	}
	if len(records) > 0 {
		m.logger.Info("raising epochs above those in logs from another cluster", "node", node, "changes", len(records))
	}
	return records
}

// identify returns the id of a new topic. A topic that is taken over keeps the id and the leader epoch that it had in its old
// cluster, because committed offsets and share group state are keyed by the one and checked against the other.
func (m *Manager) identify(name string, partitions []*metadata.Partition) (uuid.UUID, error) {
	old, ok := m.settings.Takeover[name]
	if !ok {
		return topicids.New(m.image, m.newID()), nil
	}
	if other := m.image.Topic(old.ID); other != nil {
		return uuid.Zero, errcode.InvalidConfig.Errorf("Topic '%s' is taken over with the id %s, which topic '%s' has.", name, old.ID, other.Name)
	}
	for _, p := range partitions {
		p.LeaderEpoch = old.LeaderEpoch
	}
	return old.ID, nil
}

// checkDeletable refuses to delete a protected topic. It also keeps ids unique: a topic that is being taken over would get its id
// again, and with it leftovers of its data.
func (m *Manager) checkDeletable(t *metadata.Topic) error {
	configs := m.image.Config(metadata.ResourceTopic, t.Name)
	if configdef.DeletionProtectionEnable.In(configs) {
		return configdef.ErrProtected(t.Name, "was not deleted")
	}
	if m.settings.Takeover[t.Name].ID == t.ID {
		return errcode.TopicDeletionDisabled.Errorf("Topic '%s' cannot be deleted while the controllers take it over; "+
			"remove takeover.metadata.log.dir and takeover.topics from their configuration.", t.Name)
	}
	return checkInternalDeletion(t.Name, configs)
}
