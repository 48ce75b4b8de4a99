package copier

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// flood gives each of a tenant's partitions a backlog. They share its bytes.
func (w *world) flood(tenant, batches, size int) {
	t := w.tenants.topics[tenant]
	var log sourceLog
	for range batches {
		log.write(strings.Repeat("x", size))
	}
	w.do(func() {
		for _, l := range w.source.logs[t.first:][:t.partitions] {
			l.fakeLog = log.fakeLog
		}
	})
}

// wantPrompt writes to a tenant's first partition a few times. Each record must be here within some round trips.
func (w *world) wantPrompt(tenant int, roundTrips time.Duration) {
	w.t.Helper()
	for n := range 5 {
		before := w.copiedBytes(tenant)
		w.write(int(w.tenants.topics[tenant].first), "live")
		time.Sleep(roundTrips * roundTrip)
		if w.copiedBytes(tenant) == before {
			w.t.Fatalf("record %d of tenant %d is not copied after %d round trips", n, tenant, roundTrips)
		}
	}
}

func TestABacklogInManyPartitionsHoldsBackNoOtherTenant(t *testing.T) {
	inWorld(t, 1001, func(w *world) { w.withTenants(1000, 1) }, func(w *world) {
		time.Sleep(time.Second)
		w.flood(0, 2, 100<<10)
		w.wantPrompt(1, 4)
		if got := w.copiedBytes(0); got < 20<<20 {
			t.Errorf("the flood has got %d bytes in 20 round trips, want most of 2 MiB in each", got)
		}
	})
}

func TestTenantsWithBacklogsGetEqualBytes(t *testing.T) {
	inWorld(t, 202, func(w *world) { w.withTenants(200, 2) }, func(w *world) {
		time.Sleep(time.Second)
		w.flood(0, 200, 100<<10)
		w.flood(1, 200, 100<<10)
		time.Sleep(30 * roundTrip)
		if wide, narrow := w.copiedBytes(0), w.copiedBytes(1); min(wide, narrow) < max(wide, narrow)*2/3 {
			t.Errorf("got %d bytes of 200 partitions and %d of 2, want about as many", wide, narrow)
		}
	})
}

func TestAFewRecordsGoBeforeManyFloods(t *testing.T) {
	inWorld(t, 101, func(w *world) { w.withTenants(slices.Repeat([]int32{1}, 101)...) }, func(w *world) {
		time.Sleep(time.Second)
		w.wantPrompt(100, 2)
		for tenant := range 100 {
			w.flood(tenant, 10, 200<<10)
		}
		w.wantPrompt(100, 4)
		time.Sleep(10 * time.Second)
		for tenant := range 100 {
			if got := w.copiedBytes(tenant); got < 10*200<<10 {
				t.Fatalf("tenant %d has got %d bytes, want all", tenant, got)
			}
		}
	})
}

func TestATenantWhoseAppendsHangHoldsBackNoOther(t *testing.T) {
	inWorld(t, 42, func(w *world) {
		w.withTenants(40, 1, 1)
		w.tenants.hanging = w.tenants.topics[0].id
	}, func(w *world) {
		time.Sleep(time.Second)
		w.flood(0, 20, 100<<10)
		time.Sleep(time.Second)
		w.wantPrompt(1, 3)
		w.flood(2, 100, 100<<10)
		time.Sleep(2 * time.Second)
		copied := w.copiedBytes(1) + w.copiedBytes(2)
		w.do(func() {
			if held := w.source.sentBytes - copied; copied < 100*100<<10 || held > memoryBytes {
				t.Errorf("%d bytes of the others are copied and %d held, want all and at most %d", copied, held, memoryBytes)
			}
		})
	})
}

func TestASlowLeaderFillsOnlyItsShareWhateverTheTenants(t *testing.T) {
	inWorld(t, 60, func(w *world) {
		w.withTenants(slices.Repeat([]int32{1}, 60)...)
		w.appendTime[0] = 9 * time.Second
	}, func(w *world) {
		time.Sleep(time.Second)
		for tenant := range 60 {
			w.flood(tenant, 10, 100<<10)
		}
		time.Sleep(3 * time.Second)
		copied := 0
		for tenant := 1; tenant < 60; tenant += 2 {
			copied += w.copiedBytes(tenant)
		}
		w.do(func() {
			if held := w.source.sentBytes - copied; copied < 30*10*100<<10 || held > memoryBytes {
				t.Errorf("%d bytes are copied to the sound leader and %d held, want all and at most %d", copied, held, memoryBytes)
			}
		})
	})
}

func TestIdleTenantsTakeNothingFromABusyOne(t *testing.T) {
	copied := func(idle int) (bytes int) {
		inWorld(t, 1+2*idle, func(w *world) { w.withTenants(append([]int32{1}, slices.Repeat([]int32{2}, idle)...)...) }, func(w *world) {
			time.Sleep(time.Second)
			w.flood(0, 600, 100<<10)
			time.Sleep(20 * roundTrip)
			bytes = w.copiedBytes(0)
			watched, _ := inspect(w.t.Context(), w.copiers[1], func(l *link) []int { return []int{len(l.watched)} })
			if watched[0] > 1 {
				t.Errorf("each tick looks at %d partitions, want only the busy one", watched[0])
			}
		})
		return bytes
	}
	// The first idle tenant brings the second leader, which has half of the memory.
	if few, many := copied(1), copied(1000); many < few*9/10 {
		t.Errorf("got %d bytes beside 1,000 idle tenants, want about the %d beside one", many, few)
	}
}
