package throttle

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
)

const roundTrip = 5 * time.Millisecond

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
				used := make([]atomic.Int64, len(c.batches))
				began := time.Now()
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
	var a *Account
	for lifecycle.Sleep(t.Context(), roundTrip) == nil {
		turn := AtOnce
		a = m.Bind(a, who)
		if a.TakesTurns(Arrival{Fetch: true}) {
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

// A refused request leaves the queue, so rivals whose batches are worth more than a producer may wait take some of its turns. They
// must not take all.
func TestRefusedProducerGetsItsTurn(t *testing.T) {
	const perSecond, rivalSeconds = 100_000, 30
	for _, c := range []struct{ gateways, rivals int }{{1, 1}, {1, 4}, {3, 4}} {
		t.Run(fmt.Sprintf("%d gateways, %d rivals", c.gateways, c.rivals), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				managers, who := runManagers(t, c.gateways, "cluster", perSecond)
				var rivals, late answers
				for i := range c.rivals {
					go produce(t, managers[i%c.gateways], who, Arrival{ProduceBytes: rivalSeconds * perSecond, Timeout: 30 * time.Second}, &rivals)
				}
				time.Sleep(5 * time.Second)
				go produce(t, managers[c.gateways-1], who, Arrival{ProduceBytes: perSecond, Timeout: 10 * time.Second}, &late)
				threeBatchesEach := 3 * time.Duration(c.rivals) * rivalSeconds * time.Second
				time.Sleep(threeBatchesEach)
				if refused, stored := late.refused.Load(), late.stored.Load(); refused == 0 || stored == 0 {
					t.Errorf("got %d requests refused and %d stored in %s, want some of each", refused, stored, threeBatchesEach)
				}
			})
		})
	}
}

// answers counts what has become of Produce requests.
type answers struct{ stored, refused atomic.Int64 }

// produce does what a connection does for a producer that always has a request to send.
func produce(t *testing.T, m *Manager, who Identity, r Arrival, got *answers) {
	var a *Account
	for lifecycle.Sleep(t.Context(), roundTrip) == nil {
		turn := AtOnce
		a = m.Bind(a, who)
		if a.TakesTurns(r) {
			a, turn = a.AwaitTurn(t.Context(), r)
		}
		if turn == Refused {
			got.refused.Add(1)
		} else {
			a.Charge(time.Now(), Produced, int64(r.ProduceBytes))
			got.stored.Add(1)
		}
		for muted := true; muted; {
			muted = a.Pause(t.Context(), All)
		}
	}
}
