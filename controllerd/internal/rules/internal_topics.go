package rules

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// This file keeps requests from destroying the state in internal topics.

const remoteStorageEnable = string(configdef.RemoteStorageEnable)

func sameValue(a, b string) bool { return strings.EqualFold(strings.TrimSpace(a), b) }

// checkInternalDeletion refuses to delete an internal topic unless its protection was lifted explicitly.
func checkInternalDeletion(topic string, configs map[string]string) error {
	if !internaltopic.Is(topic) || configdef.IsUnprotected(configs) {
		return nil
	}
	return errcode.PolicyViolation.Errorf("Topic '%s' is internal, and deleting it would destroy the state that the cluster keeps there. "+
		"If that is meant, first set %s=false on it.", topic, configdef.DeletionProtectionEnable)
}

// checkInternalGrowth refuses further partitions of an internal topic.
func checkInternalGrowth(topic string) error {
	if !internaltopic.Is(topic) {
		return nil
	}
	return errcode.PolicyViolation.Errorf("Topic '%s' is internal, and cannot get more partitions: its state is found by the number of "+
		"partitions, and would be lost.", topic)
}

// newInternalConfigs returns the configs that a topic is created with, whoever creates it.
func newInternalConfigs(topic string, asked map[string]string) map[string]string {
	configs := internaltopic.WithRequired(topic, asked)
	if internaltopic.Is(topic) && configdef.RemoteStorageEnable.In(configs) {
		configs[remoteStorageEnable] = "false"
	}
	return configs
}

// guardInternalConfig returns what a change of a config comes to. A required config that is deleted returns to its required value,
// and not to the cluster's default.
func guardInternalConfig(r resourceName, current map[string]string, c configdef.Change) (configdef.Change, error) {
	if metadata.ResourceType(r.kind) != metadata.ResourceTopic || !internaltopic.Is(r.name) {
		return c, nil
	}
	if c.Name == remoteStorageEnable {
		// Where an older release has allowed tiering, turning it off would drop the remote records.
		tiered := c.Value != nil && configdef.RemoteStorageEnable.In(map[string]string{c.Name: *c.Value})
		if tiered != configdef.RemoteStorageEnable.In(current) {
			return c, errcode.PolicyViolation.Errorf("Topic '%s' is internal, and its %s cannot be changed: its state is read only "+
				"from the storage nodes.", r.name, c.Name)
		}
	}
	if c.Name == "max.message.bytes" && c.Value != nil {
		if n, err := strconv.Atoi(strings.TrimSpace(*c.Value)); err == nil && n < internaltopic.MinMessageBytes {
			return c, errcode.PolicyViolation.Errorf("Topic '%s' is internal, and its %s must be at least %d: with less, its state "+
				"cannot be written.", r.name, c.Name, internaltopic.MinMessageBytes)
		}
	}
	required, ok := internaltopic.Required(r.name)[c.Name]
	if !ok {
		return c, nil
	}
	if c.Value != nil && !sameValue(*c.Value, required) {
		return c, errcode.PolicyViolation.Errorf("Topic '%s' is internal, and its %s must stay %s: another value would delete state "+
			"that is still in use.", r.name, c.Name, required)
	}
	c.Value = &required
	return c, nil
}

// repairInternalConfigs returns the records that give internal topics from older releases their required configs.
func repairInternalConfigs(image *metadata.Image, logger Logger) (records []metarecord.Record) {
	for kind := range internaltopic.ShardKinds {
		topic := kind.Topic()
		if image.TopicByName(topic) == nil {
			continue
		}
		stored := image.Config(metadata.ResourceTopic, topic)
		required := internaltopic.Required(topic)
		for _, name := range slices.Sorted(maps.Keys(required)) {
			if stored[name] == required[name] {
				continue
			}
			logger.Info("setting a config that an internal topic requires", "topic", topic, "config", name,
				"was", stored[name], "value", required[name])
			records = append(records, &metarecord.ConfigRecord{
				ResourceType: int8(metadata.ResourceTopic), ResourceName: topic, Name: name, Value: new(required[name]),
			})
		}
	}
	return records
}
