package rules

import (
	"testing"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestAnUpgradedClusterIsConvertedOnce(t *testing.T) {
	w := newWorld(t, nil)
	if !clustersettings.IsConverted(w.m.Image()) {
		t.Fatal("a new cluster is not converted")
	}
	upgraded := clustersettings.Converted().(*metarecord.ConfigRecord)
	upgraded.Value = nil
	w.apply(Decision{Records: []metarecord.Record{upgraded}})
	w.apply(w.m.Convert())
	if !clustersettings.IsConverted(w.m.Image()) {
		t.Error("the upgraded cluster is not converted")
	}
	if again := w.m.Convert().Records; len(again) > 0 {
		t.Errorf("got the records %v in a converted cluster, want none", again)
	}
}
