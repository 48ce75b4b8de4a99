package memory

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
)

func workOf(p *Budget, name string) *Work {
	return &Work{Account: p.Open(Owner{Tenant: tenant.Prefix(name)})}
}

// Requests that grow in steps never wait for each other forever, and stay within the budget together.
func TestGrowingWorkEndsWithinTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewBudget(poolBytes)
		var all sync.WaitGroup
		for i := range 300 {
			random := rand.New(rand.NewPCG(1, uint64(i)))
			w := workOf(p, strconv.Itoa(i%6))
			all.Go(func() {
				defer w.Release()
				for range 4 {
					if err := w.Add(t.Context(), random.Int64N(30*mib)); err != nil {
						t.Errorf("got %v, want the memory", err)
					}
					if got, most := p.Stats().WorkBytes, int64(poolBytes/2+maxWide*minWorkLimitBytes); got > most {
						t.Errorf("work holds %d MiB, want at most %d", got/mib, most/mib)
					}
					time.Sleep(time.Millisecond)
				}
			})
		}
		all.Wait()
		if p.Stats() != (Stats{}) || p.gateway.sharedBytes != 0 || p.gateway.wide != 0 {
			t.Errorf("afterwards: %+v and %+v, want an empty budget", p.Stats(), p.gateway.workLevel)
		}
	})
}

func TestWorkIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewBudget(poolBytes)
		huge := workOf(p, "a")
		if err := huge.Add(t.Context(), 129*mib); !errors.Is(err, ErrTooLarge) || !errors.Is(huge.Reach(t.Context(), 1), ErrTooLarge) {
			t.Errorf("129 MiB: got %v, want ErrTooLarge for good", err)
		}
		grown := workOf(p, "b")
		for _, bytes := range []int64{110 * mib, 120 * mib, 128*mib + 1} {
			if err := grown.Reach(t.Context(), bytes); (err != nil) != (bytes > grown.LimitBytes()) {
				t.Errorf("growing to %d bytes: got %v, want a refusal only above %d", bytes, err, grown.LimitBytes())
			}
		}
		grown.Release()
		unread := workOf(p, "a").Account
		unread.AddEncoded(100 * mib)
		unread.AddUnsent(100 * mib)
		if err := workOf(p, "a").Add(t.Context(), mib); !errors.Is(err, ErrBusy) {
			t.Errorf("beside the tenant's unread response: got %v, want ErrBusy", err)
		}
		if err := errors.Join(workOf(p, "a").Add(t.Context(), ownWorkBytes), workOf(p, "b").Add(t.Context(), 100*mib)); err != nil {
			t.Errorf("its small request, and another tenant's wide one: got %v, want the memory", err)
		}
	})
}

func TestTenantsTakeTurnsToBeWide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewBudget(poolBytes)
		order := make(chan string, 21)
		var all sync.WaitGroup
		for _, name := range append(slices.Repeat([]string{"a", "b"}, 10), "late") {
			all.Go(func() {
				w := workOf(p, name)
				defer w.Release()
				if w.Add(t.Context(), 100*mib) == nil {
					order <- name
					time.Sleep(time.Second)
				}
			})
			synctest.Wait()
		}
		all.Wait()
		if first := []string{<-order, <-order, <-order, <-order}; !slices.Contains(first, "late") {
			t.Errorf("the first wide requests were those of %v, want the late tenant among them", first)
		}
	})
}

func TestWorkThatShrinksStopsBeingWide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewBudget(poolBytes)
		for i := range 10 {
			w := workOf(p, "a")
			if err := w.Add(t.Context(), 100*mib); err != nil || !w.Wide() {
				t.Fatalf("request %d: got %v and wide %t, want it wide", i, err, w.Wide())
			}
			w.Shrink(mib)
		}
		if got := p.Stats().WorkBytes; got != 10*mib {
			t.Errorf("the work holds %d bytes, want 10 MiB", got)
		}
	})
}

func TestFetchesInFlightAndKeptRecordsCount(t *testing.T) {
	const connections, tenantBytes = 100, poolBytes / tenantDivisor
	p := NewBudget(poolBytes)
	var granted, kept int64
	for range connections {
		a := p.Open(Owner{Tenant: "a"})
		a.ReleaseFetch(a.ReserveFetch(50*mib), 50*mib)
		granted += int64(a.ReserveFetch(50 * mib))
	}
	if most := int64(tenantBytes + connections*smallFetchBytes); granted > most {
		t.Errorf("concurrent fetches may return %d MiB, want at most %d", granted/mib, most/mib)
	}
	for range connections {
		if p.Open(Owner{Tenant: "b"}).Keep(10 * mib) {
			kept += 10 * mib
		}
	}
	if kept == 0 || kept > tenantBytes || p.Stats().ResponseBytes != kept {
		t.Errorf("%d MiB are kept and %d charged, want the same, up to %d", kept/mib, p.Stats().ResponseBytes/mib, tenantBytes/mib)
	}
}
