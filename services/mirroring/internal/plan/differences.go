package plan

import (
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// Described are a resource's configs at the source.
type Described struct {
	// Effective has all values, and Own those that are set on the resource itself.
	Effective, Own map[string]string
}

// chosenConfigs follow only where somebody has set them, so that this cluster's defaults and policies apply to the other topics.
var chosenConfigs = []string{
	"compression.gzip.level", "compression.lz4.level", "compression.zstd.level", string(configdef.DeletionProtectionEnable),
	"errors.deadletterqueue.group.enable", "max.decompressed.message.bytes",
	"confluent.key.schema.validation", "confluent.key.subject.name.strategy", "key.payload.validation",
	"confluent.value.schema.validation", "confluent.value.subject.name.strategy", "value.payload.validation",
}

// AddChosen adds to a topic's configs those that follow because they are set at the source, or have been.
func (m Mirror) AddChosen(configs map[string]string, source Described) {
	for _, name := range chosenConfigs {
		hasFollowed := m.Local != nil && m.Followed[name] != ""
		if value := source.Effective[name]; value != "" && (source.Own[name] != "" || hasFollowed) {
			configs[name] = value
		}
	}
}

// The configs that a link of whole tenants copies besides: nobody can choose the tiering of each of their topics.
const remoteStorageEnable = string(configdef.RemoteStorageEnable)

var tieringConfigs = []string{remoteStorageEnable, "local.retention.bytes", "local.retention.ms"}

// AddTiering adds a topic's tiering to its configs, if that follows. A compacted mirror that is on the disks stays there until the
// operator tiers it. The mirror is zero for a new topic.
func (m Mirror) AddTiering(image metadata.Reader, link *mirror.Link, configs map[string]string, source Described) {
	if !link.CopiesTenants() || link.Configs[remoteStorageEnable] == "false" || source.Effective[remoteStorageEnable] != "true" {
		return
	}
	isOnDisks := m.Local != nil && !configdef.RemoteStorageEnable.In(image.Config(metadata.ResourceTopic, m.Local.Name))
	if configdef.AsksForRemoteCompaction(source.Own) && isOnDisks {
		return
	}
	for _, name := range tieringConfigs {
		if value := source.Effective[name]; value != "" {
			configs[name] = value
		}
	}
}

// Outcome returns what a mirror is like.
func (m Mirror) Outcome(image metadata.Reader) mirror.Outcome {
	configs := image.Config(metadata.ResourceTopic, m.Local.Name)
	return mirror.Outcome{Replicas: len(m.Local.Partitions[0].Replicas), Configs: configs, Followed: m.Followed}
}

// Differences says, by config, why a mirror is not like its source's topic. Wanted has the configs that were to follow, and the node
// has this cluster's defaults.
func Differences(link *mirror.Link, t SourceTopic, wanted map[string]string, have mirror.Outcome, node *configdef.Node) map[string]string {
	why := map[string]string{}
	if link.ReplicationFactor == 0 && have.Replicas < t.Replicas {
		const text = "the source has %d and the mirror %d; 'chancery topics set-replicas' adds more"
		why["replicas"] = fmt.Sprintf(text, t.Replicas, have.Replicas)
	}
	for name, value := range wanted {
		if followed, ok := have.Followed[name]; !ok || followed != value {
			why[name] = "a policy or the topic's other configs do not allow " + value
		}
	}
	for name, value := range t.Own {
		follows := slices.Contains(FollowedConfigs, name) || wanted[name] != "" || name == OldTimestampLimit
		if follows || strings.HasSuffix(name, ".throttled.replicas") {
			continue
		}
		var here *string
		if d := configdef.Lookup(configdef.TopicResource, name); d != nil {
			here = valueHere(node.Layers(have.Configs), d)
		}
		if here == nil {
			why[name] = "it is not replicated: the source has " + value
		} else if !strings.EqualFold(*here, value) {
			why[name] = "it is not replicated: the source has " + value + " and the mirror " + *here
		}
	}
	if t.IsTable() && !configdef.RemoteStorageEnable.In(have.Configs) {
		why[remoteStorageEnable] = "the mirror of this compacted topic stays on the disks until you set it to true here"
	}
	return why
}

// valueHere also knows the defaults of Chancery's own configs, which a description leaves out.
func valueHere(topic configdef.Layers, d *configdef.Def) *string {
	if described := topic.Describe(configdef.TopicResource, []string{d.Name}); len(described) > 0 {
		return described[0].Value
	}
	return d.Format(topic.TopicValue(d))
}
