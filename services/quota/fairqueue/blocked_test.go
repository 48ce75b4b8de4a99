package fairqueue

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
)

func TestFiftyGreedyTenantsGetEqualShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := queueOf(Appends)
		b := &bottleneck{perSecond: 20_000_000, pieceBytes: 1 << 30}
		var clients []client
		for n := range 50 {
			clients = append(clients, client{inFlight: 5 + 10*(n%3), bytes: int64(50_000 * (1 + n%2)), leastOfShare: 0.8 / 50})
		}
		shares := compete(t, b.perSecond, clients, func(who, connection int) int64 { return use(q, b, who, connection, clients[who].bytes) })
		wantEqual(t, slices.Min(shares), slices.Max(shares))
	})
}

// BenchmarkNextTurn ends a turn and begins the next, while every tenant has a request that waits.
func BenchmarkNextTurn(b *testing.B) {
	for _, tenants := range []int{3, 1000} {
		b.Run(fmt.Sprint(tenants, " tenants"), func(b *testing.B) {
			q := queueOf(Appends)
			ask := func(who tenant.Prefix) *Turn {
				t := &Turn{Bytes: longQueueBytes, queue: q, granted: make(chan struct{})}
				q.mu.Lock()
				defer q.mu.Unlock()
				if !q.arrive(time.Now(), t, Request{Tenant: who}) {
					q.enqueue(t)
				}
				t.flow.group.nextProbeAt = time.Now().Add(time.Hour)
				return t
			}
			type backlog struct {
				who              tenant.Prefix
				running, waiting *Turn
			}
			all := make([]backlog, tenants)
			for n := range all {
				who := tenant.Prefix(fmt.Sprint(n))
				all[n] = backlog{who, ask(who), ask(who)}
			}
			for n := 0; b.Loop(); n = (n + 1) % tenants {
				own := &all[n]
				own.running.flow.busySeconds = 1e18 // The resource seems so slow that a window holds one request.
				own.running.End(own.running.Bytes)
				<-own.waiting.granted
				own.running = own.waiting
				own.waiting = ask(own.who)
			}
		})
	}
}
