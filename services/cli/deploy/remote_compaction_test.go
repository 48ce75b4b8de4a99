package deploy

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

func TestARollbackNamesTopicsThatAreCompactedAndTiered(t *testing.T) {
	topic := func(policySource, tiered string) []kafkaadmin.Config {
		return []kafkaadmin.Config{
			{Name: "cleanup.policy", Value: new("compact,delete"), Source: policySource},
			{Name: "remote.storage.enable", Value: &tiered, Source: kafkaadmin.TopicResource},
		}
	}
	configs := map[string][]kafkaadmin.Config{
		"inherits": topic(kafkaadmin.ClusterResource, "true"), "local": topic(kafkaadmin.TopicResource, "false"),
	}
	if got := describeRemoteCompaction(configs); got != nil {
		t.Errorf("got %q, want nothing", got)
	}
	configs["table"] = topic(kafkaadmin.TopicResource, "true")
	if got := describeRemoteCompaction(configs); len(got) != 1 || !strings.Contains(got[0], "1 topic in the object store, such as table") {
		t.Errorf("got %q, want the topic table", got)
	}
}
