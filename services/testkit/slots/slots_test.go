package slots

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestProcessesShareTheSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots = 4
		dir := t.TempDir()
		var used atomic.Int64
		var wasFull atomic.Bool
		var tests sync.WaitGroup
		for range 3 {
			q := newQueue(dir, slots)
			for i := range 6 {
				tests.Go(func() {
					n := 1 + i%2
					release, err := q.await(n, nil)
					if err != nil {
						t.Error(err)
						return
					}
					defer release()
					now := used.Add(int64(n))
					if now > slots {
						t.Errorf("got %d slots in use, want at most %d", now, slots)
					}
					wasFull.CompareAndSwap(false, now == slots)
					time.Sleep(time.Second)
					used.Add(-int64(n))
				})
			}
		}
		tests.Wait()
		if !wasFull.Load() {
			t.Error("the slots were never all in use")
		}
	})
}

func TestSubtestsRunInThePlaceOfTheirParent(t *testing.T) {
	q := newQueue(t.TempDir(), 1)
	q.take(t, 1)
	var running atomic.Int64
	for range 5 {
		t.Run("sub", func(t *testing.T) {
			t.Parallel()
			q.take(t, 1)
			t.Cleanup(func() { running.Add(-1) })
			if got := running.Add(1); got != 1 {
				t.Errorf("got %d subtests at once, want 1", got)
			}
		})
	}
}
