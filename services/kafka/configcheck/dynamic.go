package configcheck

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// Broker says why a dynamic config, of one node or of all, has no effect; empty if it has one.
func Broker(key string, ofOneNode bool) string {
	const onlyAtStart = "It is read only at the start. Set it in the properties file, and restart the process."
	d := configdef.Lookup(configdef.BrokerResource, key)
	switch {
	case d == nil && !configdef.KnownBrokerName(key):
		return unknown(configdef.BrokerResource, key)
	case d == nil, d.Effect() == configdef.AfterRestart:
		return onlyAtStart
	case d.ClusterOnly && ofOneNode:
		return "It cannot be set for one node. Use 'chancery configs set cluster'."
	}
	return byDefinition(d, key)
}

// Node is Broker for one storage node. A tiering instance follows only the node whose id it has, as in 'chancery all'.
func Node(key string, hasTiering func() bool) string {
	reason := Broker(key, true)
	if reason == "" && configdef.ScopeOf(key).ReadBy == configdef.Tiering && !hasTiering() {
		return "Only tiering instances apply it, and none has this node.id. Use 'chancery configs set cluster', which sets it for each instance."
	}
	return reason
}

// Group says why a group's config has no effect; empty if it has one, or is unknown and so will be refused.
func Group(key string) string {
	if d := configdef.Lookup(configdef.GroupResource, key); d != nil {
		return d.Unused
	}
	return ""
}

// Prerequisite is the value that one config of a topic must have, or contain, for another to matter.
type Prerequisite struct{ Key, Value string }

// TopicPrerequisite returns what a topic's config depends on, in Kafka as well as here.
func TopicPrerequisite(key string) (Prerequisite, bool) {
	switch {
	case configdef.Matches("local.retention.* remote.copy.lag.* remote.log.copy.disable", key):
		return Prerequisite{"remote.storage.enable", "true"}, true
	case configdef.Matches("*.compaction.lag.ms min.cleanable.dirty.ratio delete.retention.ms", key):
		return Prerequisite{"cleanup.policy", "compact"}, true
	case configdef.Matches("retention.ms retention.bytes", key):
		return Prerequisite{"cleanup.policy", "delete"}, true
	case configdef.Matches("compression.*.level", key):
		return Prerequisite{"compression.type", strings.Split(key, ".")[1]}, true
	}
	return Prerequisite{}, false
}

// Topic says why a config has no effect beside a topic's other values. It is empty if it has one, or if they do not tell.
func Topic(key string, values map[string]string) string {
	needed, ok := TopicPrerequisite(key)
	if !ok || values[key] == "-1" { // "No limit" holds either way.
		return ""
	}
	if local := values["local."+key]; needed.Value == "delete" && configdef.RemoteStorageEnable.In(values) && (local == "" || local == "-2") {
		return "" // It is the local retention too, under any policy.
	}
	value, known := values[needed.Key]
	inherited := len(configdef.Lookup(configdef.TopicResource, needed.Key).Synonyms) > 0
	if !known && inherited || slices.Contains(configdef.SplitList(strings.ToLower(value)), needed.Value) {
		return ""
	}
	return "It needs " + needed.Key + "=" + needed.Value + "."
}
