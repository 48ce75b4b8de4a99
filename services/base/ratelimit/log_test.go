package ratelimit

import (
	"testing"
	"time"
)

func TestLogCountsWhatItSuppresses(t *testing.T) {
	for _, burst := range []int{1, 100} {
		l := new(Log)
		now := time.Unix(1e9, 0)
		for range 1000 {
			l.Allow(now, time.Second, burst)
		}
		if got, ok := l.Allow(now.Add(time.Second), time.Second, burst); !ok || got != 1000-burst {
			t.Errorf("a second after a flood: got %v with %d suppressed, want true with %d", ok, got, 1000-burst)
		}
	}
}
