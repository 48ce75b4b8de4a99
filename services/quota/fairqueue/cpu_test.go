package fairqueue

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// competeForCPU has one processor, whose bytes are microseconds. Handlers see only half of what their requests cost.
func competeForCPU(t *testing.T, clients []client) []float64 {
	c := New(nil).CPU
	processor := &bottleneck{perSecond: 1e6, pieceBytes: 1e6}
	var usedMicros atomic.Int64
	last := time.Now()
	go c.Run(t.Context(), func() Use {
		elapsed := time.Since(last)
		last = time.Now()
		return Use{LimitCores: 1, UsedCores: float64(usedMicros.Swap(0)) / float64(elapsed.Microseconds())}
	})
	return compete(t, processor.perSecond, clients, func(who, _ int) int64 {
		s := c.Join(tenant.Prefix(fmt.Sprint(who)))
		defer s.Leave()
		if clients[who].logsIn {
			s = c.Logins
		}
		micros := clients[who].bytes
		s.Wait(t.Context())
		processor.pass(micros)
		usedMicros.Add(micros)
		s.Charge(time.Duration(micros/2)*time.Microsecond, 0)
		return micros
	})
}

func TestTenantsShareTheCPU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shares := competeForCPU(t, []client{
			{inFlight: 1, bytes: 1000, wantedShare: 0.2},
			{inFlight: 2, bytes: 1000, leastOfShare: 0.3},
			{inFlight: 50, bytes: 3000, leastOfShare: 0.3},
		})
		wantEqual(t, shares[1], shares[2])
	})
}

func TestATenantBelowTheCeilingYieldsBetweenRequests(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		const requests = 100
		c := New(nil).CPU
		served := make(chan tenant.Prefix, 2*requests)
		for who, connections := range map[tenant.Prefix]int{"narrow": 1, "wide": 20} {
			s := c.Join(who)
			s.gapNanos.Store(int64(burstTime / requests))
			for range connections {
				go func() {
					for range requests / connections {
						s.Wait(t.Context())
						served <- who
					}
				}()
			}
		}
		synctest.Wait()
		first := map[tenant.Prefix]int{}
		for range requests {
			first[<-served]++
		}
		if min(first["narrow"], first["wide"]) < requests/3 {
			t.Errorf("the first requests were those of %v, want about as many of each", first)
		}
	})
}

func TestALoneTenantHasTheWholeCPU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		competeForCPU(t, []client{{inFlight: 50, bytes: 3000, leastOfShare: 0.99}})
	})
}

func TestTheCeilingEndsWithTheOverload(t *testing.T) {
	ceiling := 0.3
	for range 20 {
		ceiling = nextCeiling(ceiling, 0.3, 0.4, Use{LimitCores: 1, UsedCores: 0.5})
	}
	if ceiling != 0 {
		t.Errorf("got a ceiling of %.2f cores, want none", ceiling)
	}
}

func TestOtherWorkOfTheProcessSetsNoCeiling(t *testing.T) {
	if ceiling := nextCeiling(0, 0.03, 0.05, Use{LimitCores: 1, UsedCores: 1}); ceiling != 0 {
		t.Errorf("got a ceiling of %.2f cores, want none", ceiling)
	}
}

func TestLoginsGetTheShareOfOneTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		competeForCPU(t, []client{
			{inFlight: 8, bytes: 500, leastOfShare: 0.27},
			{inFlight: 8, bytes: 500, leastOfShare: 0.27},
			{inFlight: 4, bytes: 7000, leastOfShare: 0.27, logsIn: true},
		})
	})
}

// Five of the costly requests in a second take nearly all of the CPU. Without fair sharing, each of the others would get 0.34.
func TestVeryCostlyWorkDoesNotLowerTheOthersCeiling(t *testing.T) {
	for _, logsIn := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			shares := competeForCPU(t, []client{
				{inFlight: 100, bytes: 2000, leastOfShare: 0.25},
				{inFlight: 100, bytes: 2000, leastOfShare: 0.25},
				{inFlight: 1, bytes: 180_000, logsIn: logsIn},
			})
			if logsIn {
				wantEqual(t, shares[0], shares[2])
			}
		})
	}
}
