package spread

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const (
	age          = 10 * time.Minute
	countsPerAge = 10
)

// fleet is gateways behind a load balancer.
type fleet struct {
	t        *testing.T
	now      time.Time
	gateways []*Machine
	// at has the gateway of each connection.
	at []int
	// balancer returns the gateway for a connection that was at another.
	balancer func(former int) int
	silent   bool
}

// startFleet starts gateways, which then get these numbers of connections.
func startFleet(t *testing.T, connections ...int) *fleet {
	f := &fleet{t: t, now: time.Unix(1, 0), balancer: sticky}
	for range connections {
		f.join()
	}
	f.observe()
	for gateway, n := range connections {
		f.connect(gateway, n)
	}
	f.expectCalm()
	return f
}

func sticky(former int) int { return former }

func roundRobin(gateways int) func(int) int {
	next := 0
	return func(int) int { next++; return next % gateways }
}

func (f *fleet) leastConnections(int) int { return slices.Index(f.counts(), slices.Min(f.counts())) }
func (f *fleet) join()                    { f.gateways = append(f.gateways, &Machine{MaxAge: age}) }
func (f *fleet) connect(gateway, n int)   { f.at = append(f.at, slices.Repeat([]int{gateway}, n)...) }

func (f *fleet) disconnect(gateway int) {
	f.at = slices.DeleteFunc(f.at, func(at int) bool { return at == gateway })
}

func (f *fleet) counts() []int {
	counts := make([]int, len(f.gateways))
	for _, gateway := range f.at {
		counts[gateway]++
	}
	return counts
}

func (f *fleet) observe() {
	counts := f.counts()
	for own, m := range f.gateways {
		var peers []Peer
		for other, n := range counts {
			if other != own {
				peers = append(peers, Peer{Epoch: int64(other), Connections: n, Silent: f.silent})
			}
		}
		m.Observe(f.now, counts[own], peers)
	}
	f.now = f.now.Add(age / countsPerAge)
}

func (f *fleet) run(ages int) (closed int) {
	for step := range ages * countsPerAge {
		f.observe()
		for i := step % countsPerAge; i < len(f.at); i += countsPerAge {
			if f.gateways[f.at[i]].Closes() {
				f.at[i] = f.balancer(f.at[i])
				closed++
			}
		}
	}
	return closed
}

func (f *fleet) expectCalm() {
	f.t.Helper()
	if closed := f.run(5); closed > 0 || slices.ContainsFunc(f.gateways, (*Machine).IsSpreading) {
		f.t.Fatalf("got %d closes with the connections %v, want no spreading", closed, f.counts())
	}
}

// expectShare wants the last gateway to get most of a share within two ages, and the closes to end.
func (f *fleet) expectShare(share int) {
	f.t.Helper()
	f.run(2)
	if got := f.counts(); got[len(got)-1] < share*8/10 {
		f.t.Fatalf("got the connections %v, want about %d at the last gateway", got, share)
	}
	f.run(fruitlessAges + 1)
	f.expectCalm()
}

func TestANewGatewayGetsItsShare(t *testing.T) {
	for _, gateways := range []int{2, 3, 21} {
		for agesLate := range fruitlessAges {
			random := rand.New(rand.NewPCG(1, uint64(gateways)))
			for kind := range 3 {
				f := startFleet(t, slices.Repeat([]int{100}, gateways-1)...)
				f.join()
				f.run(agesLate)
				f.balancer = []func(int) int{roundRobin(gateways), f.leastConnections, func(int) int { return random.IntN(gateways) }}[kind]
				f.expectShare(len(f.at) / gateways)
			}
		}
	}
}

func TestSpreadingEndsOnceItIsEven(t *testing.T) {
	f := startFleet(t, 300, 300)
	f.join()
	f.balancer = f.leastConnections
	if closed := f.run(1); closed > 300 {
		t.Errorf("got %d closes, want about 200", closed)
	}
	f.expectCalm()
}

func TestAGatewayThatWasGivenUpGetsItsShareAfterItsFirstClient(t *testing.T) {
	f := startFleet(t, 90, 90)
	f.join()
	f.run(fruitlessAges)
	f.expectCalm()

	f.connect(2, 3) // a command
	f.observe()
	f.disconnect(2)
	f.expectCalm()

	f.balancer = roundRobin(3)
	f.connect(2, 1)
	f.expectShare(60)
}

func TestAGatewayGetsBackTheClientsThatItHasLost(t *testing.T) {
	f := startFleet(t, 60, 60)
	f.balancer = roundRobin(2)
	for range 2 {
		f.connect(0, f.counts()[1])
		f.disconnect(1)
		f.expectShare(60)
	}
}

func TestConnectionsSpreadWithinAQuietZone(t *testing.T) {
	f := startFleet(t, 1000, 1000, 100)
	f.join()
	inZone := roundRobin(2)
	f.balancer = func(former int) int {
		if former < 2 {
			return former
		}
		return 2 + inZone(former)
	}
	f.expectShare(50)
}

func TestConnectionsSpreadWhileNobodyAnswers(t *testing.T) {
	f := startFleet(t, 90, 90)
	f.silent = true
	f.expectCalm()
	f.join()
	f.balancer = roundRobin(3)
	f.expectShare(60)
}

func TestClientsThatComeAndGoCloseNothing(t *testing.T) {
	f := startFleet(t, 30, 12)
	for range 3 {
		f.connect(0, 10)
		f.connect(1, 3)
		f.expectCalm()
	}
	f.connect(0, 1000)
	f.expectCalm()
	f.at = nil
	f.expectCalm()
	f.connect(0, 30)
	f.connect(1, 12)
	f.expectCalm()
}

func TestAJobThatReturnsToAnEmptyGatewayBeginsSpreadingOnlyOnce(t *testing.T) {
	f := startFleet(t, 100, 0)
	f.connect(1, 3)
	f.run(fruitlessAges + 1)
	for range 3 {
		f.disconnect(1)
		f.expectCalm()
		f.connect(1, 3)
		f.expectCalm()
	}
}

func TestAGatewayWithALowWeightMayGainClients(t *testing.T) {
	f := startFleet(t, 54, 6)
	f.connect(0, 7)
	f.connect(1, 1)
	f.expectCalm()
}
