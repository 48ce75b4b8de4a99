package throttle

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/lib/lifecycle"
)

// Consumers that start together under a limit over all gateways wait longer than a fetch may, so most are refused at first. They
// must then neither all read large batches at once, nor be refused for ever.
func TestConsumersWhoseFirstFetchIsRefused(t *testing.T) {
	const mb = 1_000_000
	for _, c := range []struct {
		name      string
		perSecond int
		// batches has each consumer's batch size in bytes.
		batches  []int64
		maxAhead time.Duration
	}{
		{"a batch is worth a second", mb, slices.Repeat([]int64{mb}, 11), 3 * time.Second},
		// Small requests take no turns after a connection's first, so each connection may be one ahead.
		{"a batch is small for the limit", 20 * mb, slices.Repeat([]int64{mb}, 300), 15 * time.Second},
		{"behind batches worth ten seconds", mb / 10, []int64{mb, 100}, 11 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				managers, who := runManagers(t, 1, "cluster", c.perSecond)
				used, began := make([]atomic.Int64, len(c.batches)), time.Now()
				for i, batch := range c.batches {
					go consume(t, managers[0], who, batch, &used[i])
					time.Sleep(time.Millisecond)
				}
				var ahead time.Duration
				for time.Since(began) < 30*time.Second {
					time.Sleep(100 * time.Millisecond)
					var total int64
					for i := range used {
						total += used[i].Load()
					}
					ahead = max(ahead, time.Duration(total)*time.Second/time.Duration(c.perSecond)-time.Since(began))
				}
				if ahead > c.maxAhead {
					t.Errorf("got %s ahead of the limit, want at most %s", ahead, c.maxAhead)
				}
				for i := range used {
					if used[i].Load() == 0 {
						t.Fatalf("consumer %d got nothing", i)
					}
				}
			})
		})
	}
}

// consume does what a connection does for a consumer that gets one batch with each fetch.
func consume(t *testing.T, m *Manager, who Identity, batchBytes int64, used *atomic.Int64) {
	const roundTrip = 5 * time.Millisecond
	var a *Account
	for lifecycle.Sleep(t.Context(), roundTrip) == nil {
		turn := AtOnce
		if a = m.Bind(a, who); a.TakesTurns(Arrival{Fetch: true}) {
			a, turn = a.AwaitTurn(t.Context(), Arrival{Fetch: true})
		}
		if a.FetchBytes() > 0 && turn != Refused {
			a.Charge(time.Now(), Fetched, batchBytes)
			used.Add(batchBytes)
		}
		for muted := true; muted; {
			muted = a.Pause(t.Context(), All)
		}
	}
}
