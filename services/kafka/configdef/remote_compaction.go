package configdef

import (
	"math"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// This file has the rules for the configs of a topic that is both compacted and tiered. Most of its records are only in the object
// store, so no refusal here advises remote.log.delete.on.disable, which would delete them.

// AsksForRemoteCompaction is Topic.CompactsRemotely for a topic's stored configs, which alone decide that.
func AsksForRemoteCompaction(stored map[string]string) bool {
	return RemoteStorageEnable.In(stored) && slices.Contains(CleanupPolicy.In(stored), "compact")
}

// PolicyToKeep returns the cleanup.policy with which a topic goes on as it does with the one that it has or inherits. A tiered topic
// ignores an inherited compact, but would obey it as its own.
func PolicyToKeep(policy string, stored map[string]string) string {
	if !RemoteStorageEnable.In(stored) || AsksForRemoteCompaction(stored) {
		return policy
	}
	return WithoutCompact(policy)
}

// WithoutCompact returns the rest of a cleanup.policy.
func WithoutCompact(policy string) string {
	return strings.Join(slices.DeleteFunc(SplitList(policy), func(entry string) bool { return entry == "compact" }), ",")
}

// keepsWholeTable reports whether the topic is compacted in the store, and nothing expires there. Its retention.ms and retention.bytes are
// then only the defaults of its local retention, and do not limit that.
func (t *Topic) keepsWholeTable() bool { return t.CompactsRemotely() && !t.CleanupDelete }

// HasFiniteLocalRetention reports whether the records of a tiered log ever leave the disks, which their compaction waits for.
func (t *Topic) HasFiniteLocalRetention() bool {
	isFinite := func(limit int64) bool { return limit >= 0 && limit < math.MaxInt64 }
	ms, bytes := t.LocalRetention()
	return isFinite(ms) || isFinite(bytes)
}

// CheckChosenTopic is CheckTopic for configs that a user has chosen. They may make a topic both compacted and tiered, if it sets both
// itself.
func (n *Node) CheckChosenTopic(l Layers, existing map[string]string) error {
	stored := l.Stored()
	if !AsksForRemoteCompaction(stored) || AsksForRemoteCompaction(l.Resource) {
		return n.checkTopic(stored, existing)
	}
	if AsksForRemoteCompaction(existing) {
		return errcode.InvalidConfig.Errorf("A compacted topic is never tiered by default. Keep remote.storage.enable=true among its own configs.")
	}
	return errcode.InvalidConfig.Errorf("The topic is tiered only by default, which a compacted topic never is. To compact it in the " +
		"object store, also set remote.storage.enable=true on it. To compact it on the disks, set " +
		"`remote.storage.enable=false,remote.log.delete.on.disable=true`, which deletes the records that are past its local retention.")
}

// checkTieredPolicy checks the cleanup.policy of a tiered topic, which has the configs that resolve to t.
func (n *Node) checkTieredPolicy(t *Topic, configs, existing map[string]string) error {
	switch {
	case !t.CleanupCompact && slices.Contains(CleanupPolicy.Of(n.Layers(configs)), "compact"):
		return errcode.InvalidConfig.Errorf("A tiered topic cannot inherit compact from log.cleanup.policy. Set cleanup.policy on the " +
			"topic itself: with compact to compact it in the object store, or without to keep each record of a key.")
	case !t.CleanupCompact:
		return nil
	case t.RemoteLogCopyDisable:
		return errcode.InvalidConfig.Errorf("A compacted topic cannot be tiered with remote.log.copy.disable=true, because only the " +
			"records that were copied are compacted. Set it to false.")
	case t.HasFiniteLocalRetention():
		return nil
	}
	if was, _ := n.Topic(existing); was.CompactsRemotely() && !was.HasFiniteLocalRetention() {
		return nil // A restored cluster may have other defaults, and that must not block the topic's other configs.
	}
	return errcode.InvalidConfig.Errorf("A topic that is compacted and tiered needs a finite local retention, because only the records " +
		"that have left the disks are compacted. Set local.retention.ms or local.retention.bytes.")
}

// checkUntiering checks a topic without tiered storage that may have had it.
func (t *Topic) checkUntiering(existing map[string]string) error {
	switch {
	case AsksForRemoteCompaction(existing) && (t.CleanupCompact || !t.RemoteLogDeleteOnDisable):
		return errcode.InvalidConfig.Errorf("A compacted topic that is tiered must keep remote.storage.enable=true, because the last " +
			"value of a key may be only in the object store. For a copy on the disks, run " +
			"'chancery topics restore TOPIC --as NEW -c remote.storage.enable=false'.")
	case RemoteStorageEnable.In(existing) && !t.RemoteLogDeleteOnDisable:
		return errcode.InvalidConfig.Errorf("It is invalid to disable remote storage without deleting remote data. " +
			"If you want to keep the remote data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. " +
			"If you want to disable remote storage and delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.")
	}
	return nil
}
