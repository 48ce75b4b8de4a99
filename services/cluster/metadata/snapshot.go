package metadata

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Records are the records that make this image out of an empty one. Images with equal contents give equal records in
// the same order.
func (i *Image) Records() iter.Seq[metarecord.Record] {
	return func(yield func(metarecord.Record) bool) {
		wanted := true
		emit := func(r metarecord.Record) { wanted = wanted && yield(r) }
		i.featureRecords(emit)
		i.memberRecords(emit)
		i.topicRecords(emit)
		i.configRecords(emit)
		i.quotaRecords(emit)
		if i.nextProducerID > 0 {
			emit(&metarecord.ProducerIDsRecord{BrokerID: -1, BrokerEpoch: -1, NextProducerID: i.nextProducerID})
		}
		i.securityRecords(emit)
		i.shardRecords(emit)
	}
}

// featureRecords emits metadata.version first, since it governs how the rest is read.
func (i *Image) featureRecords(emit func(metarecord.Record)) {
	if level, ok := i.features[feature.MetadataVersion]; ok {
		emit(&metarecord.FeatureLevelRecord{Name: feature.MetadataVersion, FeatureLevel: level})
	}
	for _, name := range slices.Sorted(maps.Keys(i.features)) {
		if name != feature.MetadataVersion {
			emit(&metarecord.FeatureLevelRecord{Name: name, FeatureLevel: i.features[name]})
		}
	}
}

func (i *Image) memberRecords(emit func(metarecord.Record)) {
	for _, c := range i.controllers {
		emit(&metarecord.RegisterControllerRecord{
			ControllerID: c.ID, IncarnationID: c.IncarnationID, EndPoints: endpoints(c.Endpoints),
			Features: recordFeatures(c.SupportedFeatures),
		})
	}
	for _, b := range i.brokers {
		emit(b.record())
	}
	for _, s := range i.services {
		emit(&metarecord.RegisterServiceRecord{
			Kind: int8(s.Kind), ID: s.ID, Epoch: s.Epoch, IncarnationID: s.IncarnationID,
			EndPoints: endpoints(s.Endpoints), Rack: s.Rack, Version: s.Version, Fenced: s.Fenced, Host: s.Host,
		})
	}
}

func (b *Broker) record() *metarecord.RegisterBrokerRecord {
	return &metarecord.RegisterBrokerRecord{
		BrokerID: b.ID, IncarnationID: b.IncarnationID, BrokerEpoch: b.Epoch, EndPoints: endpoints(b.Endpoints),
		Rack: b.Rack, Fenced: b.Fenced, InControlledShutdown: b.InControlledShutdown,
		LogDirs: b.Directories, CordonedLogDirs: b.CordonedDirectories,
		Features: recordFeatures(b.SupportedFeatures),
	}
}

func recordFeatures(ranges map[string]VersionRange) []metarecord.Feature {
	var features []metarecord.Feature
	for _, name := range slices.Sorted(maps.Keys(ranges)) {
		v := ranges[name]
		features = append(features, metarecord.Feature{Name: name, MinSupportedVersion: v.Min, MaxSupportedVersion: v.Max})
	}
	return features
}

func (i *Image) topicRecords(emit func(metarecord.Record)) {
	topics := slices.SortedFunc(i.Topics(), func(a, b *Topic) int { return cmp.Compare(a.Name, b.Name) })
	for _, t := range topics {
		emit(&metarecord.TopicRecord{Name: t.Name, TopicID: t.ID})
		for n, p := range t.Partitions {
			emit(p.Record(t.ID, int32(n)))
		}
	}
}

// Record is the record that makes this partition. It shares the partition's lists.
func (p *Partition) Record(topic uuid.UUID, partition int32) *metarecord.PartitionRecord {
	r := &metarecord.PartitionRecord{
		PartitionID: partition, TopicID: topic, Replicas: p.Replicas, ISR: p.ISR, RemovingReplicas: p.RemovingReplicas,
		AddingReplicas: p.AddingReplicas, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch,
		Directories: p.Directories, EligibleLeaderReplicas: p.ELR, LastKnownELR: p.LastKnownELR,
	}
	if p.RecoveringUnclean {
		r.LeaderRecoveryState = metarecord.Recovering
	}
	return r
}

func (i *Image) configRecords(emit func(metarecord.Record)) {
	resources := slices.Clone(pastResources[:])
	for r := range i.configs.all() {
		resources = append(resources, r)
	}
	slices.SortFunc(resources, func(a, b ConfigResource) int { return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name)) })
	for _, r := range resources {
		config := i.Config(r.Type, r.Name)
		if l := slices.Index(pastResources[:], r); l >= 0 {
			config = maps.Collect(i.past[l].all())
		}
		for _, name := range slices.Sorted(maps.Keys(config)) {
			value := config[name]
			record := &metarecord.ConfigRecord{ResourceType: int8(r.Type), ResourceName: r.Name, Name: name, Value: &value}
			emit(record)
		}
	}
}

func (i *Image) quotaRecords(emit func(metarecord.Record)) {
	for _, e := range sortedKeys(i.quotas, compareEntities) {
		quotas := i.ClientQuota(e)
		for _, key := range slices.Sorted(maps.Keys(quotas)) {
			emit(&metarecord.ClientQuotaRecord{Entity: e.Parts(), Key: key, Value: quotas[key]})
		}
	}
}

func compareEntities(a, b QuotaEntity) int {
	name := func(a, b QuotaName) int {
		rank := func(n QuotaName) int {
			switch {
			case !n.Set:
				return 0
			case n.Default:
				return 1
			}
			return 2
		}
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Name, b.Name))
	}
	return cmp.Or(name(a.User, b.User), name(a.ClientID, b.ClientID), name(a.IP, b.IP))
}

// Parts returns the entity as records and requests have it.
func (e QuotaEntity) Parts() []metarecord.QuotaEntity {
	var parts []metarecord.QuotaEntity
	add := func(kind string, n QuotaName) {
		if !n.Set {
			return
		}
		p := metarecord.QuotaEntity{Type: kind}
		if !n.Default {
			p.Name = &n.Name
		}
		parts = append(parts, p)
	}
	add(quotaUser, e.User)
	add(quotaClientID, e.ClientID)
	add(quotaIP, e.IP)
	return parts
}

func (i *Image) securityRecords(emit func(metarecord.Record)) {
	byID := func(a, b *metarecord.AccessControlEntryRecord) int { return slices.Compare(a.ID[:], b.ID[:]) }
	for _, a := range slices.SortedFunc(i.ACLs(), byID) {
		emit(a)
	}
	byUser := func(a, b ScramID) int {
		return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Mechanism, b.Mechanism))
	}
	for _, id := range sortedKeys(i.scram, byUser) {
		emit(i.ScramCredential(id.User, id.Mechanism))
	}
	for _, id := range sortedKeys(i.tokens, cmp.Compare) {
		emit(i.DelegationToken(id))
	}
}

func (i *Image) shardRecords(emit func(metarecord.Record)) {
	ids := slices.SortedFunc(maps.Keys(i.shards), func(a, b ShardID) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Shard, b.Shard))
	})
	for _, id := range ids {
		s := i.shards[id]
		emit(&metarecord.ShardRecord{Kind: int8(id.Kind), Shard: id.Shard, Owner: s.Owner, Epoch: s.Epoch})
	}
}
