package log

import (
	"math"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/saturate"
)

func TestFileDeleteDelayForever(t *testing.T) {
	var delay time.Duration
	f := newFixture(t, t.TempDir(), func(o *Options) {
		o.Config.FileDeleteDelayMs = math.MaxInt64
		o.After = func(d time.Duration, _ func()) { delay = d }
	})
	if err := f.Delete(); err != nil || delay != saturate.Forever {
		t.Errorf("Delete() = %v with a delay of %v, want %v", err, delay, saturate.Forever)
	}
}

func TestSegmentAgeForever(t *testing.T) {
	f := newFixture(t, t.TempDir(), func(o *Options) {
		o.Config.SegmentMs = math.MaxInt64
		o.Config.SegmentJitterMs = math.MaxInt64
		o.Jitter = func(n int64) int64 { return n / 2 }
	})
	f.append(1, spec{timestamp: 1}, spec{timestamp: 2}, spec{timestamp: 1 << 50}, spec{timestamp: math.MinInt64})
	if got := len(f.Segments()); got != 1 {
		t.Errorf("the log has %d segments, want 1", got)
	}
}
