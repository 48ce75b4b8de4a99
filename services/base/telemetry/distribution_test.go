package telemetry

import (
	"testing"
	"time"
)

func TestQuantilesOfAnInterval(t *testing.T) {
	h := NewHistogram(time.Second, 2*time.Second, 4*time.Second)
	h.ObserveN(time.Second, 1000)
	before := h.Distribution()
	if got := before.Since(before).Quantile(0.5); got != 0 {
		t.Errorf("without values: got %v, want 0", got)
	}
	h.ObserveN(2*time.Second, 4)
	h.ObserveN(3*time.Second, 2)
	h.ObserveN(time.Hour, 2)
	for q, want := range map[float64]float64{0.25: 1.5, 0.5: 2, 0.625: 3, 0.99: 4} {
		if got := h.Distribution().Since(before).Quantile(q); got != want {
			t.Errorf("quantile %v: got %v, want %v", q, got, want)
		}
	}
}
