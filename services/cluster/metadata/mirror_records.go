package metadata

import (
	"maps"
	"slices"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// This file writes what Mirrors reads. Each function returns only the records that differ from the image.

func mirrorRecord(resource, key string, value *string) metarecord.Record {
	return ResourceMirror.record(resource, key, value)
}

// storeMirrorValue returns the record that sets a key, or removes it for an empty value.
func storeMirrorValue(image Reader, resource, key, value string) []metarecord.Record {
	switch {
	case image.Config(ResourceMirror, resource)[key] == value:
		return nil
	case value == "":
		return []metarecord.Record{mirrorRecord(resource, key, nil)}
	}
	return []metarecord.Record{mirrorRecord(resource, key, &value)}
}

func removeMirrorResource(image Reader, resource string) (records []metarecord.Record) {
	for _, key := range slices.Sorted(maps.Keys(image.Config(ResourceMirror, resource))) {
		records = append(records, mirrorRecord(resource, key, nil))
	}
	return records
}

// StoreLink creates or replaces a link.
func StoreLink(image Reader, link *mirror.Link) []metarecord.Record {
	return storeMirrorValue(image, mirror.LinkPrefix+link.Name, mirror.ValueKey, mirror.Encode(link))
}

// RemoveLink removes a link and its ledger.
func RemoveLink(image Reader, name string) []metarecord.Record {
	return slices.Concat(removeMirrorResource(image, mirror.LinkPrefix+name), removeMirrorResource(image, mirror.CreatedResource(name)))
}

// StoreMirrorTopic creates or replaces a topic's state. It leaves alone the partitions that the state does not list.
func StoreMirrorTopic(image Reader, id uuid.UUID, state *mirror.Topic) []metarecord.Record {
	resource := mirror.TopicResource(id)
	records := storeMirrorValue(image, resource, mirror.ValueKey, mirror.Encode(state))
	for _, number := range slices.Sorted(maps.Keys(state.Partitions)) {
		var value string
		if p := state.Partitions[number]; p != (mirror.Partition{}) {
			value = mirror.Encode(p)
		}
		records = append(records, storeMirrorValue(image, resource, mirror.PartitionKey(number), value)...)
	}
	return records
}

// RemoveMirrorTopic removes a topic's state.
func RemoveMirrorTopic(image Reader, id uuid.UUID) []metarecord.Record {
	return removeMirrorResource(image, mirror.TopicResource(id))
}

// StoreMirrorTenant creates or replaces a tenant's state.
func StoreMirrorTenant(image Reader, p tenant.Prefix, state *mirror.Tenant) []metarecord.Record {
	return storeMirrorValue(image, mirror.TenantResource(p), mirror.ValueKey, mirror.Encode(state))
}

// TenantLedger returns the entries of a copied tenant's ledger, which must not be changed. Package tenantcopy gives them their meaning.
// They share a resource with the tenant's state, so the map also has mirror.ValueKey.
func TenantLedger(image Reader, p tenant.Prefix) map[string]string {
	return image.Config(ResourceMirror, mirror.TenantResource(p))
}

// StoreTenantLedger replaces all entries of a tenant's ledger.
func StoreTenantLedger(image Reader, p tenant.Prefix, ledger map[string]string) (records []metarecord.Record) {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(ledger)), maps.Keys(TenantLedger(image, p)))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if key != mirror.ValueKey {
			records = append(records, storeMirrorValue(image, mirror.TenantResource(p), key, ledger[key])...)
		}
	}
	return records
}

// StoreTrialOffsets saves the offsets that a tenant's groups have before its trial.
func StoreTrialOffsets(image Reader, p tenant.Prefix, offsets []mirror.GroupOffset) []metarecord.Record {
	records := RemoveTrialOffsets(image, p)
	configs := mirror.EncodeOffsets(offsets)
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		records = append(records, mirrorRecord(mirror.TrialResource(p), key, new(configs[key])))
	}
	return records
}

// TrialOffsets returns what StoreTrialOffsets has saved.
func TrialOffsets(image Reader, p tenant.Prefix) ([]mirror.GroupOffset, error) {
	return mirror.ParseOffsets(image.Config(ResourceMirror, mirror.TrialResource(p)))
}

// RemoveTrialOffsets removes what StoreTrialOffsets has saved.
func RemoveTrialOffsets(image Reader, p tenant.Prefix) []metarecord.Record {
	return removeMirrorResource(image, mirror.TrialResource(p))
}
