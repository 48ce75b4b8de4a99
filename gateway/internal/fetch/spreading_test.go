package fetch_test

import (
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/rpc/flows"
)

// The consumer checks that each record follows the one before it.
func TestBusyTailsGetSeveralSubscriptions(t *testing.T) {
	const partitions, batchBytes = 4, 200 << 10
	inWorldOf(t, slices.Repeat([]int32{1}, partitions), func(t *testing.T, w *world) {
		c := w.consumer(uncommitted, true)
		var produced, consumed int
		step := func(bytes int) {
			time.AfterFunc(5*hop, func() {
				w.change(func() {
					for _, l := range w.logs {
						l.add(bytes)
					}
				})
			})
			for produced += partitions; consumed < produced; {
				consumed += c.fetch(usualWait).batches
			}
		}
		wantSubscriptions := func(when string, want int) {
			t.Helper()
			w.change(func() { clear(w.polling) })
			step(100)
			w.change(func() {
				if got := len(w.polling); got != want {
					t.Errorf("%s: got %d subscriptions, want %d", when, got, want)
				}
			})
		}
		step(100)
		wantSubscriptions("under a light load", 1)
		w.change(func() { w.byteTime = 200 * time.Nanosecond })
		for range 16 {
			step(batchBytes)
		}
		wantSubscriptions("under a heavy load", min(flows.Rule{}.Count(), partitions))
		for end := time.Now().Add(2 * flows.Linger); time.Now().Before(end); {
			c.fetch(usualWait)
		}
		wantSubscriptions("long after it", 1)
	})
}
