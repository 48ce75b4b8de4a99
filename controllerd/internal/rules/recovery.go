package rules

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/past"
	"chancery.example/chancery.git/controllerd/internal/tenants"
	"chancery.example/chancery.git/services/cluster/backup"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A recovery point is a backup of the cluster in the object store's bucket. This file has the rules for a new cluster that begins from one,
// and for purges, which remove a deleted topic or tenant from the points.
//
// A restore has three stages. While it is Filling, package mirrors fills the topics, and no client is admitted. While it is Unconfirmed,
// the cluster serves clients, but changes no object, expires nothing and runs no link, so a drill does no harm. The operator then makes it
// Confirmed.

// fromPoint returns the first records of a cluster that is restored from the bucket. It has new nodes, so it begins without topics,
// and a tiering instance asks for each when the nodes are up.
func (m *Manager) fromPoint(p *backup.Point) Decision {
	// Epochs in the restored cluster begin at floor, so that they are above those that the lost cluster has used.
	floor := m.epochFloor()
	d := Decision{Atomic: true}
	var purged []*tenant.Tenant
	for _, prefix := range p.Purged {
		if t := p.Image.Tenants().Get(prefix); t != nil {
			purged = append(purged, t)
		}
	}
	// The point's metadata is taken over, except for purged tenants, and for nodes, topics and producer ids, which begin anew.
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
			config := metadata.InRestoredCluster(r, p.Purged)
			keep = keep && config != nil
			record = config
		}
		if keep {
			d.Records = append(d.Records, record)
		}
	}
	d.Records = append(d.Records, purgedMirrors(p)...)
	restore := p.Restore
	restore.SinceMs = m.now.UnixMilli()
	d.Records = append(d.Records,
		&metarecord.ProducerIDsRecord{BrokerID: -1, BrokerEpoch: noBrokerEpoch, NextProducerID: m.randomProducerID()},
		metadata.RestoreRecord(floor), metadata.ClusterRestoreRecord(restore), metadata.RestoreStageRecord(recovery.Filling))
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
			records = append(records, metadata.LedgerOf(p.Image, link.Name).DeletedTopicRecord(link.Prefix.Cut(name), state.SourceID))
		}
	}
	return records
}

// changeRecovery decides on a recovery.Request, which travels as an IncrementalAlterConfigs: a purge, a marker of the store, or the next
// stage of a restore.
func (m *Manager) changeRecovery(req *kmsg.IncrementalAlterConfigsRequest) Decision {
	var records []metarecord.Record
	var err error
	stage := metadata.RestoreStage(m.image)
	switch action, name := recovery.Parse(req); {
	case action == recovery.Purge:
		records, err = m.purge(name)
	case action == recovery.MarkStore:
		records, err = clustersettings.DecideStoreMarker(m.image, name)
	case action == recovery.Admit && stage == recovery.Filling:
		records = append(records, metadata.RestoreStageRecord(recovery.Unconfirmed))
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
		records = append(records, metadata.RestoreStageRecord(recovery.Confirmed))
	}
	if ofBackup == recovery.Unconfirmed {
		m.logger.Warn("the restore of the metadata is confirmed: starting retention")
		records = append(records, metadata.BackupStageRecord(recovery.Confirmed))
	}
	return records, nil
}

// purge stores the request to remove deleted topics from the recovery points. name is a topic's stored name, or a deleted tenant's prefix.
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
