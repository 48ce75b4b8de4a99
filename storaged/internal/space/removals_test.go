package space

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestFewRemovalsRunAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := New(t.TempDir())
		var begun atomic.Int64
		disk := make(chan struct{})
		for range 1000 {
			v.RemoveAfter("topic", time.Minute, func() {
				begun.Add(1)
				<-disk
			})
		}
		time.Sleep(time.Hour)
		together := begun.Load()
		close(disk)
		synctest.Wait()
		if together != removalsAtOnce || begun.Load() != 1000 {
			t.Errorf("got %d removals at once and %d in all, want %d and 1000", together, begun.Load(), removalsAtOnce)
		}
	})
}
