package configdef

import (
	"slices"
	"strings"
	"testing"
)

func TestEveryKeyHasAScope(t *testing.T) {
	keys := append([]string{"rsm.config.bucket", "rsm.config.prefix", "rsm.config.region"}, pluginNames...)
	for _, d := range brokerTable {
		if d.Unused == "" {
			keys = append(keys, d.Name)
		}
	}
	for _, row := range scopeTable {
		for pattern := range strings.FieldsSeq(row.keys) {
			before := len(keys)
			keys = slices.DeleteFunc(keys, func(key string) bool { return Matches(pattern, key) })
			if len(keys) == before {
				t.Errorf("the pattern %s gives no key its scope", pattern)
			}
		}
	}
	if len(keys) > 0 {
		t.Errorf("scopeTable has no row for %v", keys)
	}
}

func TestDefaultsAndBoundsAreClusterWide(t *testing.T) {
	for _, d := range slices.Concat(topicTable, groupTable) {
		names := []string{d.LowerBound, d.UpperBound}
		for _, s := range d.Synonyms {
			names = append(names, s.Name)
		}
		for _, name := range names {
			// How often a node looks for logs to flush also bounds flush.ms.
			if kind := ScopeOf(name).Kind; kind != "" && kind != ClusterScope && name != "log.flush.scheduler.interval.ms" {
				t.Errorf("%s decides about %s: got the scope %s, want %s", name, d.Name, kind, ClusterScope)
			}
		}
	}
	for _, s := range ClusterSettings() {
		if s.Sensitive() {
			t.Errorf("%s is a secret, which the cluster must not store", s.Name)
		}
	}
}

func TestTheClustersLineReplacesEveryUnit(t *testing.T) {
	own := NewNodeOf(Gateway, map[string]string{"log.retention.ms": "5", "log.roll.hours": "1"})
	n := own.InCluster(map[string]string{"log.retention.ms": "log.retention.hours=2", "log.roll.ms": ""}, nil, nil)
	if got, _ := n.Topic(nil); got.RetentionMs != 7_200_000 || got.SegmentMs != 604_800_000 {
		t.Errorf("got retention.ms=%d and segment.ms=%d, want the cluster's two hours and the default", got.RetentionMs, got.SegmentMs)
	}
	if got := RetentionMs.Of(n.WithDynamic(map[string]string{"log.retention.ms": "9"}, nil).Layers(nil)); got != 9 {
		t.Errorf("got %d, want the dynamic config's 9", got)
	}
}
