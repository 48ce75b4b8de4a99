package plan

import (
	"maps"
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
)

func TestAnArchiveInheritsNoLimit(t *testing.T) {
	source := map[string]string{"retention.ms": "5", "retention.bytes": "6"}
	archive := map[string]string{"retention.ms": "5", "retention.bytes": "-1"}
	year := map[string]string{"retention.ms": "365"}
	existing := Mirror{&metadata.Topic{Name: "t"}, &mirror.Topic{Followed: source}}
	for name, c := range map[string]struct {
		link, want map[string]string
		m          Mirror
		retention  string
	}{
		"new standby": {nil, source, Mirror{}, "5"}, "new archive": {year, archive, Mirror{}, "5"},
		"standby": {year, source, existing, "5"}, "archive": {nil, archive, existing, "365"},
	} {
		image := imageOf(t, config(metadata.ResourceTopic, "t", "retention.ms", c.retention),
			config(metadata.ResourceTopic, "t", "retention.bytes", "6"))
		if got := WithoutInheritedLimits(image, &mirror.Link{Configs: c.link}, c.m, source); !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestTheTieringOfACompactedTopicDoesNotFollowToAMirrorOnDisks(t *testing.T) {
	link := &mirror.Link{Tenants: mirror.Selection{Include: []string{".*"}}}
	existing := Mirror{&metadata.Topic{Name: "t"}, &mirror.Topic{}}
	for name, c := range map[string]struct {
		m              Mirror
		tiered, policy string
		follows        bool
	}{
		"a new mirror of a history": {Mirror{}, "false", "delete", true}, "a new mirror of a table": {Mirror{}, "false", "compact", true},
		"a mirror on disks": {existing, "false", "compact", false}, "a reversed table": {existing, "true", "compact", true},
	} {
		own := map[string]string{"cleanup.policy": c.policy, remoteStorageEnable: "true", "local.retention.ms": "5"}
		image := imageOf(t, config(metadata.ResourceTopic, "t", remoteStorageEnable, c.tiered))
		configs := map[string]string{}
		c.m.AddTiering(image, link, configs, Described{Effective: own, Own: own})
		if (len(configs) > 0) != c.follows {
			t.Errorf("%s: got %v, want the tiering: %t", name, configs, c.follows)
		}
	}
}
