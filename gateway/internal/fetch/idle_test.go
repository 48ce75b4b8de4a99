package fetch_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// Each rack has a subscription of its own, as each tenant has.
func TestIdleSubscriptionsShareTheirConfirmations(t *testing.T) {
	const readers, fetches = 200, 40
	for release, most := range map[string]float64{"": 0.5, "0.6": 5.3} {
		inWorld(t, 1, func(t *testing.T, w *world) {
			w.release = release
			var idle sync.WaitGroup
			for n := range readers {
				idle.Go(func() {
					time.Sleep(usualWait * time.Duration(n) / readers)
					c := w.consumer(uncommitted, false)
					c.req.Rack = fmt.Sprint("rack-", n)
					for range fetches {
						c.fetch(usualWait)
					}
				})
			}
			idle.Wait()
			messages, _ := w.count(0, 0)
			if each := float64(messages) / readers / fetches; each > most {
				t.Errorf("with nodes of release %q: got %.2f messages for each empty fetch, want at most %.2f", release, each, most)
			}
		})
	}
}

func TestAnIdleReaderMissesNothingThatPrecedesItsFetch(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		w.produce(0, 100)
		c := w.follower(uncommitted)
		rest := func() {
			for range 3 {
				wantError(t, c, errcode.None)
			}
		}
		rest()
		w.change(func() { w.logs[0].start = 1 })
		if got := c.fetch(usualWait).partitions[0].LogStartOffset; got != 1 {
			t.Errorf("got the log start offset %d, want 1", got)
		}
		rest()
		w.change(func() {
			w.hung = true
			w.logs[0].add(100)
		})
		if got := c.fetch(usualWait); got.batches != 1 {
			t.Errorf("got %d records while the poll's result is stuck, want 1", got.batches)
		}
	})
}
