package stall

import (
	"testing"
	"time"
)

func TestBusyRatio(t *testing.T) {
	w := New()
	expectAfter := func(d time.Duration, want float64) {
		t.Helper()
		for range d / Tick {
			w.Begin(Read).End()
			w.Advance(0)
		}
		if got := w.BusyRatio(); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	write := w.Begin(Write)
	expectAfter(busyWindow/4, 0.25)
	expectAfter(2*busyWindow, 1)
	write.End()
	expectAfter(busyWindow, 0)
}
