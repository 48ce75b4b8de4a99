package fairqueue

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestALoneUserKeepsItsRate(t *testing.T) {
	for name, c := range map[string]struct {
		queue            func() *Queue
		path             Path
		bytes, perSecond int64
	}{
		"small appends":      {func() *Queue { return queueOf(Appends) }, replicatedPath(), 200, 5e4},
		"large appends":      {func() *Queue { return queueOf(Appends) }, replicatedPath(), 1e6, 1e8},
		"new partitions":     {func() *Queue { return queueOf(Appends) }, Path{}, 50 * leastBytes, 2000 * leastBytes},
		"reads":              {func() *Queue { return queueOf(Fetches) }, Path{}, 4e6, 2e8},
		"remote reads":       {func() *Queue { return queueOf(coldReads) }, StorePath(), 1 << 20, 1e8},
		"commits":            {commandQueue, Path{}, 3000, 1e6},
		"replicated commits": {commandQueue, replicatedPath(), 3000, 1e6},
		"large commits":      {commandQueue, replicatedPath(), 100_000, 2e7},
	} {
		// The nodes are near at first, so the windows have to follow.
		rate := func(t *testing.T, q *Queue, roundTrip time.Duration, inFlight int) (share float64) {
			synctest.Test(t, func(t *testing.T) {
				b := &bottleneck{perSecond: c.perSecond, pieceBytes: 1 << 30}
				distantFrom := time.Now().Add(time.Second)
				var sent atomic.Int32
				share = compete(t, c.perSecond, []client{{inFlight: inFlight}}, func(who, connection int) int64 {
					turn := q.Wait(t.Context(), Request{Path: c.path, Bytes: c.bytes})
					time.Sleep(stagger(who, connection))
					trips := 1
					if rounds := min(sent.Add(1), 2); c.path.isReplicated() {
						trips = 2 * int(rounds) // Only a lone append finds the followers waiting.
					}
					b.pass(turn.Bytes)
					if time.Now().After(distantFrom) {
						time.Sleep(time.Duration(trips) * roundTrip)
					}
					sent.Add(-1)
					turn.End(turn.Bytes)
					return turn.Bytes
				})[0]
			})
			return share
		}
		for _, roundTrip := range []time.Duration{0, 60 * time.Millisecond} {
			for _, inFlight := range []int{1, 20, 500} {
				t.Run(fmt.Sprintf("%s, %d in flight at %s", name, inFlight, roundTrip), func(t *testing.T) {
					got := rate(t, c.queue(), roundTrip, inFlight) / rate(t, nil, roundTrip, inFlight)
					if got < 0.9 {
						t.Errorf("got %.2f of the rate without tenants, want at least 0.9", got)
					}
				})
			}
		}
	}
}

// A follower counts as caught up only when it reaches its leader's end, so a queue that never empties would push it out of the ISR.
func TestALoneUserLetsSlowFollowersCatchUp(t *testing.T) {
	const replicaLagTimeMax = 30 * time.Second
	for _, perSecond := range []int64{350_000, 700_000, 1_500_000, 5_000_000} {
		t.Run(fmt.Sprint(perSecond), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := queueOf(Appends)
				b := &bottleneck{perSecond: perSecond, pieceBytes: 1 << 30}
				began := time.Now()
				var mu sync.Mutex
				var sent int
				var longest time.Duration
				caughtUpAt := began
				count := func(more int) {
					mu.Lock()
					defer mu.Unlock()
					longest = max(longest, time.Since(caughtUpAt))
					sent += more
					if sent == 0 {
						caughtUpAt = time.Now()
					}
				}
				var running sync.WaitGroup
				for connection := range 20 {
					running.Go(func() {
						time.Sleep(stagger(0, connection))
						for time.Since(began) < 10*replicaLagTimeMax {
							turn := q.Wait(t.Context(), Request{Path: replicatedPath(), Bytes: 1e6})
							count(1)
							b.pass(turn.Bytes)
							count(-1)
							turn.End(turn.Bytes)
						}
					})
				}
				running.Wait()
				if longest >= replicaLagTimeMax {
					t.Errorf("the followers were behind for %s, want less than %s", longest, replicaLagTimeMax)
				}
			})
		})
	}
}
