package spread

import (
	"cmp"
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
	// absent are the gateways that the others do not see.
	absent map[int]bool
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
			if other != own && !f.absent[other] {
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
			if f.gateways[f.at[i]].Decide(nil).Closes(f.now, f.now.Add(-age), 0) {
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

// nearConnection is one for a node's port, behind the generated HAProxy.
type nearConnection struct {
	node, gateway, closes int
	opened                time.Time
}

// The gateways 0 to 2 are beside the nodes with those ids, and gateway 3 has none. The nodes have very different numbers of clients.
func TestConnectionsReturnToTheGatewayBesideTheirNode(t *testing.T) {
	for name, c := range map[string]struct {
		arriving int
		// before and after return the gateway for the i-th connection, which is for a node.
		before, after func(i, node int) int
	}{
		"a quiet one returns": {0, func(i, node int) int { return cmp.Or(node, 1+i%2) }, func(_, node int) int { return node }},
		"a busy one returns":  {2, func(i, node int) int { return []int{0, 1, i % 2}[node] }, func(_, node int) int { return node }},
		"one without a node is added": {3, func(_, node int) int { return node }, func(i, node int) int {
			return []int{node, node, node, 3}[i%4]
		}},
	} {
		f := &fleet{t: t, now: time.Unix(1, 0)}
		beside := map[int32]int64{0: 0, 1: 1, 2: 2}
		var conns []nearConnection
		for node, count := range []int{40, 60, 300} {
			for range count {
				conns = append(conns, nearConnection{node: node, gateway: c.before(len(conns), node), opened: f.now.Add(age)})
			}
		}
		for range max(3, c.arriving+1) {
			f.join()
		}
		for step := range 8 * countsPerAge {
			f.at = nil
			for _, conn := range conns {
				f.at = append(f.at, conn.gateway)
			}
			hasArrived := step >= 2*countsPerAge
			f.absent = map[int]bool{c.arriving: !hasArrived}
			f.observe()
			for i := step % countsPerAge; i < len(conns) && hasArrived; i += countsPerAge {
				if conn := &conns[i]; f.gateways[conn.gateway].Decide(beside).Closes(f.now, conn.opened, int32(conn.node)) {
					*conn = nearConnection{conn.node, c.after(i/countsPerAge, conn.node), conn.closes + 1, f.now}
				}
			}
			for i, conn := range conns {
				isAstray := step >= 3*countsPerAge && conn.gateway != conn.node && conn.gateway != 3
				if isAstray || conn.closes > 1 {
					t.Fatalf("%s, step %d: connection %d is %+v, want it beside its node after one close at most", name, step, i, conn)
				}
			}
		}
		if got := f.counts()[c.arriving]; got < 40 {
			t.Errorf("%s: got the connections %v, want at least 40 at gateway %d", name, f.counts(), c.arriving)
		}
	}
}

func TestAGatewayThatLosesItsClientsDuringAnothersReturnGetsThemBack(t *testing.T) {
	returned := time.Unix(1000, 0)
	m := &Machine{MaxAge: age}
	for step, ofSecond := range []int{30, 30, 30, 0} {
		m.Observe(returned.Add(time.Duration(step)*time.Minute), 60-ofSecond, []Peer{{Epoch: 7, Connections: 30}, {Epoch: 8, Connections: ofSecond}})
	}
	if opened := returned.Add(150 * time.Second); !m.Decide(map[int32]int64{1: 7, 2: 8}).Closes(opened.Add(age), opened, 2) {
		t.Error("a connection that has come here from the gateway beside its node stays, want it closed")
	}
}

func TestAConnectionStaysUntilTheLoadBalancerHasNoticedTheReturn(t *testing.T) {
	returned := time.Unix(1000, 0)
	m := &Machine{MaxAge: age}
	m.Observe(returned, 1, []Peer{{Epoch: 7, Connections: 1}})
	d := m.Decide(map[int32]int64{1: 7, 2: 8})
	for _, c := range []struct {
		now, opened time.Duration
		node        int32
		want        bool
	}{
		{time.Second, -age, 1, false}, {noticeTime, -age, 1, true}, {age, time.Second, 1, true}, {age, noticeTime, 1, false}, {age, -age, 2, false},
	} {
		if got := d.Closes(returned.Add(c.now), returned.Add(c.opened), c.node); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
