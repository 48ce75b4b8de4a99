package rules

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/access/naming"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// changeTenant creates, alters or deletes a tenant; see tenant.ActionKey.
func (m *Manager) changeTenant(req *kmsg.IncrementalAlterConfigsRequest) Decision {
	r := req.Resources[0]
	action, dryRun, changes := tenant.ParseRequest(r)
	records, err := m.tenantRecords(r.ResourceName, action, changes)
	if err != nil || dryRun {
		return Decision{Reply: api.ErrorResponse(req, err)}
	}
	m.logger.Info("changing a tenant", "tenant", r.ResourceName, "action", action, "changes", changes)
	if action == tenant.Delete || action == tenant.DeleteWithTopics {
		m.logTenantDeletion(m.image.Tenants().Named(r.ResourceName))
	}
	return Decision{Records: records, Atomic: true, Reply: api.ErrorResponse(req, nil)}
}

func (m *Manager) tenantRecords(name string, action tenant.Action, changes map[string]string) ([]metarecord.Record, error) {
	if action == tenant.Share || action == tenant.Unshare {
		return m.changeShare(name, action, changes)
	}
	if err := cmp.Or(tenant.CheckName(name), tenant.CheckKeys(changes)); err != nil {
		return nil, errcode.InvalidConfig.Errorf("%v", err)
	}
	switch t := m.image.Tenants().Named(name); {
	case action == tenant.Create && t != nil:
		return nil, errcode.DuplicateResource.Errorf("tenant %s exists already", name)
	case action == tenant.Create:
		changes[tenant.PrefixKey] = string(m.newPrefix())
		changes[tenant.ClusterIDKey] = m.newID().String()
		records, err := m.configureTenant(name, changes)
		if err != nil {
			return nil, err
		}
		return append(records, newTenantRules(tenant.Prefix(changes[tenant.PrefixKey]))...), nil
	case action == tenant.Release:
		return m.releaseClaims(name, changes)
	case t == nil:
		return nil, errcode.ResourceNotFound.Errorf("there is no tenant %s", name)
	case action == tenant.Open:
		return openTenant(t)
	case action == tenant.Alter:
		return m.configureTenant(name, changes)
	case action == tenant.Delete, action == tenant.DeleteWithTopics:
		return m.deleteTenant(t, action == tenant.DeleteWithTopics)
	}
	return nil, errcode.InvalidRequest.Errorf("unknown action %.100q on a tenant", action)
}

func (m *Manager) newPrefix() tenant.Prefix {
	for {
		p := tenant.NewPrefix(m.random.IntN)
		if !metadata.OfDeletedTenant(m.image, string(p)) && m.image.Tenants().Get(p) == nil && m.image.TenantUsage(p)[tenant.Topics] == 0 {
			return p
		}
	}
}

func (m *Manager) configureTenant(name string, changes map[string]string) (records []metarecord.Record, _ error) {
	if err := naming.ResolveTenant(m.image, name, changes); err != nil {
		return nil, err
	}
	closed, isClosing := changes[tenant.ClosedKey]
	configs := map[string]string{}
	maps.Copy(configs, m.image.Config(metadata.ResourceTenant, name))
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		if key == tenant.ClosedKey {
			configs[key] = closed // It is only checked.
			continue
		}
		record := &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTenant), ResourceName: name, Name: key}
		delete(configs, key)
		if value := changes[key]; value != "" && (key != tenant.SuspendedKey || value != tenant.NotSuspended) {
			configs[key] = value
			record.Value = &value
		}
		records = append(records, record)
	}
	if err := m.checkTieringDefault(m.image.Config(metadata.ResourceTenant, name), configs); err != nil {
		return nil, err
	}
	t, err := tenant.Parse(name, configs)
	if err == nil {
		err = cmp.Or(m.image.Tenants().CheckClaims(t), m.checkServerNames(t))
	}
	if err != nil {
		return nil, errcode.InvalidConfig.Errorf("%v", err)
	}
	claims, err := m.changeClaims(m.image.Tenants().Named(name), t)
	if err != nil {
		return nil, err
	}
	if isClosing {
		if err := clustersettings.Require(m.image, clustersettings.FormerClaims); err != nil {
			return nil, err
		}
		claims = append(claims, pastRecord(t.Prefix, metadata.HadPrincipalsKey, new("true")))
	}
	return slices.Concat(records, claims, m.noteResumption(t)), nil
}

// checkServerNames refuses a new server name that a gateway could take for a broker's host name.
func (m *Manager) checkServerNames(t *tenant.Tenant) error {
	old := m.image.Tenants().Named(t.Name)
	for _, name := range t.ServerNames {
		if old != nil && slices.Contains(old.ServerNames, name) {
			continue
		}
		if node, host, ok := cutHostPrefix(m.image, name); ok {
			return fmt.Errorf("by broker.host.prefixes, the server name %s stands for broker %d at %s; choose one that begins otherwise", name, node, host)
		}
	}
	return nil
}

// deleteTenant removes all that the metadata has of a tenant. Coordinators then delete its groups and transactional ids.
func (m *Manager) deleteTenant(t *tenant.Tenant, withTopics bool) (records []metarecord.Record, _ error) {
	switch topics := m.image.TenantUsage(t.Prefix)[tenant.Topics]; {
	case topics > 0 && !withTopics:
		return nil, errcode.PolicyViolation.Errorf("tenant %s has %d topic(s); delete them first, or use --delete-topics", t.Name, topics)
	case topics > 0 && !configdef.DeleteTopicEnable.Of(m.node()):
		return nil, errcode.TopicDeletionDisabled.Errorf("tenant %s has %d topic(s), and delete.topic.enable is false", t.Name, topics)
	}
	for _, link := range m.image.Mirrors().Links() {
		if link.Prefix == t.Prefix {
			return nil, errcode.PolicyViolation.Errorf("link %s leads into tenant %s; delete the link first", link.Name, t.Name)
		}
	}
	claims, err := m.changeClaims(t, nil)
	if err != nil {
		return nil, err
	}
	var deleted []uuid.UUID
	for r := range m.image.Records() {
		if topic, ok := r.(*metarecord.TopicRecord); ok && t.Prefix.Owns(topic.Name) {
			// Nobody has asked for the protection of the tenant's registry, which is of no use without the tenant.
			if err := m.checkDeletable(m.image.Topic(topic.TopicID)); err != nil && topic.Name != t.Prefix.Add(configdef.SchemaTopic) {
				return nil, err
			}
			deleted = append(deleted, topic.TopicID)
		}
		if undo, own := tenantRemoval(t, r); own {
			records = append(records, undo)
		}
	}
	listed := m.listNames(metadata.ResourcePast, metadata.DeletedTenants, []string{string(t.Prefix)}, metadata.MaxDeletedTenants)
	return slices.Concat(records, m.retire(deleted), listed, claims), nil
}

func (m *Manager) logTenantDeletion(t *tenant.Tenant) {
	for topic := range m.image.TopicsOf(t.Prefix) {
		m.logger.Info("deleting a topic, because a request deletes its tenant", "topic", topic.Name, "id", topic.ID.String())
	}
}

// tenantRemoval returns the record that undoes a record of a snapshot, and whether that one is the tenant's.
func tenantRemoval(t *tenant.Tenant, r metarecord.Record) (undo metarecord.Record, own bool) {
	switch r := r.(type) {
	case *metarecord.TopicRecord:
		return &metarecord.RemoveTopicRecord{TopicID: r.TopicID}, t.Prefix.Owns(r.Name)
	case *metarecord.ConfigRecord:
		kind := metadata.ResourceType(r.ResourceType)
		prefixed := kind == metadata.ResourceGroup || kind == metadata.ResourceClientMetrics || kind == metadata.ResourceShares
		own = prefixed && t.Prefix.Owns(r.ResourceName) || kind == metadata.ResourceTenant && r.ResourceName == t.Name ||
			kind == metadata.ResourcePolicy && r.ResourceName == topicpolicy.Resource(t.Prefix) ||
			kind == metadata.ResourcePast && r.ResourceName == metadata.PastOf(t.Prefix)
		return &metarecord.ConfigRecord{ResourceType: r.ResourceType, ResourceName: r.ResourceName, Name: r.Name}, own
	case *metarecord.AccessControlEntryRecord:
		return &metarecord.RemoveAccessControlEntryRecord{ID: r.ID}, tenant.PrefixOfPrincipal(r.Principal) == t.Prefix
	case *metarecord.UserScramCredentialRecord:
		return &metarecord.RemoveUserScramCredentialRecord{Name: r.Name, Mechanism: r.Mechanism}, t.Prefix.Owns(r.Name)
	case *metarecord.DelegationTokenRecord:
		return &metarecord.RemoveDelegationTokenRecord{TokenID: r.TokenID}, tenant.PrefixOfPrincipal(r.Owner) == t.Prefix
	case *metarecord.ClientQuotaRecord:
		own = slices.ContainsFunc(r.Entity, func(e metarecord.QuotaEntity) bool { return e.Name != nil && t.Prefix.Owns(*e.Name) })
		return &metarecord.ClientQuotaRecord{Entity: r.Entity, Key: r.Key, Remove: true}, own
	}
	return nil, false
}
