package app

import (
	"log/slog"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/lib/config"
)

// warnOfPlugins logs the settings that name Java code, so that nobody relies on a policy that is not enforced. Plug-ins that decide
// who may do what are not among them: the services refuse to start with those.
func warnOfPlugins(s *config.Settings, logger *slog.Logger) {
	for _, set := range s.Changed() {
		d, value := configdef.Lookup(configdef.BrokerResource, set.Key), strings.TrimSpace(set.Value)
		if d == nil || value == "" {
			continue
		}
		if effect := withoutPlugin(d.Name, value); effect != "" {
			logger.Warn("ignoring a setting, because Java plug-ins cannot be loaded", "key", set.Key, "value", value, "where", set.Where, "effect", effect)
		}
	}
}

// withoutPlugin says what happens in place of a plug-in; empty if the setting is honored.
func withoutPlugin(key, value string) string {
	switch key {
	case "create.topic.policy.class.name", "alter.config.policy.class.name":
		return "this class is not enforced; state its rules with 'chancery policies set' (docs/tasks/topic-policies.md)"
	case "client.quota.callback.class":
		return "only the standard quotas apply"
	case "metric.reporters", "kafka.metrics.reporters":
		return "metrics are at /metrics on admin.listeners; client metrics go to otlp.endpoint, or else only to the debug log"
	case "replica.selector.class":
		if value != configdef.RackAwareSelector {
			return "consumers read from leaders; only " + configdef.RackAwareSelector + " is built in"
		}
	case "sasl.client.callback.handler.class", "sasl.login.callback.handler.class", "sasl.login.class", "sasl.oauthbearer.jwt.retriever.class":
		return "services authenticate to each other with certificates, not SASL"
	case "group.share.dlq.manager.class.name", "group.share.persister.class.name", "group.streams.topology.description.plugin.class",
		"remote.log.metadata.manager.class.name", "remote.log.metadata.manager.class.path", "remote.log.storage.manager.class.path",
		"security.providers":
		return "the built-in implementation is used"
	}
	return ""
}
