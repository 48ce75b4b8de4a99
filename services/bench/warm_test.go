package main

import (
	"math"
	"testing"
)

func TestAJVMIsWarmWhenItsCostStopsFalling(t *testing.T) {
	stalled := math.Inf(1)
	for _, c := range []struct {
		name  string
		costs []float64
		want  bool
	}{
		{"no window yet", nil, false},
		{"flat, but before the least time", []float64{10, 10, 10, 10}, false},
		{"flat", []float64{90, 20, 10, 10, 10}, true},
		{"falling", []float64{90, 40, 20, 15, 12}, false},
		{"falling within the noise", []float64{90, 40, 10, 10, 9.9}, true},
		{"one window without a gain", []float64{90, 40, 20, 15, 16}, false},
		{"back from an outlier", []float64{90, 20, 10, 30, 10}, true},
		{"no answers in the last window", []float64{90, 20, 10, 10, stalled}, false},
		{"the first answers", []float64{stalled, stalled, stalled, stalled, 90}, false},
	} {
		if got := isWarm(c.costs); got != c.want {
			t.Errorf("%s: got %t for %v", c.name, got, c.costs)
		}
	}
}
