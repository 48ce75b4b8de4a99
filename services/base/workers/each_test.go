package workers

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestEachIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var started atomic.Int64
		proceed := make(chan struct{})
		go Each(100, 4, func(int) { started.Add(1); <-proceed })
		synctest.Wait()
		if started.Load() != 4 {
			t.Errorf("%d tasks run at a time, want 4", started.Load())
		}
		close(proceed)
		synctest.Wait()
		if started.Load() != 100 {
			t.Errorf("%d tasks have run, want 100", started.Load())
		}
	})
}

func TestEachPanicsOnTheCallersGoroutine(t *testing.T) {
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "a bug") {
			t.Errorf("recovered %q, want the task's panic", got)
		}
	}()
	Each(10, 4, func(int) { panic("a bug") })
}
