package mutationquota

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/quota/clientquota"
)

func TestOnlyNewClientsAreRefused(t *testing.T) {
	for version, want := range map[int16]struct {
		second     errcode.Code
		charged    int64
		throttleMs int32
	}{
		5: {errcode.None, 20, 5000},
		6: {errcode.ThrottlingQuotaExceeded, 14, 2000},
	} {
		var quotas Quotas
		meter := quotas.Meter(&kmsg.CreateTopicsRequest{Version: version}, clientquota.Match{Value: 2}, 5*time.Second, time.Unix(1, 0))
		if err := meter.Charge("first", 14); err != nil {
			t.Errorf("version %d: got %v from a full bucket", version, err)
		}
		if err := meter.Charge("__consumer_offsets", 50); err != nil {
			t.Errorf("version %d: got %v for an internal topic", version, err)
		}
		second := errcode.Of(meter.Charge("second", 6))
		resp := &kmsg.CreateTopicsResponse{}
		charged := meter.Finish(resp)
		if second != want.second || charged != want.charged || resp.ThrottleMillis != want.throttleMs {
			t.Errorf("version %d: got %s, %d partitions and %d ms, want %+v", version, second.Name(), charged, resp.ThrottleMillis, want)
		}
	}
}
