package plan

import (
	"maps"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// FollowedConfigs give the data its meaning. Their effective values are copied, because the defaults of two clusters differ.
var FollowedConfigs = []string{
	"cleanup.policy", "compression.type", "delete.retention.ms", "max.compaction.lag.ms", "max.message.bytes",
	"message.timestamp.after.max.ms", "message.timestamp.before.max.ms", "message.timestamp.type", "min.cleanable.dirty.ratio",
	"min.compaction.lag.ms", "retention.bytes", "retention.ms", "segment.bytes", "segment.ms",
}

// OldTimestampLimit is the one limit for both directions that Kafka had before 3.6.
const OldTimestampLimit = "message.timestamp.difference.max.ms"

// Configs picks what follows from a topic's effective configs. It also returns why each value that is not valid here is left out.
func Configs(effective map[string]string) (configs, invalid map[string]string) {
	configs = map[string]string{}
	invalid = map[string]string{}
	for _, name := range FollowedConfigs {
		value, ok := effective[name]
		if !ok && (name == "message.timestamp.after.max.ms" || name == "message.timestamp.before.max.ms") {
			value, ok = effective[OldTimestampLimit]
		}
		if !ok {
			continue
		}
		if _, err := configdef.Lookup(configdef.TopicResource, name).Parse(value); err != nil {
			invalid[name] = errcode.Text(err)
		} else {
			configs[name] = value
		}
	}
	return configs, invalid
}

// WithoutInheritedLimits returns the configs that a mirror takes from its source. An archive takes no limit, which would empty it
// at its promotion. The mirror is zero for a new topic.
func WithoutInheritedLimits(image metadata.Reader, link *mirror.Link, m Mirror, configs map[string]string) map[string]string {
	local := link.Configs
	if m.Local != nil {
		local = image.Config(metadata.ResourceTopic, m.Local.Name)
	}
	if configs == nil || m.FollowsStart(local) {
		return configs
	}
	configs = maps.Clone(configs)
	for _, key := range []string{mirror.RetentionMs, mirror.RetentionBytes} {
		if !m.Overrides(key, local) {
			configs[key] = "-1"
		}
	}
	return configs
}
