package rules

import (
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/metadata"
)

type tenantSize struct{ topics, partitions int64 }

func (s tenantSize) plus(o tenantSize) tenantSize {
	return tenantSize{s.topics + o.topics, s.partitions + o.partitions}
}

// tenantSizes counts the topics and partitions of tenants.
type tenantSizes map[tenant.Prefix]tenantSize

// count adds a topic, or with a sign of -1 subtracts it.
func (s tenantSizes) count(t *metadata.Topic, sign int64) {
	if t == nil {
		return
	}
	if p := tenant.PrefixOf(t.Name); p != "" {
		if s[p] = s[p].plus(tenantSize{sign, sign * int64(len(t.Partitions))}); s[p].topics == 0 {
			delete(s, p)
		}
	}
}

// growTenant checks the limits of a topic's tenant, and adds to what the request has been granted so far.
func (m *Manager) growTenant(granted tenantSizes, topic string, by tenantSize) error {
	p := tenant.PrefixOf(topic)
	if p == "" || m.image.Tenants() == nil {
		return nil
	}
	switch t, after := m.image.Tenants().Get(p), m.tenantSizes[p].plus(granted[p]).plus(by); {
	case t == nil && by.topics > 0:
		return errcode.InvalidTopicException.Errorf("Topic '%s' begins like the topics of a tenant, but no tenant has that prefix.", topic)
	case t == nil:
	case by.topics > 0 && t.Limits.Topics > 0 && after.topics > t.Limits.Topics:
		return errcode.PolicyViolation.Errorf("Tenant %s would have %d topics; its max.topics is %d.", t.Name, after.topics, t.Limits.Topics)
	case t.Limits.Partitions > 0 && after.partitions > t.Limits.Partitions:
		return errcode.PolicyViolation.Errorf("Tenant %s would have %d partitions; its max.partitions is %d.", t.Name, after.partitions, t.Limits.Partitions)
	}
	granted[p] = granted[p].plus(by)
	return nil
}
