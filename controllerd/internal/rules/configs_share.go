package rules

import (
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/sharestate"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// checkDeadLetterTopic refuses to give a group a dead-letter topic that cannot take its records. A topic that does not exist yet is
// accepted, since leaders keep dead letters until it does.
func (m *Manager) checkDeadLetterTopic(group string, after, before map[string]string) error {
	const config = configdef.DeadLetterTopicConfig
	name := strings.TrimSpace(after[config])
	if name == "" || after[config] == before[config] {
		return nil
	}
	name = tenant.PrefixOf(group).Add(name)
	if err := kafka.CheckTopicName(name); err != nil {
		return errcode.InvalidConfig.Errorf("%s: %s", config, errcode.Text(err))
	}
	if level := m.image.FeatureLevel(feature.ShareVersion); level < sharestate.DeadLetterLevel {
		return errcode.InvalidConfig.Errorf("%s needs share.version %d; the cluster has %d.", config, sharestate.DeadLetterLevel, level)
	}
	return m.node().CheckDeadLetterTopic(name, m.image.TopicByName(name) != nil, m.image.Config(metadata.ResourceTopic, name))
}
