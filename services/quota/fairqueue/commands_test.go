package fairqueue

import (
	"testing"
	"testing/synctest"
	"time"
)

func commandQueue() *Queue {
	q := queueOf(Appends)
	q.ofCommands = true
	return q
}

func replicatedPath() Path { return Path{followers: 0b111} }

// A flood passes the queues of two coordinators for some leaders. The modest tenant uses one of them, with one request at a time.
func TestAFloodThroughManyQueuesLeavesTheirLinkShort(t *testing.T) {
	for name, c := range map[string]struct {
		queues int
		bytes  int64
		path   Path
		// The flood reaches each queue so much later than the one before.
		distance, apart time.Duration
		// wanted is how many commits the modest tenant must get in a second.
		wanted float64
	}{
		"three leaders":        {queues: 6, bytes: 30_000, wanted: 5},
		"with followers":       {queues: 6, bytes: 13_000, path: replicatedPath(), wanted: 5},
		"large with followers": {queues: 6, bytes: 30_000, path: replicatedPath(), wanted: 4},
		"one after the other":  {queues: 6, bytes: 3000, path: replicatedPath(), apart: 700 * time.Millisecond, wanted: 5},
		"one distant leader":   {queues: 2, bytes: 13_000, distance: 60 * time.Millisecond, apart: 2 * time.Second, wanted: 5},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var queues []*Queue
				for range c.queues {
					queues = append(queues, commandQueue())
				}
				link := &bottleneck{perSecond: 3e6, pieceBytes: 1e6, distance: c.distance}
				clients := []client{{inFlight: 1, bytes: 300, leastOfShare: c.wanted * 300 / 3e6}, {inFlight: int(6e6 / c.bytes), bytes: c.bytes, leastOfShare: 0.9}}
				began := time.Now()
				compete(t, link.perSecond, clients, func(who, connection int) int64 {
					request := Request{Bytes: clients[who].bytes, Path: c.path}
					if who == 1 {
						request.Tenant = "_t4k3x9q-"
					}
					n := connection % c.queues
					time.Sleep(time.Duration(n)*c.apart - time.Since(began))
					return useFor(queues[n], link, request, stagger(who, connection))
				})
			})
		})
	}
}
