package tenantusage

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// On a busy host, claims arrive at any point of a report. Two processes must not both give way to the other's.
func TestABurstGetsExactlyTheLimit(t *testing.T) {
	for seed := range uint64(200) {
		inWorld(t, func(t *testing.T, w *world) {
			w.set("max.connections", new("5"))
			tallies := []*Tally{w.start(1, 0).Of(acme), w.start(2, 0).Of(acme)}
			pass(time.Duration(seed%2) * 2 * learningTime)
			w.imageDelay.Store(int64(10 * time.Millisecond))
			defer w.imageDelay.Store(0)
			random := rand.New(rand.NewPCG(seed, 0))
			var admitted atomic.Int64
			var clients sync.WaitGroup
			for _, tally := range slices.Repeat(tallies, 5) {
				delay := time.Duration(random.Int64N(int64(30 * time.Millisecond)))
				clients.Go(func() {
					time.Sleep(delay)
					if tally.Acquire(t.Context(), tenant.Connections) == nil {
						admitted.Add(1)
					}
				})
			}
			clients.Wait()
			if admitted.Load() != 5 {
				t.Errorf("seed %d: admitted %d of 10, want 5", seed, admitted.Load())
			}
		})
	}
}

func TestAClaimOutlastsNoHungReport(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.set("max.connections", new("5"))
		first := w.start(1, 0).Of(acme)
		second := w.start(2, 0).Of(acme)
		w.reportDelay.Store(int64(reportTimeout))
		began := time.Now()
		if err := first.Acquire(t.Context(), tenant.Connections); err != nil || time.Since(began) != acquireTimeout {
			t.Errorf("got %v after %v, want a connection after %v", err, time.Since(began), acquireTimeout)
		}
		w.reportDelay.Store(0)
		pass(time.Minute)
		if got := second.Used(tenant.Connections); got != 1 {
			t.Errorf("after the late response: got %d connections, want 1", got)
		}
	})
}
