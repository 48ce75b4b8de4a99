package memory

import (
	"context"
	"strconv"
	"testing"
)

const (
	mib       = 1 << 20
	poolBytes = 512 * mib
)

func TestRequestLimits(t *testing.T) {
	batch, huge, heartbeat := Request{Bytes: mib, Produce: true}, Request{Bytes: 100 * mib, Produce: true}, Request{Bytes: 100}
	sameClient := func(string) Owner { return Owner{Host: "h"} }
	sameTenant := func(n string) Owner { return Owner{Tenant: "t", Principal: n, Host: n} }
	distinct := func(n string) Owner { return Owner{Host: n} }
	for name, c := range map[string]struct {
		connections      int
		owner            func(string) Owner
		flood, bystander Request
		wantMiB          int64
	}{
		"connection":    {1, sameClient, batch, batch, 32},
		"client":        {50, sameClient, batch, batch, 96},
		"tenant":        {50, sameTenant, batch, batch, 48},
		"gateway":       {50, distinct, batch, heartbeat, 192},
		"huge requests": {50, distinct, huge, batch, 100},
		"a batch":       {50, distinct, huge, Request{Bytes: 2 * largeBytes, Produce: true, Batch: true}, 100},
	} {
		t.Run(name, func(t *testing.T) {
			p := NewPool(poolBytes)
			t.Cleanup(func() {
				if _, ok := p.gateway.lanes[produceLane].TryAcquire(poolBytes); !ok || p.Stats() != (Stats{}) || len(p.owners) > 0 {
					t.Errorf("afterwards: lane free %t, %+v, %d owners; want an empty pool", ok, p.Stats(), len(p.owners))
				}
			})
			// With a cancelled context, Acquire fails where it would wait.
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			for i := range c.connections {
				a := p.Open(c.owner(strconv.Itoa(i)))
				t.Cleanup(a.Close)
				for {
					l, err := a.Acquire(ctx, c.flood)
					if err != nil {
						break
					}
					t.Cleanup(func() { a.Release(l) })
				}
			}
			if got := p.Stats().RequestBytes / mib; got != c.wantMiB {
				t.Errorf("the flood holds %d MiB, want %d", got, c.wantMiB)
			}
			other := p.Open(Owner{Tenant: "other"})
			defer other.Close()
			impatient, cancel := context.WithCancel(t.Context())
			cancel()
			l, err := other.Acquire(impatient, c.bystander)
			if err != nil {
				t.Error("another tenant's request has to wait, want it admitted")
			}
			other.Release(l)
		})
	}
}

func TestUnreadResponsesShrinkOnlyTheOwnersFetches(t *testing.T) {
	p := NewPool(poolBytes)
	first := p.Open(Owner{Tenant: "slow"})
	first.AddUnsent(int64(first.ReserveFetch(50 * mib)))
	if !first.Backlogged() || first.BlocksResponses() {
		t.Errorf("one slow reader: backlogged %t, blocks others %t; want true, false", first.Backlogged(), first.BlocksResponses())
	}
	var last int32
	for range 30 {
		a := p.Open(Owner{Tenant: "slow"})
		last = a.ReserveFetch(50 * mib)
		a.ReleaseFetch(last, int(last))
		a.AddUnsent(int64(last))
	}
	if last != minResponseBytes || !first.BlocksResponses() {
		t.Errorf("many slow readers: fetch of %d bytes, blocks others %t; want %d, true", last, first.BlocksResponses(), minResponseBytes)
	}
	other := p.Open(Owner{})
	for i, want := range []int32{50 * mib, 14 * mib, minResponseBytes} {
		if got := other.ReserveFetch(50 * mib); got != want {
			t.Errorf("concurrent fetch %d of another client may return %d bytes, want %d", i, got, want)
		}
	}
}
