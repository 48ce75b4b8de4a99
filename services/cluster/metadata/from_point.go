package metadata

import (
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// This file says what becomes of each kind of state when a cluster is restored from a recovery point in the bucket.

// InRestoredCluster returns what a cluster that is restored from the bucket begins with in place of a config of the point, or nil.
// That cluster has other nodes, and no topics until tiering has asked for each. Purged are the tenants that must not come back.
func InRestoredCluster(r *metarecord.ConfigRecord, purged []tenant.Prefix) *metarecord.ConfigRecord {
	if !outlastsNodes(r, purged) {
		return nil
	}
	if ResourceType(r.ResourceType) == ResourceMirror && strings.HasPrefix(r.ResourceName, mirror.TopicPrefix) {
		// A topic is filled as a mirror of the point. So the state that it had as a link's mirror waits elsewhere meanwhile.
		return ResourceRecovery.record(recovery.MirrorPrefix+r.ResourceName, r.Name, r.Value)
	}
	return r
}

func outlastsNodes(r *metarecord.ConfigRecord, purged []tenant.Prefix) bool {
	switch ResourceType(r.ResourceType) {
	case ResourceTopic, ResourceReachability, ResourceNotices:
		return false
	case ResourceRecovery:
		return r.ResourceName != recovery.ClusterResource || r.Name != recovery.BackupKey
	case ResourceBroker:
		return r.ResourceName == ""
	case ResourceBalancer:
		return r.ResourceName == balance.ClusterResource && (r.Name == balance.InitialModeKey || r.Name == balance.PausedKey)
	case ResourceMirror:
		link := mirror.ParseLink(map[string]string{r.Name: *r.Value})
		return link == nil || !slices.Contains(purged, link.Prefix)
	default:
		return true
	}
}

func stateAtPointResource(id uuid.UUID) string {
	return recovery.MirrorPrefix + mirror.TopicResource(id)
}

// MirrorAtPoint returns the state that a topic which is being restored had in the lost cluster, or nil.
func MirrorAtPoint(image Reader, id uuid.UUID) *mirror.Topic {
	return mirror.ParseTopic(image.Config(ResourceRecovery, stateAtPointResource(id)))
}

// ResumeMirrorAtPoint returns the records that replace a topic's state by its MirrorAtPoint, byte for byte.
func ResumeMirrorAtPoint(image Reader, id uuid.UUID) []metarecord.Record {
	atPoint := image.Config(ResourceRecovery, stateAtPointResource(id))
	records := RemoveMirrorTopic(image, id)
	for _, key := range slices.Sorted(maps.Keys(atPoint)) {
		records = append(records,
			mirrorRecord(mirror.TopicResource(id), key, new(atPoint[key])),
			ResourceRecovery.record(stateAtPointResource(id), key, nil))
	}
	return records
}
