package metadata

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// LinkLedger lists what a link has made in this cluster, and so may remove: ACLs, quotas and the configs of groups.
//
// It also lists the topics and tenants that an operator has deleted here after taking them over. The source still has them,
// so the link would otherwise copy them again within seconds.
type LinkLedger struct {
	image    Reader
	resource string
}

// A deletion's key is deletedPrefix and the topic's name at the source, or deletedTenantPrefix and the tenant's name.
const (
	deletedPrefix       = "deleted:"
	deletedTenantPrefix = deletedPrefix + "@"
)

// LedgerOf returns a link's ledger.
func LedgerOf(image Reader, link string) LinkLedger {
	return LinkLedger{image: image, resource: mirror.CreatedResource(link)}
}

// Entries returns the whole ledger, which must not be changed. Mirroring chooses the keys and values, such as those of mirror.ACLKey.
func (l LinkLedger) Entries() map[string]string { return l.image.Config(ResourceMirror, l.resource) }

// Store returns the record that sets an entry, or removes it for an empty value; none if that changes nothing.
func (l LinkLedger) Store(key, value string) []metarecord.Record {
	return storeMirrorValue(l.image, l.resource, key, value)
}

// deletedTopicValue tells a topic from a later one of the same name, if the source has topic ids.
func deletedTopicValue(sourceID string) string { return cmp.Or(sourceID, "any") }

// HasDeletedTopic reports whether the mirror of a topic was deleted here. The name and the id are the source's.
func (l LinkLedger) HasDeletedTopic(name, sourceID string) bool {
	return l.Entries()[deletedPrefix+name] == deletedTopicValue(sourceID)
}

// DeletedTopicRecord makes HasDeletedTopic true.
func (l LinkLedger) DeletedTopicRecord(name, sourceID string) metarecord.Record {
	return mirrorRecord(l.resource, deletedPrefix+name, new(deletedTopicValue(sourceID)))
}

// HasDeletedTenant reports whether the copy of a tenant was deleted here. A later tenant of the same name has another prefix.
func (l LinkLedger) HasDeletedTenant(name string, p tenant.Prefix) bool {
	return l.Entries()[deletedTenantPrefix+name] == string(p)
}

// DeletedTenantRecord makes HasDeletedTenant true.
func (l LinkLedger) DeletedTenantRecord(name string, p tenant.Prefix) metarecord.Record {
	return mirrorRecord(l.resource, deletedTenantPrefix+name, new(string(p)))
}

// ForgetDeletions returns the records that remove the deletions of all topics and tenants but those to keep.
func (l LinkLedger) ForgetDeletions(keepsTopic, keepsTenant func(name string) bool) (records []metarecord.Record) {
	for _, key := range slices.Sorted(maps.Keys(l.Entries())) {
		keep := true
		if name, isTenant := strings.CutPrefix(key, deletedTenantPrefix); isTenant {
			keep = keepsTenant(name)
		} else if name, isTopic := strings.CutPrefix(key, deletedPrefix); isTopic {
			keep = keepsTopic(name)
		}
		if !keep {
			records = append(records, mirrorRecord(l.resource, key, nil))
		}
	}
	return records
}
