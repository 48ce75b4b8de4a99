package memory

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	mib       = 1 << 20
	poolBytes = 512 * mib
)

func sized(bytes int64, node int32) Request { return Request{Party{Node: node}, bytes, bytes} }

// tryRead returns the lease of a request that has been read, or nil if it would have to wait.
func tryRead(a *Account, r Request) *Lease {
	impatient, cancel := context.WithCancel(context.Background())
	cancel()
	l := new(Lease)
	if a.Acquire(impatient, r, l) != nil {
		return nil
	}
	return l
}

func TestAFloodLeavesRoomForABystander(t *testing.T) {
	client := func(int) Owner { return Owner{Host: "h"} }
	member := func(int) Owner { return Owner{Tenant: "t"} }
	hosts := func(i int) Owner { return Owner{Host: strconv.Itoa(i)} }
	tenants := func(i int) Owner { return Owner{Tenant: tenant.Prefix(strconv.Itoa(i % 8))} }
	for name, c := range map[string]struct {
		owner func(int) Owner
		flood Request
		// queues means that the flood has been read, and its node takes nothing.
		queues    bool
		other     Owner
		bystander Request
		mostPart  float64
	}{
		"a hung node of a client":     {client, sized(mib, 1), true, client(0), sized(3*mib, 2), 0.3},
		"a hung node of a tenant":     {member, sized(mib, 1), true, member(0), sized(3*mib, 2), 0.15},
		"a hung node of all":          {hosts, sized(mib, 1), true, hosts(0), sized(20*mib, 2), 0.6},
		"slow uploads, another node":  {member, sized(mib, 1), false, member(0), sized(mib, 2), 0.25},
		"slow uploads, a smaller one": {member, sized(mib, 1), false, member(0), sized(mib/2, 1), 0.25},
		"huge uploads of a tenant":    {member, sized(50*mib, 1), false, member(0), sized(3*mib, 1), 0.4},
		"a tenant's largest, another": {member, sized(100*mib, 1), false, Owner{Tenant: "u"}, sized(10*mib, 1), 0.8},
		"the largest uploads of all":  {hosts, sized(100*mib, 1), false, hosts(0), sized(mib, 1), 0.8},
		"small requests of 8 tenants": {tenants, sized(mib/2, 1), false, Owner{Tenant: "u"}, sized(mib, 1), 0.9},
	} {
		for _, limitBytes := range []int64{poolBytes, 128 * mib} {
			t.Run(fmt.Sprint(name, " in ", limitBytes/mib), func(t *testing.T) {
				p := NewBudget(limitBytes)
				var leases []*Lease
				for i := range 2000 {
					if l := tryRead(p.Open(c.owner(i)), c.flood); l != nil {
						leases = append(leases, l)
						if c.queues {
							l.Queue()
						}
					}
				}
				if got, most := p.Stats().RequestBytes, int64(c.mostPart*float64(limitBytes)); got == 0 || got > most {
					t.Errorf("the flood holds %d MiB, want some and at most %d", got/mib, most/mib)
				}
				if l := tryRead(p.Open(c.other), c.bystander); l == nil {
					t.Error("the bystander has to wait, want it admitted")
				} else {
					l.Release()
				}
				for _, l := range leases {
					l.Release()
				}
				if p.Stats() != (Stats{}) || p.gateway.heldBytes != 0 || p.gateway.lacking != 0 || len(p.lines) > 0 {
					t.Errorf("afterwards: %+v and %+v, want an empty budget", p.Stats(), p.gateway.requestLevel)
				}
			})
		}
	}
}

func TestASlowNodeLetsItsLineInOneByOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewBudget(poolBytes)
		read := make(chan *Lease, 1000)
		for range cap(read) {
			go func() {
				if l := new(Lease); p.Open(Owner{}).Acquire(t.Context(), sized(mib, 1), l) == nil {
					l.Queue()
					read <- l
				}
			}()
			synctest.Wait()
		}
		full := p.Stats().RequestBytes
		for range cap(read) {
			(<-read).Release()
			synctest.Wait()
			if p.Stats().RequestBytes > full+mib {
				t.Fatalf("the node's requests hold %d MiB, want at most %d", p.Stats().RequestBytes/mib, full/mib+1)
			}
		}
	})
}

func TestAConnectionsWindowOutlastsItsBytes(t *testing.T) {
	p := NewBudget(poolBytes)
	a := p.Open(Owner{})
	unanswered := 0
	for l := tryRead(a, sized(mib, 1)); l != nil; l = tryRead(a, sized(mib, 1)) {
		l.Free()
		unanswered++
	}
	if unanswered != 32 || p.Stats() != (Stats{}) {
		t.Errorf("%d requests are unanswered and hold %+v, want 32 and nothing", unanswered, p.Stats())
	}
}

// Every size gets its turn, also beside producers that never pause, and the sum stays within the budget.
func TestAllRequestsAndFetchesEndWithinTheBudget(t *testing.T) {
	const limitBytes = 128 * mib
	synctest.Test(t, func(t *testing.T) {
		p := NewBudget(limitBytes)
		hold := func() {
			if s := p.Stats(); max(s.RequestBytes, s.ResponseBytes) > limitBytes {
				t.Errorf("the budget holds %+v, want at most %d of each", s, limitBytes)
			}
			time.Sleep(time.Millisecond)
		}
		request := func(a *Account, r Request) {
			var l Lease
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			if err := a.Acquire(ctx, r, &l); err != nil {
				t.Errorf("a request of %d bytes: got %v, want the memory", r.Bytes, err)
				return
			}
			l.Queue()
			hold()
			l.Release()
		}
		var busy, all sync.WaitGroup
		var over atomic.Bool
		for i := range 100 {
			busy.Go(func() {
				for a := p.Open(Owner{Tenant: tenant.Prefix(strconv.Itoa(i % 3))}); !over.Load(); {
					request(a, sized(mib, int32(i%2)))
				}
			})
		}
		for i := range 40 {
			random := rand.New(rand.NewPCG(1, uint64(i)))
			a := p.Open(Owner{Tenant: tenant.Prefix(strconv.Itoa(i % 4))})
			all.Go(func() {
				request(a, sized(random.Int64N(100*mib)+1, int32(i%3)))
				for chunks, tries := 1+random.IntN(100), 0; !fetchChunks(t, a, chunks, hold); tries++ {
					if tries > 0 {
						t.Errorf("%d MiB of records were dropped although there was room for them", chunks)
						return
					}
				}
			})
		}
		all.Wait()
		over.Store(true)
		busy.Wait()
		if p.Stats() != (Stats{}) {
			t.Errorf("afterwards: %+v, want an empty budget", p.Stats())
		}
	})
}

// fetchChunks reports whether a fetch has kept a batch that arrives a MiB at a time.
func fetchChunks(t *testing.T, a *Account, chunks int, pause func()) bool {
	r := Records{Account: a}
	defer r.Settle(0)
	if !r.AwaitRoom(t.Context()) {
		return false
	}
	for i := range chunks {
		if !r.Grow(i*mib, mib) {
			r.Lacked(chunks * mib)
			return false
		}
		pause()
	}
	return true
}

func TestUnreadResponsesShrinkOnlyTheOwnersFetches(t *testing.T) {
	p := NewBudget(poolBytes)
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
