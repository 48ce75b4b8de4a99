package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/phrase"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// usesOfRemoteCompaction describes the topics that an older release would stop compacting, and whose configs it would refuse to change.
func usesOfRemoteCompaction(ctx context.Context, admin *kafkaadmin.Admin, version string) ([]string, error) {
	if !clustersettings.RemoteCompaction.IsMissingIn(version) {
		return nil, nil
	}
	topics, err := admin.Topics(ctx)
	if err != nil || len(topics) == 0 {
		return nil, err
	}
	keys := []string{string(configdef.CleanupPolicy), string(configdef.RemoteStorageEnable)}
	configs, err := admin.ConfigsOf(ctx, kafkaadmin.TopicResource, kafkaadmin.TopicNames(topics), keys...)
	return describeRemoteCompaction(configs), err
}

func describeRemoteCompaction(configs map[string][]kafkaadmin.Config) []string {
	topics := lists.Filter(slices.Sorted(maps.Keys(configs)), func(topic string) bool {
		return configdef.AsksForRemoteCompaction(kafkaadmin.ValuesInForce(configs[topic]))
	})
	if len(topics) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("it compacts %s in the object store, such as %s: end that, and keep the records, with "+
		"'chancery configs set topic %[2]s cleanup.policy-=compact'", phrase.Count(len(topics), "topic"), topics[0])}
}
