package ratelimit

import (
	"testing"
	"time"
)

func TestPausesGrow(t *testing.T) {
	var p Pauses[int]
	now := time.Unix(0, 0)
	fail := func(seconds time.Duration) {
		t.Helper()
		p.Failed(1, now)
		p.Failed(1, now.Add(time.Millisecond))
		now = now.Add(seconds * time.Second)
		if !p.Paused(1, now.Add(-1)) || p.Paused(1, now) || p.Paused(2, now.Add(-1)) {
			t.Errorf("want a pause of %d s, for this peer alone", seconds)
		}
	}
	for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 30, 30} {
		fail(seconds)
	}
	p.Succeeded(1)
	fail(1)
	fail(2)
	now = now.Add(time.Minute)
	fail(1)
}
