package mirror

import (
	"math"
	"slices"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// The configs that decide which records a topic keeps.
const (
	RetentionMs    = "retention.ms"
	RetentionBytes = "retention.bytes"
	CleanupPolicy  = "cleanup.policy"
)

// RetentionKeys are the configs of which one override makes a mirror an archive.
var RetentionKeys = []string{RetentionMs, RetentionBytes, CleanupPolicy}

// FollowsStart decides who owns a mirror's retention. local has the topic's own configs.
//
// If it is true, the source does: the log's start moves with the source's, and nothing expires here. Otherwise the mirror is an archive, to which
// only the limits that are set here apply. For example, setting retention.ms to a year on the mirror of a topic that keeps a week makes it an
// archive.
func (t *Topic) FollowsStart(local map[string]string) bool {
	overridden := func(key string) bool { return t.Overrides(key, local) }
	return !slices.ContainsFunc(RetentionKeys, overridden)
}

// GivesUpRetention reports whether a change of the topic's own configs makes an archive follow its source's start.
func (t *Topic) GivesUpRetention(before, after map[string]string) bool {
	return t.IsMirror() && !t.FollowsStart(before) && t.FollowsStart(after)
}

// OwnRetention returns those of RetentionKeys that were found to be overrides.
func (t *Topic) OwnRetention() []string {
	return slices.DeleteFunc(slices.Clone(t.Overridden), func(key string) bool { return !slices.Contains(RetentionKeys, key) })
}

// Retaining returns a topic's effective config without the limits that it has only taken from its source, or from the defaults.
// They apply once the mirror has ended. Local retention stays as it is, since it deletes nothing from the log.
func (t *Topic) Retaining(config configdef.Topic, local map[string]string) configdef.Topic {
	if t.IsTried() {
		return keepingAll(config)
	}
	if !t.IsReadOnly() {
		return config
	}
	config.LocalRetentionMs, config.LocalRetentionBytes = config.LocalRetention()
	if t.RestoresTopic() && config.RemoteStorageEnable {
		// Months of records pass through the disk in hours. They wait neither for their upload, nor for their files' removal.
		config.RemoteCopyLagMs = 0
		config.RemoteCopyLagBytes = 0
		config.FileDeleteDelayMs = 0
	}
	if !t.Overrides(RetentionMs, local) {
		config.RetentionMs = -1
	}
	if !t.Overrides(RetentionBytes, local) {
		config.RetentionBytes = -1
	}
	return config
}

// keepingAll returns a config under which no record expires or is compacted, so that a cut brings back the log as it was copied. Nothing is
// uploaded either, because a cut into the remote tier would forget the transactions that were open there.
func keepingAll(config configdef.Topic) configdef.Topic {
	config.RetentionMs = -1
	config.RetentionBytes = -1
	config.LocalRetentionMs = -1
	config.LocalRetentionBytes = -1
	config.MinCompactionLagMs = math.MaxInt64
	config.MaxCompactionLagMs = math.MaxInt64
	config.RemoteLogCopyDisable = true
	return config
}
