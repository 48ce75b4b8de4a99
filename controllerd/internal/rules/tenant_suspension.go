package rules

import (
	"strconv"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// noteResumption returns the record of the time at which a suspension ends, if a change of a tenant ends one.
func (m *Manager) noteResumption(changed *tenant.Tenant) []metarecord.Record {
	old := m.image.Tenants().Named(changed.Name)
	wasSuspended := old != nil && old.Suspension != ""
	if !wasSuspended || changed.Suspension != "" {
		return nil
	}
	return []metarecord.Record{pastRecord(changed.Prefix, metadata.ResumedKey, new(strconv.FormatInt(m.now.UnixMilli(), 10)))}
}

func pastRecord(p tenant.Prefix, key string, value *string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourcePast), ResourceName: metadata.PastOf(p), Name: key, Value: value}
}
