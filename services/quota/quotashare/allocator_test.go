package quotashare

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/base/ratelimit"
)

const (
	simStep   = 2 * time.Millisecond
	simEvent  = 30 * time.Second
	simEnd    = 90 * time.Second
	simSample = 100 * time.Millisecond
	// hugeRequest is 1 MB under 1 MiB/s.
	hugeRequest = 0.954
)

// scenario describes clients under a limit of 1 per second. Zero fields mean 60 clients that want twice the limit in requests of
// 64 KB per 10 MB/s, measured over every 10 s.
type scenario struct {
	name              string
	gateways, clients int
	size, demand      float64
	// place assigns a client its gateway; move does so again at simEvent.
	place, move func(client, gateways int) int
	// bursts has clients pause for 2 s out of 4; lossy drops 5 % of the messages and delays 20 % by up to a second.
	bursts, lossy bool
	// The first clients differ from the rest: so many reconnect for each request, or send huge ones.
	reconnecting, huge int
	// At simEvent: the clients start, gateway 0 dies, the allocator is lost for a time.
	start, kill, silently bool
	outage                time.Duration

	window    time.Duration
	tolerance float64
}

type simClient struct {
	flow          *Flow
	gateway       int
	demand, sent  float64
	phase         time.Duration
	wants, wakeAt time.Duration
	size          float64
	queuedAt      time.Duration

	muted, queued, started bool
}

func (c *simClient) reconnect() {
	c.flow = new(Flow)
	c.muted = false
	c.queued = false
	c.started = false
}

// mayRun reports whether the client's request needs no turn, or has got it.
func (c *simClient) mayRun(now time.Time, t time.Duration, pace *Pace) bool {
	if !c.queued && (!c.started || c.size >= LargeSeconds) {
		pace.Enqueue(now, c.flow, c.size)
		c.queued = true
		c.started = true
		c.queuedAt = t
		c.wakeAt = t
	}
	if c.queued && t >= c.wakeAt {
		if t-c.queuedAt >= MaxTurnWait {
			pace.Admit(now, c.flow)
		}
		delay := pace.Turn(now, c.flow)
		c.queued = delay > 0
		c.wakeAt = t + min(delay, ReportInterval)
	}
	return !c.queued
}

type simGateway struct {
	pace              *Pace
	reportAt, arrival time.Duration
	usage             []Usage
	inFlight          bool
}

// run returns the cumulative usage at every simSample.
func (s scenario) run(seed uint64) (samples []float64, clients []simClient) {
	random := rand.New(rand.NewPCG(seed, 1))
	epoch := time.Unix(1e9, 0)
	upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
	gateways := make([]simGateway, s.gateways)
	for i := range gateways {
		gateways[i] = simGateway{pace: NewPace(epoch, 1), reportAt: upTo(ReportInterval)}
	}
	clients = make([]simClient, cmp.Or(s.clients, 60))
	var weights, total float64
	for i := range clients {
		clients[i] = simClient{flow: new(Flow), gateway: s.place(i, s.gateways), demand: math.Exp(random.NormFloat64()), phase: upTo(4 * time.Second)}
		clients[i].size = cmp.Or(s.size, 0.0064)
		if i < s.huge {
			clients[i].size = hugeRequest
		}
		weights += clients[i].demand
	}
	for i := range clients {
		clients[i].demand *= cmp.Or(s.demand, 2) / weights
		clients[i].wants = 2 * time.Second
		if s.start {
			clients[i].wants = simEvent
		}
	}
	allocator := new(Allocator)
	for t := time.Duration(0); t <= simEnd; t += simStep {
		now := epoch.Add(t)
		if t%simSample == 0 {
			samples = append(samples, total)
		}
		for i := range clients {
			c := &clients[i]
			if t == simEvent && s.move != nil && s.move(i, s.gateways) != c.gateway {
				c.gateway = s.move(i, s.gateways)
				c.reconnect()
			}
			pace := gateways[c.gateway].pace
			if !c.muted && t >= c.wants && (!s.bursts || (t+c.phase)%(4*time.Second) < 2*time.Second) && c.mayRun(now, t, pace) {
				size := c.size
				pace.Charge(now, c.flow, size)
				total += size
				c.sent += size
				c.wants = max(c.wants, t-100*time.Millisecond) + ratelimit.DelayOf(size/c.demand*(0.5+random.Float64()))
				c.muted = true
				c.wakeAt = t
				if i < s.reconnecting {
					c.reconnect()
				}
			}
			if c.muted && t >= c.wakeAt {
				delay := pace.Delay(now, c.flow)
				c.muted = delay > 0
				c.wakeAt = t + min(delay, ReportInterval)
			}
		}
		if t == simEvent && s.kill && !s.silently {
			allocator.Forget(0)
		}
		if t == simEvent && s.outage > 0 {
			allocator = new(Allocator)
		}
		for i := range gateways {
			switch g := &gateways[i]; {
			case s.kill && i == 0 && t >= simEvent:
			case !g.inFlight && t >= g.reportAt:
				g.usage = nil
				g.inFlight = true
				g.reportAt = t + ReportInterval
				g.arrival = t + upTo(3*time.Millisecond)
				if u, ok := g.pace.Report(now); ok {
					u.Uptime = t
					g.usage = []Usage{u}
				}
				if s.lossy && random.Float64() < 0.2 {
					g.arrival += upTo(time.Second)
				}
			case g.inFlight && t >= g.arrival:
				if t >= simEvent && t < simEvent+s.outage && t < g.reportAt+2*time.Second {
					g.arrival = t + upTo(500*time.Millisecond) // The same report is retried.
					continue
				}
				g.inFlight = false
				if t >= simEvent && t < simEvent+s.outage || s.lossy && random.Float64() < 0.05 {
					continue
				}
				if grants, learning := allocator.Report(now, int32(i), g.usage); len(grants) > 0 {
					g.pace.SetShare(now, grants[0].Share, grants[0].SteadyShare)
					g.pace.Schedule(now, grants[0].Backlog)
				} else if !learning {
					g.pace.SetShare(now, 1, 1)
					g.pace.SplitEvenly(now, s.gateways)
				}
			}
		}
	}
	return samples, clients
}

// worstError is the largest relative deviation from a rate over any window between from and to.
func worstError(samples []float64, rate float64, from, to, window time.Duration) (worst float64) {
	for t := from; t+window <= to; t += simSample {
		if e := (samples[(t+window)/simSample]-samples[t/simSample])/window.Seconds()/rate - 1; math.Abs(e) > math.Abs(worst) {
			worst = e
		}
	}
	return worst
}

func evenly(client, gateways int) int { return client % gateways }
func onFirst(int, int) int            { return 0 }
func onSecond(int, int) int           { return 1 }
func offFirst(client, n int) int      { return 1 + client%(n-1) }
func tenToOne(client, _ int) int      { return client / 10 }
func skewed(client, gateways int) int {
	if client < 36 {
		return 0
	}
	return offFirst(client, gateways)
}

func TestClusterLimit(t *testing.T) {
	for _, s := range []scenario{
		{name: "skewed", gateways: 20, place: skewed, tolerance: 0.03},
		{name: "many gateways", gateways: 60, place: evenly, tolerance: 0.03},
		{name: "all on one", gateways: 10, place: onFirst, tolerance: 0.03},
		{name: "one client", gateways: 10, clients: 1, size: 0.07, place: onFirst, tolerance: 0.03},
		{name: "bursts", gateways: 20, place: skewed, bursts: true, demand: 4, tolerance: 0.03},
		{name: "lossy", gateways: 20, place: skewed, lossy: true, tolerance: 0.03},
		{name: "all move", gateways: 10, place: onFirst, move: onSecond, tolerance: 0.06},
		{name: "busiest dies", gateways: 5, place: skewed, move: offFirst, kill: true, tolerance: 0.06},
		{name: "busiest freezes", gateways: 5, place: skewed, move: offFirst, kill: true, silently: true, tolerance: 0.06},
		{name: "one joins", gateways: 2, place: onFirst, move: evenly, tolerance: 0.06},
		{name: "all start", gateways: 10, place: evenly, start: true, demand: 3, tolerance: 0.06},
		{name: "failover", gateways: 20, place: skewed, outage: time.Second, tolerance: 0.03},
		{name: "outage and move", gateways: 10, place: onFirst, move: offFirst, outage: time.Minute, tolerance: 0.06},
		{name: "below the limit", gateways: 20, place: skewed, demand: 0.8, tolerance: 0.04},
		{name: "greedy", gateways: 3, clients: 11, place: tenToOne, size: 0.016, demand: 100, start: true, tolerance: 0.06},
		{name: "greedy, spread", gateways: 6, clients: 12, place: evenly, size: 0.016, demand: 100, start: true, tolerance: 0.06},
	} {
		t.Run(s.name, s.check)
	}
}

// TestSmallClusterLimit has a few greedy clients under 1 MiB/s, measured over every 30 s from their start.
func TestSmallClusterLimit(t *testing.T) {
	for _, s := range []scenario{
		{name: "64 KB", size: 0.06},
		{name: "128 KB", size: 0.12, place: evenly},
		{name: "300 KB", size: 0.3},
		{name: "1 MB", huge: 11},
		{name: "1 MB, spread", huge: 11, place: evenly},
		{name: "1 MB, alone", huge: 1, clients: 1},
		{name: "1 MB, gateway dies", huge: 11, move: offFirst, kill: true},
		{name: "1 MB, failover", huge: 11, outage: time.Second},
		{name: "1 MB, outage", huge: 11, outage: time.Minute},
		{name: "1 MB among 16 KB", huge: 3},
		{name: "16 KB, gateway dies", move: offFirst, kill: true},
		{name: "16 KB, failover", outage: time.Second},
		{name: "reconnecting", reconnecting: 11, place: evenly},
		{name: "reconnecting, outage", reconnecting: 11, place: evenly, outage: 5 * time.Second},
		{name: "reconnecting among others", reconnecting: 3, place: evenly},
		{name: "reconnecting with 1 MB", reconnecting: 11, huge: 11, place: evenly},
	} {
		s.gateways = 3
		s.clients = cmp.Or(s.clients, 11)
		s.size = cmp.Or(s.size, 0.016)
		s.demand = 1000
		s.window = 30 * time.Second
		s.tolerance = 0.05
		if s.place == nil {
			s.place = tenToOne
		}
		t.Run(s.name, s.check)
	}
}

var (
	firstSeed = flag.Uint64("first-seed", 0, "the first seed of each simulation")
	seeds     = flag.Uint64("seeds", 5, "the number of seeds")
)

func (s scenario) check(t *testing.T) {
	from := 20 * time.Second
	rate := min(1, cmp.Or(s.demand, 1))
	if s.start {
		from = simEvent
	} else if s.window > 0 {
		from = 2 * time.Second
	}
	var all []float64
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		samples, _ := s.run(seed)
		worst := worstError(samples, rate, from, simEnd, cmp.Or(s.window, 10*time.Second))
		all = append(all, 100*math.Abs(worst))
		if math.Abs(worst) > s.tolerance {
			t.Errorf("seed %d: the total is off by %.3f, want at most %v", seed, worst, s.tolerance)
		}
		settled := worstError(samples, rate, simEvent+4*time.Second, simEvent+10*time.Second, 2*time.Second)
		if s.huge == 0 && (s.start || s.move != nil) && math.Abs(settled) > 0.1 {
			t.Errorf("seed %d: 4 s after the change the total is off by %.3f, want at most 0.1", seed, settled)
		}
	}
	slices.Sort(all)
	t.Logf("%s: off by %.1f %% in the median seed, %.1f %% in the worst", s.name, all[len(all)/2], slices.Max(all))
}

func TestClusterLimitIsFairAcrossGateways(t *testing.T) {
	for _, s := range []scenario{
		{name: "small", tolerance: 0.1},
		{name: "huge", huge: 11, tolerance: 0.2},
		{name: "300 KB", size: 0.3, tolerance: 0.25},
		{name: "mixed", huge: 3, tolerance: 0.5},
		{name: "some reconnect", reconnecting: 3, tolerance: 0.5},
	} {
		s.gateways = 3
		s.clients = 11
		s.place = tenToOne
		s.demand = 1000
		samples, clients := s.run(1)
		want := samples[len(samples)-1] / 11
		for i, c := range clients {
			if math.Abs(c.sent/want-1) > s.tolerance {
				t.Errorf("%s: client %d on gateway %d sent %.2f, want %.2f", s.name, i, c.gateway, c.sent, want)
			}
		}
	}
}

// BenchmarkReport has 1,000 limits that are active at every gateway.
func BenchmarkReport(b *testing.B) {
	usage := make([]Usage, 1000)
	for i := range usage {
		usage[i] = Usage{ID: uint64(i), Active: 2, Saturated: 2, Rate: 0.05}
	}
	for _, gateways := range []int32{30, 200} {
		b.Run(fmt.Sprint(gateways), func(b *testing.B) {
			var a Allocator
			now := time.Unix(1e9, 0)
			for i := int32(0); b.Loop(); i++ {
				now = now.Add(ReportInterval / time.Duration(gateways))
				a.Report(now, i%gateways, usage)
			}
		})
	}
}

func TestLargeRequestsThatArriveSlowlyGetTheWholeLimit(t *testing.T) {
	now := time.Unix(1e9, 0)
	p := NewPace(now, 1)
	f := new(Flow)
	sent := 0
	for end := now.Add(time.Minute); now.Before(end); now = now.Add(500 * time.Millisecond) {
		p.Charge(now, f, 1)
		sent++
		for d := p.Delay(now, f); d > 0; d = p.Delay(now, f) {
			now = now.Add(d)
		}
	}
	if sent < 59 || sent > 61 {
		t.Errorf("got %d requests of a second's worth in a minute, want 60", sent)
	}
}
