package txn

import (
	"testing"
	"time"

	"chancery.example/chancery.git/services/cluster/clustertime"
)

func TestATimeoutIgnoresJumpsOfTheDate(t *testing.T) {
	for _, jump := range []time.Duration{-8 * time.Hour, 8 * time.Hour} {
		w := newWorld(t)
		pass := func(d time.Duration) { // After would take the date from the timers.
			w.Now = w.Now.Add(d)
			w.Tick()
		}
		clock := clustertime.NewClock()
		w.Now = clock.Now()
		w.m.Loaded(w.Now, &Effects{})
		p := w.begin()
		w.mustAdd(p, 2, 0)
		clock.Take(clustertime.Answer{Time: w.Now.Add(jump)})
		jumped := clock.Now()
		w.Now = jumped.Add(w.Now.Sub(jumped)) // Only the date has changed.
		pass(30 * time.Second)
		w.mustAdd(p, 2, 1)
		pass(20 * time.Second)
		early := len(w.abandoned)
		pass(25 * time.Second)
		if early > 0 || len(w.abandoned) == 0 {
			t.Errorf("after a jump of %v: got %d aborts before the timeout and %d after it, want none and some", jump, early, len(w.abandoned))
		}
	}
}
