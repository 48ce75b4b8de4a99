package rules

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestAnUpgradedClusterIsConvertedOnRequest(t *testing.T) {
	w := newWorld(t, nil)
	if !clustersettings.IsConverted(w.m.Image()) {
		t.Fatal("a new cluster is not converted")
	}
	upgraded := clustersettings.Converted().(*metarecord.ConfigRecord)
	upgraded.Value = nil
	w.apply(Decision{Records: []metarecord.Record{upgraded}})
	for range 2 {
		reply := w.apply(w.m.changeRecovery(clustersettings.ConvertRequest())).(*kmsg.IncrementalAlterConfigsResponse)
		if converted := clustersettings.IsConverted(w.m.Image()); reply.Resources[0].ErrorCode != 0 || !converted {
			t.Fatalf("got %+v, converted: %t, want a converted cluster", reply.Resources[0], converted)
		}
	}
}
