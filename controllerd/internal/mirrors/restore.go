package mirrors

import (
	"maps"
	"slices"

	"chancery.example/chancery.git/controllerd/internal/batchlimit"
	"chancery.example/chancery.git/controllerd/internal/topicids"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// A topic is restored from a recovery point as a mirror without a link, which tiering fills and then ends.

func errRestoring(topic string) error {
	return errcode.PolicyViolation.Errorf("Topic '%s' is being restored. Wait for that, or delete it.", topic)
}

// restoreTopic creates an empty mirror of a topic in a recovery point, with as many of its replicas as there are nodes.
func (m *Rules) restoreTopic(c *mirror.Change) (records []metarecord.Record, err error) {
	c.Restore.Cluster = c.Action == mirror.Recover
	pool, nodes := RestorePool(m.Image, c.Topic, c.SourceReplicas, c.Restore.Cluster)
	topic := NewTopic{
		Name: c.Topic, Partitions: c.PartitionCount, Replicas: max(1, min(c.SourceReplicas, nodes)), Configs: c.Configs, HasChosenConfigs: true,
	}
	id := topicids.New(m.Image, m.NewID())
	switch {
	case c.Restore.Cluster:
		id, err = uuid.Parse(c.TopicID)
		if err == nil {
			records, err = m.recoverTopic(topic, id, pool)
		}
	case internaltopic.IsReserved(c.Topic) || internaltopic.IsReserved(c.Restore.Topic):
		err = errcode.InvalidTopicException.Errorf("An internal topic comes back only with its whole cluster.")
	case c.PartitionCount < 1 || c.PartitionCount > batchlimit.MaxPartitions:
		err = errcode.InvalidPartitions.Errorf("A restored topic can have 1 to %d partitions, not %d.", batchlimit.MaxPartitions, c.PartitionCount)
	case m.Image.Mirrors().Tenant(tenant.PrefixOf(c.Topic)).IsElsewhere():
		err = CheckServedHere(m.Image, c.Topic)
	default:
		_, records, err = m.Topics.Create(topic, func() uuid.UUID { return id })
	}
	if err != nil {
		return nil, err
	}
	if err := kafka.CheckTopicName(c.Restore.Topic); err != nil {
		return nil, err
	}
	for _, record := range records {
		if r, ok := record.(*metarecord.PartitionRecord); ok {
			r.LeaderEpoch = max(c.Partitions[0].SourceEpoch, 0) + 1
			if c.Restore.Cluster { // What the lost cluster wrote after the point must not pass for this one's.
				r.LeaderEpoch = max(r.LeaderEpoch, metadata.RestoreEpoch(m.Image))
			}
		}
	}
	// All its configs count as followed, so that no retention applies before the restore has ended.
	state := &mirror.Topic{State: mirror.Mirroring, SinceMs: m.Now.UnixMilli(), Restore: c.Restore, Followed: map[string]string{}}
	for _, key := range []string{mirror.RetentionMs, mirror.RetentionBytes} {
		if value, ok := c.Configs[key]; ok {
			state.Followed[key] = value
		}
	}
	return append(records, metadata.StoreMirrorTopic(m.Image, id, state)...), nil
}

// recoverTopic creates a topic that the cluster has had. Policies and limits do not apply, since it may be older than they are.
func (m *Rules) recoverTopic(t NewTopic, id uuid.UUID, pool nodepool.Name) ([]metarecord.Record, error) {
	if metadata.RestoreStage(m.Image) != recovery.Filling || m.Image.TopicByName(t.Name) != nil {
		return nil, errcode.TopicAlreadyExists.Errorf("Topic '%s' exists, or the cluster is not being restored.", t.Name)
	}
	partitions, err := m.Topics.Place(planner.Topic{Name: t.Name, Pool: pool}, t.Partitions, int16(t.Replicas))
	records := []metarecord.Record{&metarecord.TopicRecord{Name: t.Name, TopicID: id}}
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		records = append(records, &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: t.Name, Name: key, Value: new(t.Configs[key])})
	}
	for i, p := range partitions {
		records = append(records, p.Record(id, int32(i)))
	}
	return records, err
}

// endRestore seals or opens a restored topic that tiering has filled. A topic that was a link's mirror at the recovery point is not opened for
// writes, and becomes that mirror again.
func (e *topicEdit) endRestore(c *mirror.Change) ([]metarecord.Record, error) {
	switch {
	case c.Restore == nil:
		return nil, errRestoring(e.topic.Name)
	case *c.Restore != *e.state.Restore:
		return nil, nil // This is an earlier restore, which goes on in a restored cluster.
	}
	if c.Action == mirror.Finish && metadata.MirrorAtPoint(e.m.Image, e.topic.ID) != nil {
		return metadata.ResumeMirrorAtPoint(e.m.Image, e.topic.ID), nil
	}
	err := e.apply(nil, c)
	return e.finish(), err
}

// RestorePool returns where a restored topic goes, and how many nodes take it there. A cluster's restore must not fail or lose replicas
// for lack of a pool, so it alone may use the default one. The balancer moves the topic once its own pool has the nodes.
func RestorePool(image *metadata.Image, topic string, replicas int, ofCluster bool) (nodepool.Name, int) {
	count := func(pool nodepool.Name) int {
		return len(slices.DeleteFunc(metadata.NodesIn(image, pool), func(b *metadata.Broker) bool { return ofCluster && b.Fenced }))
	}
	pool := metadata.TopicPool(image, topic)
	if ofCluster && count(pool) < min(max(replicas, 1), count(nodepool.Default)) {
		pool = nodepool.Default
	}
	return pool, count(pool)
}
