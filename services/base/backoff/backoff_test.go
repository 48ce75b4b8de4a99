package backoff

import (
	"testing"
	"time"
)

func TestPausesDoubleUpToTheirLimit(t *testing.T) {
	p := Policy{Base: time.Second, Max: 5 * time.Second}
	for failures, seconds := range map[int]time.Duration{-1: 0, 0: 0, 1: 1, 2: 2, 3: 4, 4: 5, 1 << 30: 5} {
		if got, want := p.Delay(failures), seconds*time.Second; got != want {
			t.Errorf("after %d failures: got %v, want %v", failures, got, want)
		}
	}
}

func TestJitterOnlyShortens(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 1000 {
		got := Jitter(time.Second)
		if got < time.Second/2 || got > time.Second {
			t.Fatalf("got %v, want from half a second to a second", got)
		}
		seen[got] = true
	}
	if len(seen) < 2 {
		t.Errorf("got only %v, want different pauses", seen)
	}
}
