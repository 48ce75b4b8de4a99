package rules

import (
	"cmp"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/access/naming"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/tenantname"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

func shareRecord(reader tenant.Prefix, as string, id *string) metarecord.Record {
	return &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceShares), ResourceName: string(reader), Name: as, Value: id}
}

// changeShare decides on tenant.Share and tenant.Unshare.
func (m *Manager) changeShare(name string, action tenant.Action, asked map[string]string) ([]metarecord.Record, error) {
	for _, key := range slices.Sorted(maps.Keys(asked)) {
		if key != tenant.SharedTopicKey && key != tenant.SharedAsKey {
			return nil, errcode.InvalidConfig.Errorf("a share has no key %.100q: expected %s or %s", key, tenant.SharedTopicKey, tenant.SharedAsKey)
		}
	}
	reader := m.image.Tenants().Named(name)
	if reader == nil {
		return nil, errcode.ResourceNotFound.Errorf("there is no tenant %.100s", name)
	}
	written := asked[tenant.SharedTopicKey]
	as := asked[tenant.SharedAsKey]
	stored, err := tenantname.ForOperator(m.image.Tenants()).Resolve(tenantname.Topic, written)
	if err != nil {
		return nil, err
	}
	if action == tenant.Unshare {
		return m.unshare(reader, stored, as)
	}
	topic := m.image.TopicByName(stored)
	if topic == nil {
		return nil, errcode.ResourceNotFound.Errorf("there is no topic %.300q; expected the owner's name for it, such as @acme/orders", written)
	}
	if as == "" {
		as = tenant.PrefixOf(stored).Cut(stored)
	}
	if err := m.checkShare(topic, reader, as); err != nil {
		return nil, err
	}
	records := m.endShares(reader.Prefix, map[string]bool{topic.ID.String(): true}) // The reader's own topic may hide an earlier one.
	return append(records, shareRecord(reader.Prefix, as, new(topic.ID.String()))), nil
}

func (m *Manager) checkShare(topic *metadata.Topic, reader *tenant.Tenant, as string) error {
	name := reader.Prefix.Add(as)
	if kafka.CheckTopicName(name) != nil || tenant.PrefixOf(as) != "" {
		return errcode.InvalidTopicException.Errorf("%.300q is no name for a topic of tenant %s: expected up to 240 letters, digits, '.', '_' and '-', "+
			"without a tenant", as, reader.Name)
	}
	for _, own := range []string{tenant.PrefixOf(topic.Name).Cut(topic.Name), as} {
		if isInternalTopic(own) || own == configdef.SchemaTopic {
			return errcode.InvalidTopicException.Errorf("%s is reserved for the cluster, and cannot be a shared topic", own)
		}
	}
	switch before := m.image.SharedWith(reader.Prefix).Topic(topic.ID); {
	case reader.Prefix.Owns(topic.Name):
		return errcode.InvalidRequest.Errorf("the topic belongs to tenant %s; expected another tenant to share it with", reader.Name)
	case before != nil && before.Name != name: // Clients know one name for each id.
		return errcode.DuplicateResource.Errorf("tenant %s reads this topic as %s already; unshare it first", reader.Name, reader.Prefix.Cut(before.Name))
	case before == nil && metadata.ReadableTopic(m.image, name) != nil:
		return errcode.TopicAlreadyExists.Errorf("tenant %s has a topic %s already; share this one under another name", reader.Name, as)
	}
	return nil
}

// unshare takes the topic's stored name at its owner or at the reader, or the reader's own name for it.
func (m *Manager) unshare(reader *tenant.Tenant, stored, as string) ([]metarecord.Record, error) {
	readersName := reader.Prefix.Add(as)
	if t := metadata.ReadableTopic(m.image, cmp.Or(stored, readersName)); t != nil {
		if records := m.endShares(reader.Prefix, map[string]bool{t.ID.String(): true}); records != nil {
			return records, nil
		}
	}
	return nil, errcode.ResourceNotFound.Errorf("no such topic is shared with tenant %s; 'chancery tenants shares' lists those that are", reader.Name)
}

func (m *Manager) endShares(reader tenant.Prefix, ids map[string]bool) (records []metarecord.Record) {
	shared := m.image.Config(metadata.ResourceShares, string(reader))
	for _, as := range slices.Sorted(maps.Keys(shared)) {
		if ids[shared[as]] {
			records = append(records, shareRecord(reader, as, nil), pastRecord(reader, naming.EndedShareKey(as), new(shared[as])))
		}
	}
	return records
}

// endAllShares returns the records that go with the deletion of topics.
func (m *Manager) endAllShares(deleted []uuid.UUID) (records []metarecord.Record) {
	ids := map[string]bool{}
	for _, id := range deleted {
		ids[id.String()] = true
	}
	for _, reader := range m.image.ConfigResources(metadata.ResourceShares) {
		records = append(records, m.endShares(tenant.Prefix(reader), ids)...)
	}
	return records
}
