package load

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

func TestQuantilesAreWithinOnePercent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		latencies := rapid.SliceOfN(rapid.Int64Range(int64(time.Microsecond), int64(time.Hour)), 1, 300).Draw(t, "latencies")
		var m Meter
		var all Figures
		for i, latency := range latencies {
			m.Observe(10, time.Duration(latency))
			if i%7 == 0 {
				all.Add(m.Take())
			}
		}
		all.Add(m.Take())
		slices.Sort(latencies)
		for _, share := range []float64{0.5, 0.99, 1} {
			want := float64(latencies[int(math.Ceil(share*float64(len(latencies))))-1])
			if got := float64(all.Quantile(share)); got < want || got > 1.01*want+1 || all.Bytes != 10*int64(len(latencies)) {
				t.Fatalf("quantile %v of %d bytes: got %v, want %v", share, all.Bytes, got, want)
			}
		}
	})
}

func TestRecordsBehindAStallCountAsLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pacer{bytesPerSecond: 10, start: time.Now()}
		if from := p.wait(t.Context(), 10); from.Sub(p.start) != time.Second || time.Since(from) != 0 {
			t.Errorf("a record on time counts from %v", from.Sub(p.start))
		}
		time.Sleep(5 * time.Second)
		if late := time.Since(p.wait(t.Context(), 20)); late != 4*time.Second {
			t.Errorf("after a stall of 5 s the next record is %v late, want 4 s", late)
		}
	})
}
