package rules

import (
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/metadata"
)

// ordinaryConfigBytes is the size up to which a config of an existing resource can always be set, with its resource's name and its
// key. A tenant at max.metadata.bytes must still be able to lower a retention. Resources have few keys, so this is bounded too.
const ordinaryConfigBytes = 384

// grants is what the earlier entries of a request have added to tenants.
type grants map[tenant.Prefix]*tenant.Amounts

// grant checks that an entry's tenant has room for it, and adds it to the request's grants. Only what grows is checked, so a
// tenant above a limit can change and delete what it has.
func (m *Manager) grant(granted grants, c metadata.Charge) error {
	t := m.image.Tenants().Get(c.Tenant)
	if t == nil {
		return nil
	}
	if granted[t.Prefix] == nil {
		granted[t.Prefix] = &tenant.Amounts{}
	}
	used := m.image.TenantUsage(t.Prefix)
	used.Add(granted[t.Prefix], 1)
	for l, n := range c.Positive() {
		if limit := t.Limits[l]; limit > 0 && used[l]+n > limit {
			m.refused(t, l, used[l])
			return errcode.PolicyViolation.Errorf("Tenant %s would have %d %s; its %s is %d.", t.Name, used[l]+n, nounOf(l), l.Key(), limit)
		}
	}
	// What an entry frees is left out: the entry may yet fail.
	for l, n := range c.Positive() {
		granted[t.Prefix][l] += n
	}
	return nil
}

func (m *Manager) refused(t *tenant.Tenant, l tenant.Limit, used int64) {
	if m.settings.Refused != nil {
		m.settings.Refused(t, l, used)
	}
}

func nounOf(l tenant.Limit) string {
	return map[tenant.Limit]string{
		tenant.Topics: "topics", tenant.Partitions: "partitions", tenant.ACLs: "ACLs", tenant.Users: "users", tenant.Tokens: "delegation tokens",
		tenant.Quotas: "entities with quotas", tenant.GroupConfigs: "groups with configs", tenant.MetricsSubscriptions: "subscriptions to client metrics",
		tenant.MetadataBytes: "bytes of names and values in the metadata",
	}[l]
}

// grantTopic is grant for a new topic.
func (m *Manager) grantTopic(granted grants, name string, partitions int, configs map[string]string) error {
	c := metadata.TopicCharge(name, partitions)
	if tenants := m.image.Tenants(); c.Tenant != "" && tenants != nil && tenants.Get(c.Tenant) == nil {
		return errcode.InvalidTopicException.Errorf("Topic '%s' begins like the topics of a tenant, but no tenant has that prefix.", name)
	}
	configured := metadata.ConfigCharge(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name}, configs)
	c.Add(&configured.Amounts, 1)
	return m.grant(granted, c)
}

// grantPartitions is grant for more partitions of a topic.
func (m *Manager) grantPartitions(granted grants, topic string, additional int) error {
	return m.grant(granted, metadata.Charge{Tenant: tenant.PrefixOf(topic), Amounts: tenant.Amounts{tenant.Partitions: int64(additional)}})
}

// grantConfigs is grant for a change of a resource's configs.
func (m *Manager) grantConfigs(granted grants, r resourceName, before, after map[string]string) error {
	resource := metadata.ConfigResource{Type: metadata.ResourceType(r.kind), Name: r.name}
	c, old := metadata.ConfigCharge(resource, after), metadata.ConfigCharge(resource, before)
	c.Add(&old.Amounts, -1)
	ordinary := len(before) > 0 || resource.Type == metadata.ResourceTopic
	for key, value := range after {
		was, had := before[key]
		ordinary = ordinary && (had && len(value) <= len(was) || len(r.name)+len(key)+len(value) <= ordinaryConfigBytes)
	}
	if ordinary {
		return nil
	}
	return m.grant(granted, c)
}

// grantQuotas is grant for the records that change an entity's quotas.
func (m *Manager) grantQuotas(granted grants, e metadata.QuotaEntity, records []metarecord.Record) error {
	if len(records) == 0 || m.image.ClientQuota(e) != nil {
		return nil
	}
	return m.grant(granted, metadata.QuotaCharge(e))
}

// grantUser is grant for a change of a user's credentials.
func (m *Manager) grantUser(granted grants, name string) error {
	if m.image.HasScramUser(name) {
		return nil
	}
	return m.grant(granted, metadata.UserCharge(name))
}
