package handler

import (
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
)

// A quota of a few bytes a second makes a client wait for weeks after one large batch.
func TestALongThrottleTimeDoesNotWrapAround(t *testing.T) {
	resp := &kmsg.ProduceResponse{Version: 7}
	body := resp.AppendTo(nil)
	raiseThrottleTime(api.Lookup(kmsg.Produce), resp.Version, body, 30*24*time.Hour)
	if err := resp.ReadFrom(body); err != nil || resp.ThrottleMillis != math.MaxInt32 {
		t.Errorf("got %d ms, %v; want the longest time", resp.ThrottleMillis, err)
	}
}
