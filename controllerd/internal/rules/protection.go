package rules

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/base/units"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// A topic is protected if it has deletion protection turned on. That would be worth little if retention.ms=1 could still empty it, so this
// file keeps changes of configs from taking its records. Its ordinary retention and compaction go on.
//
// Such a change can come in three ways. A request on the topic is refused (checkProtection, checkRequestKeepsRecords), and so is a request
// on the defaults that it inherits (checkDefaultsKeepRecords). An edited config file cannot be refused, so the topic keeps its former
// values (keepingProtected).

// staysProtected reports whether a topic's protection applies to a change. Only the value false lifts it within the same change: a tool
// that removes every config which its file omits has not asked for the loss that follows.
func staysProtected(before, after map[string]string) bool {
	return configdef.DeletionProtectionEnable.In(before) && !configdef.IsUnprotected(after)
}

// checkProtection refuses those changes of a protected topic's configs that nobody may make, not even a cluster link that mirrors the
// topic.
func (m *Manager) checkProtection(t *metadata.Topic, before, after map[string]string) error {
	if !staysProtected(before, after) {
		return nil
	}
	was, _ := m.node().Topic(before) // An invalid value counts as not set, as on the storage nodes.
	is, _ := m.node().Topic(after)
	// The schema registry reads only from the storage nodes, so it loses what retention deletes and what is only in the remote tier.
	leaks := func(c configdef.Topic) bool { return c.RemoteStorageEnable || c.CleanupDelete }
	switch {
	case was.RemoteStorageEnable && !is.RemoteStorageEnable:
		return configdef.ErrProtected(t.Name, "turning off tiered storage would delete its remote records")
	case holdsSchemas(t.Name) && !leaks(was) && leaks(is):
		return configdef.ErrProtected(t.Name, "retention or tiered storage would take its schemas from the registry")
	case m.image.Mirrors().Topic(t.ID).GivesUpRetention(before, after):
		return configdef.ErrProtected(t.Name, "without a retention of its own it would drop the records that its source no longer has")
	}
	return nil
}

func holdsSchemas(topic string) bool {
	return tenant.PrefixOf(topic).Cut(topic) == configdef.SchemaTopic
}

// checkRequestKeepsRecords refuses a client's change after which a protected topic keeps less. A request that replaces all configs
// must also name the protection.
func (m *Manager) checkRequestKeepsRecords(topic string, before, after map[string]string, replace bool) error {
	if !staysProtected(before, after) {
		return nil
	}
	if replace && !configdef.DeletionProtectionEnable.In(after) {
		return errcode.PolicyViolation.Errorf("Topic '%s' is protected from deletion, and this request replaces all its configs without %s. "+
			"Include it as true to keep the protection, or as false to lift it.", topic, configdef.DeletionProtectionEnable)
	}
	for _, node := range m.distinctNodes() {
		change := configChange{node, node, before, after}
		if keys := change.shortened(); len(keys) > 0 {
			return configdef.ErrProtected(topic, change.describe(keys[0]))
		}
	}
	return nil
}

// distinctNodes returns the cluster's defaults, and those of each storage node that has dynamic configs of its own.
func (m *Manager) distinctNodes() []*configdef.Node {
	nodes := []*configdef.Node{m.node()}
	for _, b := range m.image.Brokers() {
		if len(m.image.Config(metadata.ResourceBroker, strconv.Itoa(int(b.ID)))) > 0 {
			nodes = append(nodes, metadata.BrokerConfigs(m.image, m.settings.Node, b.ID))
		}
	}
	return nodes
}

// checkDefaultsKeepRecords refuses a change of the cluster's or a node's defaults by which a protected topic would lose records.
// altered has the new configs of the topics that the same request changes.
func (m *Manager) checkDefaultsKeepRecords(was, is *configdef.Node, altered map[string]map[string]string) error {
	if !mayKeepLess(was, is) {
		return nil
	}
	var first string
	losing := 0
	for _, topic := range m.image.ConfigResources(metadata.ResourceTopic) {
		change := configChange{was: was, is: is, before: m.image.Config(metadata.ResourceTopic, topic)}
		change.after = change.before
		if configs, ok := altered[topic]; ok {
			change.after = configs
		}
		if !staysProtected(change.before, change.after) {
			continue
		}
		keys := change.losing(topic)
		if len(keys) == 0 {
			continue
		}
		losing++
		if first == "" {
			first = fmt.Sprintf("Topic '%s' is protected from deletion, and %s", topic, change.describe(keys[0]))
		}
	}
	if losing == 0 {
		return nil
	}
	return errcode.PolicyViolation.Errorf("%s through this default. Give each protected topic that inherits it a value of its own first, "+
		"or set its %s to false. There are %d of them.", first, configdef.DeletionProtectionEnable, losing)
}

// mayKeepLess reports whether new defaults could take records from any topic. Most cannot, which spares a look at each protected one.
func mayKeepLess(before, after *configdef.Node) bool {
	was, _ := before.Topic(nil)
	is, _ := after.Topic(nil)
	return is.CleanupDelete != was.CleanupDelete || is.CleanupCompact != was.CleanupCompact || is.MinCompactionLagMs < was.MinCompactionLagMs ||
		configdef.KeepsLess(is.RetentionMs, was.RetentionMs) || configdef.KeepsLess(is.RetentionBytes, was.RetentionBytes)
}

// keepingProtected returns a topic's own configs under new defaults. Nobody can refuse an edited file, so a protected topic that would
// lose records takes the values that it had as its own.
func (m *Manager) keepingProtected(topic string, before markedConfigs, is *configdef.Node) map[string]string {
	if !configdef.DeletionProtectionEnable.In(before.Resource) {
		return before.Resource
	}
	own := maps.Clone(before.Resource)
	stored := before.Stored()
	for _, key := range (configChange{m.node(), is, stored, stored}).losing(topic) {
		own[key] = before.TopicText(key)
		if key == string(configdef.CleanupPolicy) {
			own[key] = configdef.PolicyToKeep(own[key], stored)
		}
		m.logger.Warn("a protected topic keeps its value, because the files' new default would delete its records",
			"topic", topic, "key", key, "value", own[key])
	}
	return own
}

// configChange is a change of a topic's stored configs, or of the defaults behind them.
type configChange struct {
	// was and is have the defaults before and after the change; before and after are the topic's stored configs.
	was, is       *configdef.Node
	before, after map[string]string
}

// shortened returns the configs whose new value keeps less.
func (c configChange) shortened() (keys []string) {
	was, _ := c.was.Topic(c.before)
	is, _ := c.is.Topic(c.after)
	if (is.CleanupDelete && !was.CleanupDelete) || (is.CleanupCompact && !was.CleanupCompact) {
		keys = append(keys, "cleanup.policy")
	}
	if configdef.KeepsLess(is.RetentionMs, was.RetentionMs) {
		keys = append(keys, "retention.ms")
	}
	if configdef.KeepsLess(is.RetentionBytes, was.RetentionBytes) {
		keys = append(keys, "retention.bytes")
	}
	if is.CleanupCompact && is.MinCompactionLagMs < was.MinCompactionLagMs {
		keys = append(keys, "min.compaction.lag.ms")
	}
	return keys
}

// losing returns those of the shortened configs by which the topic would really lose records. Retention acts only with the cleanup policy
// delete, and earlier compaction does the schema registry no harm, since it needs only the last record of each key.
func (c configChange) losing(topic string) []string {
	is, _ := c.is.Topic(c.after)
	return slices.DeleteFunc(c.shortened(), func(key string) bool {
		switch key {
		case "retention.ms", "retention.bytes":
			return !is.CleanupDelete
		case "min.compaction.lag.ms":
			return holdsSchemas(topic)
		}
		return false
	})
}

func (c configChange) describe(key string) string {
	from := cmp.Or(units.Readable(key, c.was.Layers(c.before).TopicText(key)), "none")
	to := units.Readable(key, c.is.Layers(c.after).TopicText(key))
	return fmt.Sprintf("it would keep fewer records with %s=%s in place of %s", key, to, from)
}
