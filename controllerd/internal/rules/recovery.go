package rules

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/past"
	"chancery.example/chancery.git/controllerd/internal/tenants"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/planner"
)

// This file has the rules for recovery points: a cluster that begins from one, topics that are filled from one, and purges.

func recoveryRecord(resource, key string, value *string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: recovery.ResourceType, ResourceName: resource, Name: key, Value: value}
}

func stageRecord(stage recovery.Stage) metarecord.Record {
	return recoveryRecord(recovery.ClusterResource, recovery.StageKey, new(string(stage)))
}

func backupRecord(stage recovery.Stage) metarecord.Record {
	return recoveryRecord(recovery.ClusterResource, recovery.BackupKey, new(string(stage)))
}

// fromPoint returns the first records of a cluster that is restored from the bucket. It has new nodes, so it begins without topics,
// and a tiering instance asks for each when the nodes are up.
func (m *Manager) fromPoint(p *backup.Point) Decision {
	floor := m.epochFloor()
	d := Decision{Atomic: true}
	var purged []*tenant.Tenant
	for _, prefix := range p.Purged {
		if t := p.Image.Tenants().Get(prefix); t != nil {
			purged = append(purged, t)
		}
	}
	for _, record := range restored(p.Image).Records {
		keep := !slices.ContainsFunc(purged, func(t *tenant.Tenant) bool {
			_, own := tenants.Removal(t, record)
			return own
		})
		switch r := record.(type) {
		case *metarecord.RegisterBrokerRecord, *metarecord.TopicRecord, *metarecord.PartitionRecord, *metarecord.ProducerIDsRecord:
			keep = false
		case *metarecord.ShardRecord:
			r.Epoch = max(r.Epoch+1, floor)
		case *metarecord.ConfigRecord:
			keep = keep && outlastsNodes(r, p.Purged)
			if r.ResourceType == mirror.ResourceType && strings.HasPrefix(r.ResourceName, mirror.TopicPrefix) {
				r.ResourceType = recovery.ResourceType
				r.ResourceName = recovery.MirrorPrefix + r.ResourceName
			}
		}
		if keep {
			d.Records = append(d.Records, record)
		}
	}
	d.Records = append(d.Records, purgedMirrors(p)...)
	restore := p.Restore
	restore.SinceMs = m.now.UnixMilli()
	value, _ := json.Marshal(restore) // It holds only numbers.
	d.Records = append(d.Records,
		&metarecord.ProducerIDsRecord{BrokerID: -1, BrokerEpoch: noBrokerEpoch, NextProducerID: m.randomProducerID()},
		metadata.RestoreRecord(floor), recoveryRecord(recovery.ClusterResource, recovery.ValueKey, new(string(value))), stageRecord(recovery.Filling))
	return d
}

// purgedMirrors tells the restored links that their purged topics were deleted here. The links are as they were at the point, and
// would otherwise copy those topics again.
func purgedMirrors(p *backup.Point) (records []metarecord.Record) {
	for _, name := range p.PurgedTopics {
		topic := p.Image.TopicByName(name)
		if topic == nil {
			continue
		}
		state := p.Image.Mirrors().Topic(topic.ID)
		if state == nil {
			continue
		}
		link := p.Image.Mirrors().Link(state.Link)
		if link != nil && !slices.Contains(p.Purged, link.Prefix) {
			key := mirror.DeletedPrefix + link.Prefix.Cut(name)
			records = append(records, mirrorRecord(mirror.CreatedResource(link.Name), key, new(mirror.DeletedValue(state.SourceID))))
		}
	}
	return records
}

// outlastsNodes reports whether a config means anything in a cluster with other nodes. Those of topics come with their topics.
func outlastsNodes(r *metarecord.ConfigRecord, purged []tenant.Prefix) bool {
	switch metadata.ResourceType(r.ResourceType) {
	case metadata.ResourceTopic, metadata.ResourceReachability, metadata.ResourceNotices:
		return false
	case metadata.ResourceRecovery:
		return r.ResourceName != recovery.ClusterResource || r.Name != recovery.BackupKey
	case metadata.ResourceBroker:
		return r.ResourceName == ""
	case metadata.ResourceBalancer:
		return r.ResourceName == balance.ClusterResource && (r.Name == balance.InitialModeKey || r.Name == balance.PausedKey)
	case metadata.ResourceMirror:
		link := mirror.ParseLink(map[string]string{r.Name: *r.Value})
		return link == nil || !slices.Contains(purged, link.Prefix)
	default:
		return true
	}
}

// changeRecovery decides on a recovery.Request.
func (m *Manager) changeRecovery(req *kmsg.IncrementalAlterConfigsRequest) Decision {
	var records []metarecord.Record
	var err error
	stage := metadata.RestoreStage(m.image)
	switch action, name := recovery.Parse(req); {
	case action == recovery.Purge:
		records, err = m.purge(name)
	case action == clustersettings.MarkStore:
		records, err = clustersettings.DecideStoreMarker(m.image, name)
	case action == recovery.Admit && stage == recovery.Filling:
		records = append(records, stageRecord(recovery.Unconfirmed))
	case action == recovery.Confirm:
		records, err = m.confirmRestore()
	}
	return Decision{Records: records, Atomic: true, Reply: api.ErrorResponse(req, err)}
}

// confirmRestore ends the wait after a restore from the bucket, after one from a backup of the metadata, or after both.
func (m *Manager) confirmRestore() (records []metarecord.Record, _ error) {
	ofPoint := metadata.RestoreStage(m.image)
	ofBackup := metadata.BackupStage(m.image)
	if ofPoint == recovery.Filling || ofPoint == "" && ofBackup == "" {
		return nil, errcode.PolicyViolation.Errorf("This cluster has no finished restore that could be confirmed.")
	}
	if ofPoint == recovery.Unconfirmed {
		m.logger.Warn("the restore is confirmed: taking the object store over, and starting retention and links")
		records = append(records, stageRecord(recovery.Confirmed))
	}
	if ofBackup == recovery.Unconfirmed {
		m.logger.Warn("the restore of the metadata is confirmed: starting retention")
		records = append(records, backupRecord(recovery.Confirmed))
	}
	return records, nil
}

func (m *Manager) purge(name string) ([]metarecord.Record, error) {
	if t := m.image.Tenants().Get(tenant.Prefix(name)); t != nil {
		return nil, errcode.PolicyViolation.Errorf("Tenant %s still exists. Delete it first.", t.Name)
	}
	if metadata.RestoreStage(m.image).IsPending() {
		return nil, errcode.PolicyViolation.Errorf("This cluster changes no object until its restore is confirmed.")
	}
	if err := kafka.CheckTopicName(name); err != nil && !tenant.IsPrefix(name) {
		return nil, err
	}
	m.logger.Warn("purging deleted topics from the recovery points, as a request asks", "name", name)
	return past.Add(m.image, metadata.Purges, m.now, name), nil
}

func errRestoring(topic string) error {
	return errcode.PolicyViolation.Errorf("Topic '%s' is being restored. Wait for that, or delete it.", topic)
}

// restoreTopic creates an empty mirror of a topic in a recovery point, with as many of its replicas as there are nodes.
func (m *mirrorRules) restoreTopic(q *mirrorRequest, c *mirror.Change) (records []metarecord.Record, err error) {
	c.Restore.Cluster = c.Action == mirror.Recover
	pool, nodes := restorePool(m.image, c.Topic, c.SourceReplicas, c.Restore.Cluster)
	topic := &kmsg.CreateTopicsRequestTopic{
		Topic: c.Topic, NumPartitions: c.PartitionCount, ReplicationFactor: int16(max(1, min(c.SourceReplicas, nodes))),
	}
	for _, key := range slices.Sorted(maps.Keys(c.Configs)) {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(c.Configs[key])})
	}
	id := m.newTopicID()
	switch {
	case c.Restore.Cluster:
		id, err = uuid.Parse(c.TopicID)
		if err == nil {
			records, err = m.recoverTopic(topic, id, pool)
		}
	case internaltopic.IsReserved(c.Topic) || internaltopic.IsReserved(c.Restore.Topic):
		err = errcode.InvalidTopicException.Errorf("An internal topic comes back only with its whole cluster.")
	case c.PartitionCount < 1 || c.PartitionCount > maxPartitionsPerRequest:
		err = errcode.InvalidPartitions.Errorf("A restored topic can have 1 to %d partitions, not %d.", maxPartitionsPerRequest, c.PartitionCount)
	case m.image.Mirrors().Tenant(tenant.PrefixOf(c.Topic)).IsElsewhere():
		err = checkServedHere(m.image, c.Topic)
	default:
		from := ownRequest()
		from.choosesConfigs = true
		_, records, err = m.createTopic(from, topic, nil, q.granted, q.planned, func(string, []*metadata.Partition) (uuid.UUID, error) { return id, nil })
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
				r.LeaderEpoch = max(r.LeaderEpoch, metadata.RestoreEpoch(m.image))
			}
		}
	}
	// All its configs count as followed, so that no retention applies before the restore has ended.
	state := &mirror.Topic{State: mirror.Mirroring, SinceMs: m.now.UnixMilli(), Restore: c.Restore, Followed: map[string]string{}}
	for _, key := range []string{mirror.RetentionMs, mirror.RetentionBytes} {
		if value, ok := c.Configs[key]; ok {
			state.Followed[key] = value
		}
	}
	return append(records, m.storeMirrorState(id, state)...), nil
}

// recoverTopic creates a topic that the cluster has had. Policies and limits do not apply, since it may be older than they are.
func (m *mirrorRules) recoverTopic(t *kmsg.CreateTopicsRequestTopic, id uuid.UUID, pool nodepool.Name) ([]metarecord.Record, error) {
	if metadata.RestoreStage(m.image) != recovery.Filling || m.image.TopicByName(t.Topic) != nil {
		return nil, errcode.TopicAlreadyExists.Errorf("Topic '%s' exists, or the cluster is not being restored.", t.Topic)
	}
	partitions, err := m.placePartitions(planner.Topic{Name: t.Topic, Pool: pool}, t.NumPartitions, t.ReplicationFactor)
	records := []metarecord.Record{&metarecord.TopicRecord{Name: t.Topic, TopicID: id}}
	for _, c := range t.Configs {
		records = append(records, &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: t.Topic, Name: c.Name, Value: c.Value})
	}
	for i, p := range partitions {
		records = append(records, p.Record(id, int32(i)))
	}
	return records, err
}

// endRestore seals or opens a topic that has been filled. One that was a mirror in the lost cluster gets that state back instead.
func (e *mirrorEdit) endRestore(c *mirror.Change) ([]metarecord.Record, error) {
	switch {
	case c.Restore == nil:
		return nil, errRestoring(e.topic.Name)
	case *c.Restore != *e.state.Restore:
		return nil, nil // This is an earlier restore, which goes on in a restored cluster.
	}
	resource := mirror.TopicResource(e.topic.ID)
	earlier := e.m.image.Config(metadata.ResourceRecovery, recovery.MirrorPrefix+resource)
	if c.Action != mirror.Finish || earlier == nil {
		err := e.apply(nil, c)
		return e.finish(), err
	}
	records := e.m.removeMirrorResource(resource)
	for _, key := range slices.Sorted(maps.Keys(earlier)) {
		records = append(records, mirrorRecord(resource, key, new(earlier[key])), recoveryRecord(recovery.MirrorPrefix+resource, key, nil))
	}
	return records, nil
}
