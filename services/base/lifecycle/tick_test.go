package lifecycle_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
)

func TestUntilTick(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct{ past, interval, want time.Duration }{
		{0, time.Second, time.Second},
		{130 * ms, 500 * ms, 370 * ms},
		{630 * ms, 250 * ms, 120 * ms},
		{130 * ms, 300 * ms, 270 * ms},
		{630 * ms, 1500 * ms, 1370 * ms},
		{999 * ms, time.Hour, time.Hour - 999*ms},
		{130 * ms, 7 * ms, 7 * ms},
	} {
		if got := lifecycle.UntilTick(time.Unix(1_000_003, 0).Add(tt.past), tt.interval); got != tt.want {
			t.Errorf("every %s, at %s past the second: got %s, want %s", tt.interval, tt.past, got, tt.want)
		}
	}
}

func TestLoopsThatBeginApartWakeTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second+time.Millisecond)
		defer cancel()
		var mu sync.Mutex
		var loops sync.WaitGroup
		wakeUps := map[int64]bool{}
		turns := 0
		for _, interval := range []time.Duration{500 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second} {
			time.Sleep(37 * time.Millisecond)
			loops.Go(func() {
				for lifecycle.Tick(ctx, interval) == nil {
					mu.Lock()
					wakeUps[time.Now().UnixNano()] = true
					turns++
					mu.Unlock()
				}
			})
		}
		loops.Wait()
		if len(wakeUps) != 20 || turns != 55 {
			t.Errorf("got %d turns at %d times, want 55 at 20", turns, len(wakeUps))
		}
	})
}
