package syncer

import (
	"testing"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

func TestANewLinkLeavesOutSharedTopics(t *testing.T) {
	for isNew, want := range map[bool][]string{true: {"named.feed", "orders"}, false: {"feed", "named.feed", "orders"}} {
		inWorld(t, func(w *world) {
			w.link.OnlyOwn = isNew
			w.link.Topics.Include = []string{".*", `other|named\.feed`}
			w.source.chancery = true
			w.source.shared = []string{"feed", "named.feed"}
			for _, name := range w.source.shared {
				w.source.create(name)
			}
		}, func(w *world) {
			w.want("the mirrors", plan.MirrorsOf(w.Image(), &w.link).Names(), want)
			if isNew {
				w.wantSkipped(w.report().Skipped, "shared-topic feed", "only shared")
				w.wantSkipped(w.report().Skipped, "shared-topic feed", "again for each pattern")
			}
		})
	}
}

func TestANewLinkIntoATenantLeavesOutGroupsWithoutOffsets(t *testing.T) {
	for source, want := range map[string][]string{
		"":     {prefix + "named", prefix + "reads"},
		"acme": {prefix + "idle", prefix + "named", prefix + "reads"},
	} {
		inWorld(t, func(w *world) {
			w.link.OnlyOwn = true
			w.link.Prefix = prefix
			w.link.Groups.Include = []string{".*", "named"}
			w.source.chancery = true
			w.source.tenant = source
			for _, group := range []string{"idle", "named", "reads"} {
				w.source.groupConfigs[group] = map[string]string{"share.isolation.level": "read_committed"}
			}
			w.source.commit("reads", "orders", 1)
		}, func(w *world) {
			w.want("the groups with configs", w.Image().ConfigResources(metadata.ResourceGroup), want)
			if source == "" {
				w.wantSkipped(w.report().Skipped, "group-config idle", "no offsets")
				w.wantSkipped(w.report().Skipped, "group-config idle", "by default '.*'")
			}
		})
	}
}
