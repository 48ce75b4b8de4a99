package metadata

import (
	"maps"

	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// DefaultMarks returns the marks of a resource. Only topics have any.
func DefaultMarks(image Reader, kind ResourceType, name string) configdef.DefaultMarks {
	if t := image.TopicByName(name); kind == ResourceTopic && t != nil {
		return image.Config(ResourceDefaultMarks, t.ID.String())
	}
	return nil
}

// DefaultMarksRecords returns the records that replace a topic's marks.
func DefaultMarksRecords(id uuid.UUID, before, after configdef.DefaultMarks) (records []metarecord.Record) {
	changes, _ := configdef.Replace(configdef.TopicResource, before, after) // It refuses only long values.
	for _, c := range changes {
		records = append(records, ResourceDefaultMarks.record(id.String(), c.Name, c.Value))
	}
	return records
}

// Layers returns the configs of a resource as clients and policies see them.
func Layers(image Reader, node *configdef.Node, kind ResourceType, name string) configdef.Layers {
	l := DefaultMarks(image, kind, name).Split(node.Layers(image.Config(kind, name)))
	t := image.TopicByName(name)
	if kind != ResourceTopic || t == nil {
		return l
	}
	if image.Mirrors().Topic(t.ID).IsMirror() {
		l.Overridden = nil // Its source's values take the place of those that are removed.
		return l
	}
	if owner := image.Tenants().Get(tenant.PrefixOf(name)); owner != nil && len(l.Resource) > 0 {
		overridden := tenantsFallbacks(image, owner, name, l)
		maps.Copy(overridden, l.Overridden)
		l.Overridden = overridden
	}
	return l
}

// tenantsFallbacks returns the defaults of a tenant that replace those of a topic's own configs whose former value is unknown, as for
// a topic that was created with them.
func tenantsFallbacks(image Reader, owner *tenant.Tenant, topic string, l configdef.Layers) map[string]string {
	isUnknown := func(key string) bool {
		_, isOwn := l.Resource[key]
		return isOwn && l.Overridden[key] == ""
	}
	fallbacks := map[string]string{}
	for key, value := range owner.Retention {
		if isUnknown(key) && prefersTenants(image, topic, l, key, value) {
			fallbacks[key] = value
		}
	}
	for key, value := range owner.Tiering.LocalRetention {
		if isUnknown(key) && configdef.RemoteStorageEnable.Of(l) {
			fallbacks[key] = value
		}
	}
	return fallbacks
}

// prefersTenants chooses between a tenant's limit of retention and the cluster's: the longer one, unless the policies allow only the other.
func prefersTenants(image Reader, topic string, l configdef.Layers, key, value string) bool {
	l.Resource = nil
	l.TopicDefaults = nil
	withClusters := l
	withTenants := l
	withTenants.TopicDefaults = map[string]string{key: value}
	if allowsTenants := isAllowed(image, topic, withTenants, key); allowsTenants != isAllowed(image, topic, withClusters, key) {
		return allowsTenants
	}
	limit := configdef.Lookup(configdef.TopicResource, key)
	return !configdef.KeepsLess(withTenants.TopicValue(limit).Int, withClusters.TopicValue(limit).Int)
}

// isAllowed reports whether a topic's policies allow its value of a config.
func isAllowed(image Reader, topic string, l configdef.Layers, key string) bool {
	for _, scope := range topicpolicy.Scopes(topic) {
		stored := Policy(image, scope)[key]
		if stored == "" {
			continue
		}
		rule, err := topicpolicy.Decode(stored)
		if err != nil {
			continue // Only a later release understands it.
		}
		if _, broken := rule.Broken(topicpolicy.Topic{Name: tenant.PrefixOf(topic).Cut(topic), Configs: l}); broken {
			return false
		}
	}
	return true
}
