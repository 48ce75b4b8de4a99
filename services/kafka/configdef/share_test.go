package configdef

import (
	"testing"
	"time"
)

func TestShareStartTimestamp(t *testing.T) {
	const now = 1_000_000_000
	for reset, want := range map[string]int64{
		"latest": -1, "earliest": -2, "by_duration:PT0S": now, "by_duration:PT1,5S": now - 1500,
		"by_duration:P1DT2H3M4S": now - 93_784_000, "by_duration:P99999999999999999999D": 0,
	} {
		g := NewNode(nil).ShareGroup(map[string]string{"share.auto.offset.reset": reset})
		if got := g.StartTimestamp(time.UnixMilli(now)); got != want {
			t.Errorf("%s: timestamp %d, want %d", reset, got, want)
		}
	}
}
