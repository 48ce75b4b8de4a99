package mirrors

import (
	"encoding/json"
	"maps"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// This file has the rules for a mirror that is both compacted and tiered, which is called a table. It cannot be copied again in place,
// because the new copy would reuse the leader epochs of its remote segments. If its keys turn out to differ, it stops until a resync
// replaces the topic.

// checkConfigs validates the configs of a mirror. They may make it a table once all processes can keep readers from a wrong one.
// existing is nil for a new topic.
func (m *Rules) checkConfigs(configs, existing map[string]string) error {
	if !configdef.AsksForRemoteCompaction(configs) || configdef.AsksForRemoteCompaction(existing) {
		return m.node().CheckTopic(configs, existing)
	}
	if err := m.node().CheckChosenTopic(m.node().Layers(configs), existing); err != nil {
		return err
	}
	return clustersettings.Require(m.Image, clustersettings.TieredTableMirrors)
}

// checkMayDecide refuses a new mirror for now if it is to be a table, and a process that is starting has not declared its release yet. It would
// otherwise stay on the disks for good. The later ones of the layers of configs count.
func (m *Rules) checkMayDecide(layers ...map[string]string) error {
	wanted := map[string]string{}
	for _, layer := range layers {
		maps.Copy(wanted, layer)
	}
	if err := m.checkConfigs(wanted, nil); errcode.Of(err) == errcode.RequestTimedOut {
		return err
	}
	return nil
}

// A resync deletes a mirror, and the link creates it again a moment later. Meanwhile the link's ledger has a table's tiering, which the
// link may know nothing of: the operator may have tiered the mirror, or a reversal may have made a mirror of a table.
func tieringKey(topic string) string { return "tiering:" + topic }

// rememberTiering returns the record that lets a table's next copy be tiered too; none for another topic.
func (e *topicEdit) rememberTiering() []metarecord.Record {
	if !configdef.AsksForRemoteCompaction(e.configs()) {
		return nil
	}
	tiering := maps.Clone(e.configs())
	maps.DeleteFunc(tiering, func(key, _ string) bool {
		return key != string(configdef.RemoteStorageEnable) && key != string(configdef.LocalRetentionMs) && key != string(configdef.LocalRetentionBytes)
	})
	value, _ := json.Marshal(tiering) // It holds only strings.
	return metadata.LedgerOf(e.m.Image, e.state.Link).Store(tieringKey(e.topic.Name), string(value))
}

// recallTiering returns the configs that rememberTiering has left for a new mirror, and the record that forgets them.
func (m *Rules) recallTiering(link *mirror.Link, topic string) (tiering map[string]string, forget []metarecord.Record) {
	ledger := metadata.LedgerOf(m.Image, link.Name)
	_ = json.Unmarshal([]byte(ledger.Entries()[tieringKey(topic)]), &tiering) // Without an entry, there are none.
	return tiering, ledger.Store(tieringKey(topic), "")
}

// accept lets consumers read all partitions as they are.
func (e *topicEdit) accept() {
	for number, state := range e.state.Partitions {
		state.Differs = false
		e.state.Partitions[number] = state
	}
}
