package rules

import (
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestAnOlderTieringInstanceBlocksTheConversionAndThenGetsNoShard(t *testing.T) {
	const kind = controllerv1.ServiceKind_SERVICE_KIND_TIERING
	w := newWorld(t, nil)
	if !clustersettings.IsConverted(w.m.Image()) {
		t.Fatal("a new cluster is not converted")
	}
	upgraded := clustersettings.Converted().(*metarecord.ConfigRecord)
	upgraded.Value = nil
	w.apply(Decision{Records: []metarecord.Record{upgraded}})
	w.up(1)
	w.mustCreate(newTopic(internaltopic.RemoteLogMetadata, 4, 1))
	join := func(id int32, older bool) int64 {
		w.olderNodes = older
		epoch := w.registerService(kind, id)
		w.beatService(kind, id, epoch, false)
		w.assign()
		return epoch
	}
	expect := func(code errcode.Code, owners map[int32]int) {
		t.Helper()
		reply := w.apply(w.m.changeRecovery(clustersettings.ConvertRequest())).(*kmsg.IncrementalAlterConfigsResponse)
		got := w.owners(metadata.RemoteLogShard, nil)
		converted := clustersettings.IsConverted(w.m.Image())
		if errcode.Code(reply.Resources[0].ErrorCode) != code || converted != (code == errcode.None) || !maps.Equal(got, owners) {
			t.Fatalf("got %+v, converted: %t, and the owners %v, want %s and %v", reply.Resources[0], converted, got, code.Name(), owners)
		}
	}
	join(1, false)
	epoch := join(2, true)
	expect(errcode.PolicyViolation, map[int32]int{1: 2, 2: 2})
	for range 2 {
		w.beatService(kind, 2, epoch, true)
	}
	expect(errcode.None, map[int32]int{1: 4})
	join(2, true)
	expect(errcode.None, map[int32]int{1: 4})
}
