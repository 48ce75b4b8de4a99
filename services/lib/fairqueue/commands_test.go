package fairqueue

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// A flood passes the queues of two coordinators for three leaders. The modest tenant uses one of them, with one request at a time.
func TestAFloodThroughManyQueuesLeavesTheirLinkShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queues [6]*Queue
		for i := range queues {
			queues[i] = newQueue(Appends, New(nil).waits)
			queues[i].ofCommands = true
		}
		link := &bottleneck{perSecond: 3e6, pieceBytes: 1e6}
		const fivePerSecond = 5 * 300 / 3e6
		clients := []client{{inFlight: 1, bytes: 300, leastOfShare: fivePerSecond}, {inFlight: 200, bytes: 30_000, leastOfShare: 0.9}}
		var sent atomic.Int64
		compete(t, link.perSecond, clients, func(who, _ int) int64 {
			q, request := queues[0], Request{Bytes: clients[who].bytes}
			if who == 1 {
				q = queues[sent.Add(1)%6]
				request.Tenant = "_t4k3x9q-"
			}
			turn := q.Wait(t.Context(), request)
			link.pass(request.Bytes)
			turn.End(request.Bytes)
			return request.Bytes
		})
	})
}
