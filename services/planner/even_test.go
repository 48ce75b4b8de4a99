package planner

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

func TestThreeNodesBecomeFour(t *testing.T) {
	forSeeds(t, 60, func(t *testing.T, random *rand.Rand) {
		c := clusterOf("", "", "")
		c.addTopics(random, 3+random.IntN(6), 1+random.IntN(3))
		var total float64
		for p := range c.partitions {
			total += float64(p.SizeBytes) * float64(len(p.Replicas))
		}
		// The three begin even, since a fill moves nothing among them.
		c.Asked = true
		c.carryOut(t, Decide(c, settings(balance.Full), Options{}).Moves)
		c.Asked = false
		c.join("")
		copied := c.carryOut(t, Decide(c, settings(balance.Repair), Options{}).Moves)
		if ratio := float64(copied) / (total / 4); ratio > 1.2 {
			t.Errorf("copied %.2f times the minimum, want 1.2 at most", ratio)
		}
		for name, weight := range map[string]func(*Partition, int) float64{"replicas": byReplicas, "leaders": byLeaders, "bytes": byBytes, "traffic": byTraffic} {
			if spread := c.spread(weight); spread > 0.1 {
				t.Errorf("%s are %.1f%% from even, want 10%% at most", name, 100*spread)
			}
		}
		for i := range c.Topics {
			if fewest, most := c.extremes(&c.Topics[i], byReplicas); most-fewest > 2 {
				t.Errorf("nodes have %v to %v replicas of %s", fewest, most, c.Topics[i].Name)
			}
			if fewest, most := c.extremes(&c.Topics[i], byLeaders); most-fewest > 3 {
				t.Errorf("nodes lead %v to %v partitions of %s", fewest, most, c.Topics[i].Name)
			}
		}
		if again := startable(Decide(c, settings(balance.Repair), Options{}).Moves); len(again) > 0 {
			t.Errorf("a second plan has %d moves, first %+v", len(again), again[0])
		}
	})
}

func TestANewNodeSharesOnlyWithItsRack(t *testing.T) {
	c := clusterOf("a", "b", "c")
	c.stripe("t", 24, 3, 0)
	c.join("a")
	c.carryOut(t, Decide(c, settings(balance.Full), Options{}).Moves)
	d := Decide(c, settings(balance.Full), Options{})
	for i, want := range []int{12, 24, 24, 12} {
		if n := d.Nodes[i]; n.Now.Replicas != want || n.Share.Replicas != want || n.Now.Leaders != 6 {
			t.Errorf("node %d has %+v of %+v, want %d replicas and 6 leaders", n.ID, n.Now, n.Share, want)
		}
	}
	if d.Pools[nodepool.Default].Skewed != 0 {
		t.Errorf("the measures %b count as skewed", d.Pools[nodepool.Default].Skewed)
	}
}

func TestADemotedNodeIsGivenNoLeaders(t *testing.T) {
	c := clusterOf("", "", "")
	c.assign("t", slices.Repeat([][]int32{{1, 2, 3}}, 12)...)
	c.node(2).Demoted = true
	c.Asked = true
	moves := Decide(c, settings(balance.Full), Options{}).Moves
	if len(moves) == 0 || slices.ContainsFunc(moves, func(m balance.Move) bool { return m.To[0] != 3 }) {
		t.Errorf("got %+v, want leaders to go to node 3 alone", moves)
	}
}

func TestHotLeadersAreSpreadWithoutCopying(t *testing.T) {
	forSeeds(t, 30, func(t *testing.T, random *rand.Rand) {
		c := clusterOf("a", "b", "c")
		topic := c.stripe("t", 3*(12+random.IntN(20)), 3, 0)
		topic.weigh(random, gib, 1000)
		for i := 0; i < len(topic.Partitions); i += 3 {
			topic.Partitions[i].InBytesPerSec *= 5000
		}
		d := Decide(c, settings(balance.Full), Options{})
		if !d.Pools[nodepool.Default].Skewed.Has(LeaderTraffic) || len(d.Moves) == 0 || len(startable(d.Moves)) > 0 {
			t.Fatalf("before the skew has lasted: skewed %b, %d moves of which %d start; want only advice", d.Pools[nodepool.Default].Skewed, len(d.Moves), len(startable(d.Moves)))
		}
		if copied := c.carryOut(t, Decide(c, settings(balance.Full), due(d.Pools[nodepool.Default].Skewed)).Moves); copied > 0 {
			t.Errorf("copied %d bytes", copied)
		}
		if traffic, leaders := c.spread(byTraffic), c.spread(byLeaders); traffic > 0.2 || leaders > 0.1 {
			t.Errorf("traffic is %.0f%% from even and leaders %.0f%%, want 20%% and 10%% at most", 100*traffic, 100*leaders)
		}
	})
}

func TestBytesAreEvenedOutWhenCountsAreEven(t *testing.T) {
	c := clusterOf("", "", "", "")
	topic := c.stripe("t", 32, 1, 0)
	for i := 0; i < 32; i += 4 {
		topic.Partitions[i].SizeBytes = 10 * gib
	}
	c.Asked = true
	if copied := c.carryOut(t, Decide(c, settings(balance.Advise), Options{}).Moves); copied != 60*gib || c.spread(byBytes) > 0 || c.spread(byReplicas) > 0 {
		t.Errorf("copied %d GiB for spreads of %v in bytes and %v in replicas, want 60 and none", copied/gib, c.spread(byBytes), c.spread(byReplicas))
	}
}

func TestSmallAndUnfixableDifferencesMoveNothing(t *testing.T) {
	c := clusterOf("", "", "")
	topic := c.stripe("t", 12, 3, 0)
	topic.Partitions[0].InBytesPerSec = 100_000
	if d := Decide(c, settings(balance.Full), Options{}); d.Pools[nodepool.Default].Skewed != 0 || len(d.Moves)+len(d.Obstacles) > 0 {
		t.Errorf("a nearly idle cluster: %+v", d)
	}
	topic.Partitions[0].InBytesPerSec = 100 * mib
	d := Decide(c, settings(balance.Full), due(allMeasures))
	if len(d.Moves) > 0 || len(d.Obstacles) != 1 || d.Obstacles[0].Lack != balance.Oversized || d.Obstacles[0].Examples[0] != "t-0" {
		t.Errorf("one hot partition: moves %+v, obstacles %+v; want it named and left", d.Moves, d.Obstacles)
	}
}

func TestLeadersWithHistoryArePreferred(t *testing.T) {
	c := clusterOf("", "")
	topic := c.assign("t", slices.Repeat([][]int32{{1, 2}}, 6)...)
	for _, i := range []int{0, 2, 4} {
		topic.Partitions[i].WithoutHistory = []int32{2}
	}
	c.Asked = true
	moves := Decide(c, settings(balance.Full), Options{}).Moves
	if len(moves) != 3 || slices.ContainsFunc(moves, func(m balance.Move) bool { return m.Partition%2 == 0 }) {
		t.Errorf("got %+v, want node 2 to lead the odd partitions", moves)
	}
}

// randomCluster has every kind of trouble at once.
func randomCluster(random *rand.Rand) *Cluster {
	c := &Cluster{Asked: random.IntN(2) == 0}
	racks := 1 + random.IntN(4)
	for range 2 + random.IntN(9) {
		n := c.join(fmt.Sprint(random.IntN(racks)))
		n.Filling = random.IntN(6) == 0
		n.Draining = random.IntN(10) == 0
		n.Cordoned = random.IntN(15) == 0
		if random.IntN(30) == 0 {
			n.Dirs = nil
		}
	}
	for i := range random.IntN(8) {
		factor := 1 + random.IntN(min(3, len(c.Nodes)))
		all := make([][]int32, 1+random.IntN(30))
		for j := range all {
			for _, n := range random.Perm(len(c.Nodes))[:factor] {
				all[j] = append(all[j], int32(n+1))
			}
		}
		topic := c.assign(fmt.Sprint("t", i), all...)
		topic.weigh(random, float64(random.IntN(100)*gib), float64(random.IntN(3)*mib))
		if random.IntN(8) == 0 {
			topic.TargetReplicas = 1 + random.IntN(4)
		}
	}
	for p := range c.partitions {
		p.Manual = random.IntN(20) == 0
		for _, id := range p.Replicas {
			c.node(id).use(p.SizeBytes)
		}
		switch last := p.Replicas[len(p.Replicas)-1:]; {
		case len(p.Replicas) == 1:
		case random.IntN(40) == 0:
			p.Adding = last
			p.ISR = balance.Settled(p.ISR, last)
		case random.IntN(40) == 0:
			p.Lost = slices.Clone(last)
			p.ISR = balance.Settled(p.ISR, last)
		}
	}
	if random.IntN(3) == 0 {
		c.stop(int32(1+random.IntN(len(c.Nodes))), time.Duration(random.IntN(60))*time.Minute)
	}
	return c
}

func TestPlansAreSafeRepeatableAndEnd(t *testing.T) {
	forSeeds(t, 400, func(t *testing.T, random *rand.Rand) {
		seed := random.Uint64()
		c := randomCluster(rand.New(rand.NewPCG(seed, 0)))
		twin := randomCluster(rand.New(rand.NewPCG(seed, 0)))
		s := settings([]balance.Mode{balance.Advise, balance.Repair, balance.Full}[random.IntN(3)])
		o := due(Measures(random.IntN(int(allMeasures) + 1)))
		if first := Decide(c, s, o); !reflect.DeepEqual(c, twin) || !reflect.DeepEqual(first, Decide(twin, s, o)) {
			t.Fatal("the planner has changed its input, or two plans for one cluster differ")
		}
		// There is no cooldown here, so only the cost function can end this.
		for round := 0; ; round++ {
			moves := startable(Decide(c, s, o).Moves)
			if len(moves) == 0 {
				return
			}
			c.carryOut(t, moves)
			if round == 10 {
				t.Fatalf("still moving after %d plans: %+v", round, moves)
			}
		}
	})
}

// large has 100 nodes in three racks, and 200,000 replicas on all but the last few nodes, which are new.
func large(partitionsPerTopic, joined int) *Cluster {
	c := &Cluster{}
	random := rand.New(rand.NewPCG(1, 1))
	for i := range 100 - joined {
		c.join(fmt.Sprint(i % 3)).Filling = false
	}
	for made := 0; made < 200_000/3; made += partitionsPerTopic {
		c.stripe(fmt.Sprint("t", made), partitionsPerTopic, 3, made).weigh(random, float64(1+random.IntN(2000))*mib, float64(random.IntN(100_000)))
	}
	for i := range joined {
		c.join(fmt.Sprint(i % 3))
	}
	return c
}

// BenchmarkRound plans for 100 nodes and 200,000 replicas. A round must take under a second.
func BenchmarkRound(b *testing.B) {
	for _, size := range []int{1, 30, 3000} {
		for _, scenario := range []struct {
			name    string
			joined  int
			prepare func(*Cluster)
		}{
			{"at rest", 1, func(c *Cluster) { c.Nodes = c.Nodes[:99] }},
			{"10 nodes join", 10, func(*Cluster) {}},
			{"one dies and five leave", 1, func(c *Cluster) {
				c.stop(1, time.Hour)
				for id := range int32(5) {
					c.node(10 + id).Draining = true
				}
			}},
		} {
			b.Run(fmt.Sprintf("topics of %d/%s", size, scenario.name), func(b *testing.B) {
				c := large(size, scenario.joined)
				moves := 0
				scenario.prepare(c)
				for b.Loop() {
					moves = len(startable(Decide(c, settings(balance.Full), Options{}).Moves))
				}
				b.ReportMetric(float64(moves), "moves")
			})
		}
	}
}

func TestTenNodesJoinNinety(t *testing.T) {
	c := large(3000, 10)
	for range 2 { // The first plan is cut short by the bound on its work.
		c.carryOut(t, Decide(c, settings(balance.Repair), Options{}).Moves)
	}
	if replicas, leaders, bytes := c.spread(byReplicas), c.spread(byLeaders), c.spread(byBytes); max(replicas, leaders, bytes) > 0.1 {
		t.Errorf("replicas are %.3f from even, leaders %.3f and bytes %.3f; want 0.1 at most", replicas, leaders, bytes)
	}
}
