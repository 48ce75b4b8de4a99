package mirrors

import (
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// configs returns the configs that are set on the topic itself, without the cluster's defaults.
func (e *topicEdit) configs() map[string]string {
	return e.m.Image.Config(metadata.ResourceTopic, e.topic.Name)
}

// compacts reports whether the topic is compacted here. A cut can then lose a key: compaction may have removed the key's older value in favour of
// a newer record that the cut drops. Callers therefore mark such a partition as Unproven.
func (e *topicEdit) compacts() bool {
	config, _ := e.m.node().Topic(e.configs()) // An invalid value counts as not set, as on the storage nodes.
	return config.CleanupCompact
}

// keepLimits turns the retention that applies now into overrides, so that no source's start or limit replaces it.
func (e *topicEdit) keepLimits(withPolicy bool) {
	config, _ := e.m.node().Topic(e.configs())
	keep := func(key, value string) {
		e.records = append(e.records, &metarecord.ConfigRecord{
			ResourceType: int8(metadata.ResourceTopic), ResourceName: e.topic.Name, Name: key, Value: &value,
		})
		if !slices.Contains(e.state.Overridden, key) {
			e.state.Overridden = append(slices.Clip(e.state.Overridden), key)
		}
	}
	keep(mirror.RetentionBytes, strconv.FormatInt(config.RetentionBytes, 10))
	keep(mirror.RetentionMs, strconv.FormatInt(config.RetentionMs, 10))
	if withPolicy {
		policy := e.m.node().Layers(e.configs()).TopicText(mirror.CleanupPolicy)
		keep(mirror.CleanupPolicy, configdef.PolicyToKeep(policy, e.configs()))
	}
}

// review sets or clears the mark Unproven of partitions, as an instance asks. If the instance has found other keys than the source has, it also
// sends a CutOffset, and the partition is copied again. The new copy has the same leader epochs as the old one, so a replica that missed the cut
// would see no divergence. The cut is therefore made only while all replicas are in sync.
func (e *topicEdit) review(c *mirror.Change) error {
	for _, p := range c.Partitions {
		state := e.state.Partitions[p.Number]
		if state.Stop != nil || state.CutOffset != nil {
			continue // The finding is about the log as it was before.
		}
		if p.CutOffset != nil {
			if configdef.DeletionProtectionEnable.In(e.configs()) {
				return configdef.ErrProtected(e.topic.Name, "no record was dropped")
			}
			if configdef.RemoteStorageEnable.In(e.configs()) {
				return errcode.PolicyViolation.Errorf("Topic '%s' is tiered, and cannot be copied again in place: the new copy would reuse the "+
					"leader epochs of its remote segments.", e.topic.Name)
			}
			if at := e.topic.Partitions[p.Number]; len(at.ISR) < len(at.Replicas) {
				return errcode.NotEnoughReplicas.Errorf("Partition %d of topic '%s' is copied again once all its replicas are in sync.",
					p.Number, e.topic.Name)
			}
			if err := e.cut(p); err != nil {
				return err
			}
		}
		state.Differs = state.Differs && p.Unproven && p.CutOffset == nil
		state.Unproven = p.Unproven
		state.CutOffset = p.CutOffset
		state.Recopy = p.CutOffset != nil
		e.state.Partitions[p.Number] = state
	}
	return nil
}
