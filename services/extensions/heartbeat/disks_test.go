package heartbeat

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func FuzzDisks(f *testing.F) {
	f.Add([]byte("sixteen bytes id"), []byte("sixteen bytes id\x00\x00\x00\x07 and a rest"))
	f.Fuzz(func(t *testing.T, ids, damaged []byte) {
		var req, again kmsg.BrokerHeartbeatRequest
		req.UnknownTags.Set(hungDirsTag, ids)
		req.UnknownTags.Set(recoveringDirsTag, damaged)
		req.UnknownTags.Set(damagedTag, damaged)
		want := DisksOf(&req)
		if len(want.Hung) != len(ids)/16 || len(want.Damaged) != len(damaged)/20 {
			t.Errorf("got %+v from %d and %d bytes, want every whole entry", want, len(ids), len(damaged))
		}
		SetDisks(&again, want)
		if got := DisksOf(&again); !reflect.DeepEqual(got, want) {
			t.Errorf("after encoding again: got %+v, want %+v", got, want)
		}
	})
}
