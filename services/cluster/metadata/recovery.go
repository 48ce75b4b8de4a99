package metadata

import (
	"cmp"
	"encoding/json"
	"strconv"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// RestoreStage returns how far the cluster's restore from the bucket is.
func RestoreStage(image Reader) recovery.Stage {
	return recovery.Stage(image.Config(ResourceRecovery, recovery.ClusterResource)[recovery.StageKey])
}

// RestoreStageRecord sets what RestoreStage returns.
func RestoreStageRecord(stage recovery.Stage) metarecord.Record {
	return ResourceRecovery.record(recovery.ClusterResource, recovery.StageKey, new(string(stage)))
}

// BackupStage returns whether the restore of a backup of the metadata is confirmed; it is empty without such a restore.
func BackupStage(image Reader) recovery.Stage {
	return recovery.Stage(image.Config(ResourceRecovery, recovery.ClusterResource)[recovery.BackupKey])
}

// BackupStageRecord sets what BackupStage returns.
func BackupStageRecord(stage recovery.Stage) metarecord.Record {
	return ResourceRecovery.record(recovery.ClusterResource, recovery.BackupKey, new(string(stage)))
}

// IsRestoreState reports whether RestoreStage, BackupStage or ClusterRestore depend on the resource.
func (r ConfigResource) IsRestoreState() bool {
	return r == ConfigResource{ResourceRecovery, recovery.ClusterResource}
}

// RetentionWaits reports whether no record may expire, because a restore may have brought back a retention that was raised since.
func RetentionWaits(image Reader) bool {
	return RestoreStage(image).IsPending() || BackupStage(image).IsPending()
}

// ClusterRestore returns the restore that has made the cluster; it is zero for none.
func ClusterRestore(image Reader) (c recovery.Cluster) {
	_ = json.Unmarshal([]byte(image.Config(ResourceRecovery, recovery.ClusterResource)[recovery.ValueKey]), &c) // It stays zero.
	return c
}

// ClusterRestoreRecord sets what ClusterRestore returns.
func ClusterRestoreRecord(c recovery.Cluster) metarecord.Record {
	text, _ := json.Marshal(c) // It holds only numbers and strings.
	return ResourceRecovery.record(recovery.ClusterResource, recovery.ValueKey, new(string(text)))
}

// ActiveLinks returns the links that may run. Those of a drill must not reach their sources.
func ActiveLinks(image Reader) []*mirror.Link {
	if RestoreStage(image).IsPending() {
		return nil
	}
	return image.Mirrors().Links()
}

// IsPurged reports whether a topic was deleted before a purge of its name or its tenant. A deletion that is not on record is an old one,
// or happened with the cluster's restore, if the topic is newer than the restored point.
func IsPurged(image Reader, name string, id uuid.UUID) bool {
	// The times have equally many digits.
	purgedMs := max(image.PastTime(Purges, name), image.PastTime(Purges, string(tenant.PrefixOf(name))))
	return purgedMs != "" && image.Topic(id) == nil &&
		cmp.Or(image.PastTime(DeletedTopics, id.String()), strconv.FormatInt(ClusterRestore(image).SinceMs, 10)) <= purgedMs
}
