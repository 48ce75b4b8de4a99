package mirror

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// The configs that limit how much a topic keeps.
const (
	RetentionMs    = "retention.ms"
	RetentionBytes = "retention.bytes"
)

// FollowsStart decides who owns a mirror's retention. If it is true the source does: the log's start moves with the source's, and
// nothing expires here. Otherwise the mirror is an archive, to which only the limits that are set here apply. local has the topic's
// own configs.
func (t *Topic) FollowsStart(local map[string]string) bool {
	overridden := func(key string) bool { return t.Overrides(key, local) }
	return !slices.ContainsFunc([]string{RetentionMs, RetentionBytes, "cleanup.policy"}, overridden)
}

// Retaining returns a topic's effective config without the limits that it has only taken from its source, or from the defaults.
// They apply once the mirror has ended. Local retention stays as it is, since it deletes nothing from the log.
func (t *Topic) Retaining(config configdef.Topic, local map[string]string) configdef.Topic {
	if !t.IsReadOnly() {
		return config
	}
	config.LocalRetentionMs, config.LocalRetentionBytes = config.LocalRetention()
	if !t.Overrides(RetentionMs, local) {
		config.RetentionMs = -1
	}
	if !t.Overrides(RetentionBytes, local) {
		config.RetentionBytes = -1
	}
	return config
}
