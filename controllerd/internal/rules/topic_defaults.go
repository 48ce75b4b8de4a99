package rules

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// This file gives topics the operator's defaults for tiered storage, and their tenant's retention. Unlike Kafka's defaults, these are
// copied into each topic's stored configs, because a later change of a default must never end a topic's tiering or delete its records.
//
// A mark (configdef.DefaultMarks) tells such a config from the topic's own, which a user has set. The mark has the value that the default
// asks for. To fit the defaults is to store values that are valid together with the topic's own configs: a default local retention of a day
// yields to an own retention.ms of an hour.
//
// When a request or a file changes the cluster's limits, the same decision fits the topics' defaults to them, and gives a topic with
// deletion protection the value without which it would lose records.

// markedConfigs are the configs of a resource, with its defaults apart from its own.
type markedConfigs struct {
	configdef.Layers
	marks configdef.DefaultMarks
}

func (c markedConfigs) tiered() bool { return configdef.RemoteStorageEnable.Of(c.Layers) }

// asked returns a copy of the marks that still apply.
func (c markedConfigs) asked() configdef.DefaultMarks { return c.marks.Asked(c.Layers) }

// tenantDefaults are the limits for which a tenant can have a default.
func tenantDefaults() []string {
	return []string{"retention.ms", "retention.bytes", "local.retention.ms", "local.retention.bytes"}
}

func (m *Manager) configsOf(r metadata.ConfigResource) markedConfigs {
	return markedConfigs{metadata.Layers(m.image, m.node(), r.Type, r.Name), metadata.DefaultMarks(m.image, r.Type, r.Name)}
}

// tieringDefaults returns whether a new topic of a name is tiered, and its tenant's local retention. The cluster's is inherited.
func (m *Manager) tieringDefaults(topic string) (enable bool, localRetention map[string]string) {
	enable = configdef.LogRemoteStorageEnable.Of(m.node())
	if t := m.image.Tenants().Get(tenant.PrefixOf(topic)); t != nil {
		return *cmp.Or(t.Tiering.Enable, &enable), t.Tiering.LocalRetention
	}
	return enable, nil
}

// newTopicDefaults returns the defaults of a topic that a client creates. It gets none for tiering if it would be refused for them,
// as a compacted topic would that does not itself ask for tiering.
func (m *Manager) newTopicDefaults(from request, t *kmsg.CreateTopicsRequestTopic) markedConfigs {
	enable, localRetention := m.tieringDefaults(t.Topic)
	_, takenOver := m.settings.Takeover[t.Topic]
	name := tenant.PrefixOf(t.Topic).Cut(t.Topic)
	if takenOver || internaltopic.Is(name) || name == configdef.SchemaTopic {
		return markedConfigs{}
	}
	own, err := creationConfigs(t)
	if err != nil {
		return markedConfigs{}
	}
	asked := configdef.DefaultMarks{}
	fit := func() (c markedConfigs) {
		for name := range own {
			delete(asked, name) // The topic never has that default, so it is no former value.
		}
		c.Layers, c.marks = m.node().FitDefaults(own, asked)
		return c
	}
	var withoutTiering markedConfigs
	if owner := m.image.Tenants().Get(tenant.PrefixOf(t.Topic)); owner != nil && owner.Retention != nil {
		maps.Copy(asked, owner.Retention)
		withoutTiering = fit()
	}
	if !enable && localRetention == nil {
		return withoutTiering
	}
	maps.Copy(asked, localRetention)
	if enable {
		asked[remoteStorageEnable] = "true"
	}
	c := fit()
	// Topic policies judge the step from the topic without the tiering defaults to the topic with them. Its partitions and replicas do not
	// change in that step, so 1 will do.
	plain := m.policyTopic(t.Topic, 1, 1, own)
	plain.Configs.TopicDefaults = withoutTiering.TopicDefaults
	given := plain
	given.Configs = c.Layers
	if !c.tiered() || m.node().CheckChosenTopic(c.Layers, nil) != nil || m.checkPolicies(from, t.Topic, &plain, given) != nil {
		return withoutTiering
	}
	return c
}

// withOwnConfigs returns the configs of a resource after a change of its own ones. A topic keeps the defaults that it has, also while
// it overrides them. It takes its tenant's local retention when it becomes tiered.
func (m *Manager) withOwnConfigs(from request, r metadata.ConfigResource, before markedConfigs, own map[string]string) markedConfigs {
	t := m.image.TopicByName(r.Name)
	if r.Type != metadata.ResourceTopic || t == nil {
		return markedConfigs{Layers: m.node().Layers(own)}
	}
	fit := func(asked configdef.DefaultMarks) (c markedConfigs) {
		c.Layers, c.marks = m.node().FitDefaults(own, asked)
		return c
	}
	if m.image.Mirrors().Topic(t.ID).IsMirror() && len(before.TopicDefaults) == 0 {
		return markedConfigs{Layers: m.node().Layers(own)}
	}
	asked := defaultsAfter(t.Name, before, own)
	// A topic that had turned tiering off itself, and removes that config, falls back to its default, unless it would be refused as a
	// tiered topic.
	_, declinedTiering := before.Resource[remoteStorageEnable]
	if declinedTiering && !before.tiered() && own[remoteStorageEnable] == "" && !m.admits(from, t, fit(asked)) {
		delete(asked, remoteStorageEnable) // As for a new topic, the default is no reason to refuse a request.
	}
	if !before.tiered() && fit(asked).tiered() {
		_, localRetention := m.tieringDefaults(t.Name)
		for name, value := range localRetention {
			if asked[name] == "" || asked[name] == configdef.Inherited {
				asked[name] = value
			}
		}
	}
	return fit(asked)
}

// defaultsAfter returns what a topic's defaults ask for once it has other configs of its own.
func defaultsAfter(topic string, before markedConfigs, own map[string]string) configdef.DefaultMarks {
	asked := before.asked()
	for name, value := range before.Overridden {
		if _, stays := own[name]; !stays {
			asked[name] = value
		}
	}
	if tenant.PrefixOf(topic) == "" {
		return asked
	}
	for _, name := range tenantDefaults() {
		_, wasOwn := before.Resource[name]
		if _, isOwn := own[name]; isOwn && !wasOwn && asked[name] == "" {
			asked[name] = configdef.Inherited // Without a mark the former value would be unknown, and the tenant's could replace it.
		}
	}
	return asked
}

// admits reports whether a topic may have some configs.
func (m *Manager) admits(from request, t *metadata.Topic, c markedConfigs) bool {
	return m.node().CheckTopic(c.Stored(), nil) == nil &&
		m.checkTopicChange(from, t, 0, func(judged *topicpolicy.Topic) { judged.Configs = c.Layers }) == nil
}

// followLimits returns the records that fit the topics to the cluster's limits, where records change those by a request or a file.
// It leaves out the topics that the same records change, because the image no longer describes them.
func (m *Manager) followLimits(records []metarecord.Record) (following []metarecord.Record) {
	node := m.nodeAfter(records)
	if node == nil {
		return nil
	}
	altered := map[string]bool{}
	for _, r := range records {
		if c, ok := r.(*metarecord.ConfigRecord); ok && c.ResourceType == int8(metadata.ResourceTopic) {
			altered[c.ResourceName] = true
		}
	}
	endangers := mayKeepLess(m.node(), node)
	for t := range m.image.Topics() {
		if altered[t.Name] {
			continue
		}
		before := m.configsOf(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: t.Name})
		own := before.Resource
		if endangers {
			own = m.keepingProtected(t.Name, before, node)
		}
		own = m.keepingCompaction(t.Name, own, node)
		if !maps.Equal(own, before.Resource) {
			following = append(following, replacingRecords(t.Name, before.Resource, own)...)
		}
		if len(before.TopicDefaults) > 0 {
			layers, marks := node.FitDefaults(own, before.asked())
			following = append(following, defaultRecords(t.Name, t.ID, before, markedConfigs{layers, marks})...)
		}
	}
	return following
}

// nodeAfter returns the cluster's defaults as they are once some records apply. It returns nil if the records change no limit of what
// topics keep.
func (m *Manager) nodeAfter(records []metarecord.Record) *configdef.Node {
	const limits = "log.retention.* log.local.retention.* log.remote.copy.lag.* log.cleanup.policy log.cleaner.min.compaction.lag.ms"
	var changes []*metarecord.ConfigRecord
	for _, r := range records {
		if c, ok := r.(*metarecord.ConfigRecord); ok && metadata.ResourceOf(c).IsDefaults() && configdef.Matches(limits, c.Name) {
			changes = append(changes, c)
		}
	}
	if changes == nil {
		return nil
	}
	return metadata.ConfigsAfter(m.image, m.settings.Node, changes)
}

// defaultRecords returns the records that change a topic's defaults and marks. They follow those of its own configs.
func defaultRecords(topic string, id uuid.UUID, before, after markedConfigs) []metarecord.Record {
	notOverwritten := maps.Clone(before.TopicDefaults)
	for name := range after.Resource {
		delete(notOverwritten, name)
	}
	return slices.Concat(
		replacingRecords(topic, notOverwritten, after.TopicDefaults),
		metadata.DefaultMarksRecords(id, before.marks, after.marks))
}

func replacingRecords(topic string, before, after map[string]string) (records []metarecord.Record) {
	changes, _ := configdef.Replace(configdef.TopicResource, before, after) // It refuses only long values.
	for _, c := range changes {
		records = append(records, &metarecord.ConfigRecord{ResourceType: int8(metadata.ResourceTopic), ResourceName: topic, Name: c.Name, Value: c.Value})
	}
	return records
}
