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
