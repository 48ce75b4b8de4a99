package fairqueue

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/tenant"
)

func queueOf(r Resource) *Queue {
	return newQueue(r, New(nil).waits)
}

// bottleneck serves pieces of requests in their order of arrival.
type bottleneck struct {
	perSecond, pieceBytes int64
	distance              time.Duration

	mu        sync.Mutex
	busyUntil time.Time
}

func (b *bottleneck) pass(bytes int64) {
	for ; bytes > 0; bytes -= b.pieceBytes {
		b.mu.Lock()
		delay := max(time.Until(b.busyUntil), 0) + time.Duration(min(bytes, b.pieceBytes)*int64(time.Second)/b.perSecond)
		b.busyUntil = time.Now().Add(delay)
		b.mu.Unlock()
		time.Sleep(delay)
	}
	time.Sleep(b.distance)
}

// client is a tenant with some requests in flight. Shares are parts of the capacity; without a wanted one it takes all that it gets.
type client struct {
	inFlight     int
	bytes        int64
	wantedShare  float64
	startsAfter  time.Duration
	leastOfShare float64
	// logsIn makes the client's requests for the CPU those of logins.
	logsIn bool
}

const warmUp, measured = 10 * time.Second, 20 * time.Second

// compete returns each client's share of a capacity, once things have settled, and checks the least ones.
func compete(t *testing.T, capacity int64, clients []client, serve func(who, connection int) int64) []float64 {
	began := time.Now()
	got := make([]atomic.Int64, len(clients))
	var running sync.WaitGroup
	for i, c := range clients {
		for connection := range c.inFlight {
			running.Go(func() {
				for due := c.startsAfter + stagger(i, connection); time.Since(began) < warmUp+measured; {
					time.Sleep(due - time.Since(began))
					amount := serve(i, connection)
					if at := time.Since(began); at >= warmUp && at < warmUp+measured {
						got[i].Add(amount)
					}
					if c.wantedShare > 0 {
						due += time.Duration(float64(amount) * float64(c.inFlight) / c.wantedShare / float64(capacity) * float64(time.Second))
					}
				}
			})
		}
	}
	running.Wait()
	shares := make([]float64, len(clients))
	for i, c := range clients {
		shares[i] = float64(got[i].Load()) / measured.Seconds() / float64(capacity)
		if least := max(c.leastOfShare, 0.95*c.wantedShare); shares[i] < least {
			t.Errorf("tenant %d has got %.3f of the capacity, want at least %.3f", i, shares[i], least)
		}
	}
	t.Logf("shares: %.3f", shares)
	return shares
}

// stagger orders the connections that would act at the same instant, so that every run is the same.
func stagger(who, connection int) time.Duration { return time.Duration(1 + 1009*who + 7*connection) }

func wantEqual(t *testing.T, a, b float64) {
	t.Helper()
	if max(a, b) > 1.2*min(a, b) {
		t.Errorf("the greedy tenants have got %.3f and %.3f of the capacity, want the same within 20 %%", a, b)
	}
}

func use(q *Queue, b *bottleneck, who, connection int, bytes int64) int64 {
	return useFor(q, b, Request{Tenant: tenant.Prefix(fmt.Sprint(who)), Bytes: bytes}, stagger(who, connection))
}

func useFor(q *Queue, b *bottleneck, r Request, delay time.Duration) int64 {
	turn := q.Wait(context.Background(), r)
	time.Sleep(delay)
	b.pass(turn.Bytes)
	turn.End(turn.Bytes)
	return turn.Bytes
}

func TestTenantsShareABottleneck(t *testing.T) {
	const mb = 1_000_000
	for name, c := range map[string]struct {
		resource  Resource
		gateways  int
		perSecond int64
		distance  time.Duration
		// The modest and the narrow tenant have inFlight requests of bytes, and the wide one 100 of wideBytes.
		inFlight         int
		bytes, wideBytes int64
	}{
		"appends":        {Appends, 1, 4 * mb, 0, 5, 100_000, 100_000},
		"small appends":  {Appends, 1, 2 * mb, 0, 5, 15_000, 15_000},
		"larger appends": {Appends, 1, 4 * mb, 0, 15, 100_000, mb},
		"a fast node":    {Appends, 1, 200 * mb, time.Millisecond, 5, mb, mb},
		"a distant node": {Appends, 1, 20 * mb, 100 * time.Millisecond, 5, mb, mb},
		"three gateways": {Appends, 3, 4 * mb, 0, 15, 100_000, 100_000},
		"reads":          {Fetches, 1, 8 * mb, 0, 1, mb, mb},
		"wide reads":     {Fetches, 1, 8 * mb, 0, 1, mb, 50 * mb},
	} {
		for order, pieceBytes := range map[string]int64{"in order": 1 << 30, "interleaved": c.perSecond / 200} {
			t.Run(name+" "+order, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var queues []*Queue
					for range c.gateways {
						queues = append(queues, queueOf(c.resource))
					}
					b := &bottleneck{perSecond: c.perSecond, pieceBytes: pieceBytes, distance: c.distance}
					clients := []client{
						{inFlight: c.inFlight, bytes: c.bytes, startsAfter: 2 * time.Second, wantedShare: 0.25},
						{inFlight: c.inFlight, bytes: c.bytes, startsAfter: time.Second, leastOfShare: 0.3},
						{inFlight: 100, bytes: c.wideBytes, leastOfShare: 0.3},
					}
					shares := compete(t, c.perSecond, clients, func(who, connection int) int64 {
						return use(queues[connection%c.gateways], b, who, connection, clients[who].bytes)
					})
					wantEqual(t, shares[1], shares[2])
				})
			})
		}
	}
}

// A producer with default settings has five requests in flight, so its rate depends on how long the flood's queue is.
func TestAFloodOfLargeRequestsKeepsAShortQueue(t *testing.T) {
	for name, c := range map[string]struct {
		gateways    int
		perSecond   int64
		wantedShare float64
	}{
		"one gateway":  {1, 2_000_000, 0.4},
		"two gateways": {2, 4_000_000, 0.25},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				queues := []*Queue{queueOf(Appends), queueOf(Appends)}
				b := &bottleneck{perSecond: c.perSecond, pieceBytes: 1 << 30}
				clients := []client{{inFlight: 5, bytes: 200_000, wantedShare: c.wantedShare}, {inFlight: 40, bytes: 1_000_000, leastOfShare: 0.5}}
				compete(t, b.perSecond, clients, func(who, connection int) int64 {
					r := Request{Tenant: tenant.Prefix(fmt.Sprint(who)), Bytes: clients[who].bytes}
					r.Path.AddFollowers(&metadata.Partition{ISR: []int32{1, 2, 3}})
					return useFor(queues[connection%c.gateways], b, r, stagger(who, connection))
				})
			})
		})
	}
}

// A stall leaves slack behind, which must not become a queue of large requests.
func TestAFloodGainsLittleFromStalls(t *testing.T) {
	for _, slack := range []time.Duration{300 * time.Millisecond, 600 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			q := queueOf(Appends)
			b := &bottleneck{perSecond: 2_000_000, pieceBytes: 1 << 30}
			clients := []client{{inFlight: 5, bytes: 200_000, wantedShare: 0.35}, {inFlight: 40, bytes: 1_000_000, leastOfShare: 0.5}}
			compete(t, b.perSecond, clients, func(who, connection int) int64 {
				q.mu.Lock()
				for _, g := range q.groups {
					g.slack.latency = slack
				}
				q.mu.Unlock()
				r := Request{Tenant: tenant.Prefix(fmt.Sprint(who)), Bytes: clients[who].bytes}
				r.Path.AddFollowers(&metadata.Partition{ISR: []int32{1, 2, 3}})
				return useFor(q, b, r, stagger(who, connection))
			})
		})
	}
}

func TestADistantPathIsNoNarrowLink(t *testing.T) {
	const capacity = 20_000_000
	for _, bytes := range []int64{100_000, 1 << 20} {
		synctest.Test(t, func(t *testing.T) {
			q := queueOf(Appends)
			b := &bottleneck{perSecond: capacity, pieceBytes: 1 << 30, distance: 400 * time.Millisecond}
			clients := []client{{inFlight: int(capacity / bytes), bytes: bytes, leastOfShare: 0.9}, {inFlight: 1, bytes: 500}}
			compete(t, capacity, clients, func(who, connection int) int64 { return use(q, b, who, connection, clients[who].bytes) })
		})
	}
}

func TestMorePathsGainNothing(t *testing.T) {
	for _, paths := range []int{2, 30} {
		t.Run(fmt.Sprint(paths), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := queueOf(Appends)
				b := &bottleneck{perSecond: 8_000_000, pieceBytes: 1 << 30}
				clients := []client{{inFlight: 5, wantedShare: 0.25}, {inFlight: 5, leastOfShare: 0.3}, {inFlight: 120, leastOfShare: 0.3}}
				shares := compete(t, b.perSecond, clients, func(who, connection int) int64 {
					follower := 0
					if who == 2 {
						follower = connection % paths
					}
					return replicate(q, b, who, connection, follower)
				})
				wantEqual(t, shares[1], shares[2])
			})
		})
	}
}

func TestASlowOrHungPathDoesNotStopItsTenantsOthers(t *testing.T) {
	const capacity = 8_000_000
	for name, c := range map[string]struct {
		perSecond int64
		// The path breaks so long before the measurement as it may take to notice that.
		distance, noticed time.Duration
	}{
		"slow":    {capacity / 8, 0, 5 * time.Second},
		"distant": {capacity, 200 * time.Millisecond, 5 * time.Second},
		"hung":    {capacity, time.Minute, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := queueOf(Appends)
				healthy := &bottleneck{perSecond: capacity, pieceBytes: 1 << 30}
				broken := &bottleneck{perSecond: c.perSecond, pieceBytes: 1 << 30, distance: c.distance}
				breaksAt := time.Now().Add(warmUp - c.noticed)
				// The last two are connections of one tenant.
				clients := []client{{inFlight: 1, wantedShare: 0.005}, {inFlight: 10, leastOfShare: 0.95}, {inFlight: 20}}
				compete(t, capacity, clients, func(who, connection int) int64 {
					if who < 2 {
						return replicate(q, healthy, who, connection, connection%2)
					}
					b := healthy
					if time.Now().After(breaksAt) {
						b = broken
					}
					return replicate(q, b, 1, 100+connection, 2)
				})
			})
		})
	}
}

// replicate is an append that waits for one of its leader's followers.
func replicate(q *Queue, b *bottleneck, who, connection, follower int) int64 {
	r := Request{Tenant: tenant.Prefix(fmt.Sprint(who)), Bytes: 100_000}
	r.Path.AddFollowers(&metadata.Partition{ISR: []int32{1, int32(2 + follower)}})
	return useFor(q, b, r, stagger(who, connection))
}

func TestLargeRecordsGainNothing(t *testing.T) {
	const mb = 1_000_000
	// A resource that interleaves requests gives the one large request in flight no more than each small one.
	for pieceBytes, leastOfLarge := range map[int64]float64{1 << 30: 0.45, 100_000: 0.2} {
		for _, clients := range [][]client{
			{{inFlight: 3, bytes: 8 * mb, leastOfShare: leastOfLarge}, {inFlight: 5, bytes: 100_000, leastOfShare: 0.45}},
			{{inFlight: 3, bytes: 8 * mb, leastOfShare: 0.9}, {inFlight: 1, bytes: 1000, wantedShare: 0.00005}},
			{{inFlight: 3, bytes: 8 * mb, leastOfShare: leastOfLarge}, {inFlight: 3, bytes: 8 * mb, leastOfShare: leastOfLarge}},
		} {
			synctest.Test(t, func(t *testing.T) {
				q := queueOf(Appends)
				b := &bottleneck{perSecond: 10 * mb, pieceBytes: pieceBytes}
				compete(t, b.perSecond, clients, func(who, connection int) int64 { return use(q, b, who, connection, clients[who].bytes) })
			})
		}
	}
}

func TestALargeRecordIsNoHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := queueOf(Appends)
		b := &bottleneck{perSecond: 10_000_000, pieceBytes: 1 << 30}
		clients := []client{{inFlight: 3, bytes: 8_000_000, startsAfter: time.Second}, {inFlight: 5, bytes: 100_000}}
		shares := compete(t, b.perSecond, clients, func(who, connection int) int64 {
			r := Request{Tenant: tenant.Prefix(fmt.Sprint(who)), Bytes: clients[who].bytes, Path: Path{disks: 1 << (connection % 3)}}
			return useFor(q, b, r, stagger(who, connection))
		})
		wantEqual(t, shares[0], shares[1])
	})
}

func TestATenantCanUseWhatOthersLeave(t *testing.T) {
	for _, distance := range []time.Duration{0, 20 * time.Millisecond, 150 * time.Millisecond} {
		for name, clients := range map[string][]client{
			"alone":            {{inFlight: 100, bytes: 1 << 20, leastOfShare: 0.97}},
			"beside a trickle": {{inFlight: 100, bytes: 1 << 20, leastOfShare: 0.9}, {inFlight: 1, bytes: 1000, wantedShare: 0.00002}},
		} {
			t.Run(fmt.Sprint(name, " at ", distance), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					q := queueOf(Appends)
					b := &bottleneck{perSecond: 100 << 20, pieceBytes: 1 << 20, distance: distance}
					compete(t, b.perSecond, clients, func(who, connection int) int64 { return use(q, b, who, connection, clients[who].bytes) })
				})
			})
		}
	}
}

func TestLatencyWithoutAQueueCostsNoThroughput(t *testing.T) {
	const wanted = 2_000_000
	for name, delay := range map[string]func(since time.Duration) time.Duration{
		"stalls": func(since time.Duration) time.Duration {
			return max(5*time.Millisecond, 400*time.Millisecond-since%(420*time.Millisecond))
		},
		"distant followers": func(since time.Duration) time.Duration {
			if since < time.Second {
				return 5 * time.Millisecond
			}
			return 900*time.Millisecond - since%(300*time.Millisecond)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := queueOf(Appends)
				began := time.Now()
				clients := []client{{inFlight: 50, wantedShare: 0.25}, {inFlight: 150, wantedShare: 0.75}}
				compete(t, wanted, clients, func(who, connection int) int64 {
					turn := q.Wait(t.Context(), Request{Tenant: tenant.Prefix(fmt.Sprint(who)), Bytes: 20_000})
					time.Sleep(delay(time.Since(began)) + stagger(who, connection))
					turn.End(turn.Bytes)
					return turn.Bytes
				})
			})
		})
	}
}

// A lone append finds the follower's fetch waiting. Any other waits for the next round too.
func TestFollowersInRoundsCarryAllThatIsWanted(t *testing.T) {
	const wanted = 8_000_000
	for _, round := range []time.Duration{40 * time.Millisecond, 150 * time.Millisecond, 400 * time.Millisecond} {
		t.Run(round.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := queueOf(Appends)
				var inFlight atomic.Int32
				clients := []client{{inFlight: 50, wantedShare: 0.25}, {inFlight: 200, wantedShare: 0.75}}
				compete(t, wanted, clients, func(who, connection int) int64 {
					r := Request{Tenant: tenant.Prefix(fmt.Sprint(who)), Bytes: 50_000}
					r.Path.AddFollowers(&metadata.Partition{ISR: []int32{1, 2}})
					turn := q.Wait(t.Context(), r)
					time.Sleep(stagger(who, connection))
					time.Sleep(round * time.Duration(min(inFlight.Add(1), 2)))
					inFlight.Add(-1)
					turn.End(turn.Bytes)
					return turn.Bytes
				})
			})
		})
	}
}

func TestATenantsSlowPathDoesNotSlowAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := queueOf(Appends)
		paths := []*bottleneck{{perSecond: 50 << 20, pieceBytes: 1 << 20}, {perSecond: 1 << 20, pieceBytes: 1 << 20}}
		clients := []client{{inFlight: 20, leastOfShare: 0.97}, {inFlight: 20, leastOfShare: 0.019}}
		compete(t, 50<<20, clients, func(who, connection int) int64 { return use(q, paths[who], who, connection, 1<<19) })
	})
}

func TestAHungPathIsNoOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		request := func(who tenant.Prefix, follower int32) Request {
			r := Request{Tenant: who, Bytes: 2 << 20}
			r.Path.AddFollowers(&metadata.Partition{ISR: []int32{1, follower}})
			return r
		}
		q := queueOf(Appends)
		stuck := q.Try(request("a", 2))
		if q.Try(request("a", 2)) != nil {
			t.Fatal("got a turn beyond the window")
		}
		if q.Try(request("b", 2)) == nil {
			t.Error("another tenant has to wait")
		}
		began := time.Now()
		for range 10 {
			q.Wait(t.Context(), request("a", 2))
		}
		if waited := time.Since(began); waited != silence {
			t.Errorf("the requests have waited %s together, want %s", waited, silence)
		}
		stuck.End(stuck.Bytes)
		if q.Try(request("a", 2)) == nil {
			t.Error("after an answer, the requests that never end still fill the window")
		}
		if q.Try(request("a", 2)) != nil {
			t.Error("after an answer, the path has no window")
		}
	})
}

func TestNothingRemainsOfAnIdleTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := queueOf(Fetches)
		read := Request{Tenant: "a", Bytes: 1 << 20}
		first := q.Try(read)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		abandoned := q.Wait(ctx, read)
		if abandoned.Bytes != 1 {
			t.Errorf("an abandoned read may have %d bytes, want 1", abandoned.Bytes)
		}
		abandoned.End(0)
		first.End(100)
		time.Sleep(2 * idleTimeout)
		q.Try(Request{Tenant: "b"})
		if len(q.shares) != 1 || len(q.blocked) != 0 || len(q.groups) != 1 {
			t.Errorf("got %d tenants, %d blocked flows and %d groups, want 1, 0 and 1", len(q.shares), len(q.blocked), len(q.groups))
		}
	})
}

func TestOnlyABacklogBesideOthersIsContended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := queueOf(coldReads)
		read := Request{Tenant: "a", Bytes: 1 << 20}
		contended := func(r Request) bool {
			turn := q.Try(r)
			turn.End(turn.Bytes)
			return turn.Contended
		}
		first := q.Try(read)
		q.Try(read) // It finds the window full.
		first.End(first.Bytes)
		if contended(read) || contended(Request{Tenant: "b", Bytes: 1 << 20}) {
			t.Error("a lone tenant, or one without a backlog, is contended")
		}
		if !contended(read) {
			t.Error("a tenant with a backlog is not contended beside another")
		}
		time.Sleep(contentionTime)
		if contended(read) {
			t.Error("the contention has outlasted the backlog")
		}
	})
}
