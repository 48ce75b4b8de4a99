package planner

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const (
	gold nodepool.Name = "gold"
	acme tenant.Prefix = "_t0aaaaa-"
)

// twoPools has the nodes 1 to 3 in the default pool, and 4 to 6 in gold.
func twoPools() *Cluster {
	c := clusterOf("a", "b", "c", "a", "b", "c")
	for id := int32(4); id <= 6; id++ {
		c.node(id).Pool = gold
	}
	return c
}

func TestASingleReplicaNeedsNoSpareNode(t *testing.T) {
	c := clusterOf("a", "a")
	c.node(2).Pool = gold
	c.assign(acme.Add("orders"), []int32{1})
	d, _, err := Try(c, settings(balance.Advise), Options{}, balance.Preview{Assign: &balance.Assignment{Tenant: acme, Pool: gold}})
	if err != nil || len(d.Assigned.Warnings) > 0 {
		t.Errorf("got %+v and %v, want no warning, because nothing can rebuild an only replica", d.Assigned, err)
	}
}

func TestAnAssignmentIsPreviewedWithoutRemoteBytes(t *testing.T) {
	c := twoPools()
	p := &c.assign(acme.Add("orders"), []int32{1, 2, 3}).Partitions[0]
	p.SizeBytes = 5 * gib
	p.RemoteBytes = 4 * gib
	c.assign("other", []int32{1, 2, 3})
	d, refusal, err := Try(c, settings(balance.Advise), Options{}, balance.Preview{Assign: &balance.Assignment{Tenant: acme, Pool: gold}})
	if refusal != nil || err != nil {
		t.Fatal(refusal, err)
	}
	if got := d.Assigned; got.Replicas != 3 || got.Bytes != 3*gib || len(got.Warnings) != 1 || !strings.Contains(got.Warnings[0], "no spare node") {
		t.Errorf("got %+v, want three replicas of 1 GiB, and a warning of no spare node", got)
	}
	moves := d.Reassignments()
	if len(moves) != 1 || moves[0].Goal != balance.Pool || !slices.Equal(slices.Sorted(slices.Values(moves[0].To)), []int32{4, 5, 6}) {
		t.Errorf("got %+v, want only the tenant's partition on the nodes 4 to 6", moves)
	}
	if n := d.Nodes[0]; len(d.Nodes) != 6 || n.State != balance.NodeActive || n.Now.Replicas != 2 || n.After.Replicas != 1 {
		t.Errorf("got %+v, want six nodes, of which the first is active, has two replicas and keeps one", d.Nodes)
	}
}

func TestAFullPoolIsAnObstacleAndHoldsUpNoOther(t *testing.T) {
	c := twoPools()
	c.join("a").Filling = false
	c.assign("golden", []int32{4, 5, 6}).Pool = gold
	c.assign("plain", []int32{1, 2, 3})
	c.stop(4, time.Hour)
	c.node(5).Draining = true
	d, refusal, err := Try(c, settings(balance.Full), Options{}, balance.Preview{Change: balance.Change{Drain: []int32{1}}})
	if refusal != nil || err != nil {
		t.Fatalf("a drain in the other pool: got %v and %v, want it accepted", refusal, err)
	}
	for _, m := range d.Moves {
		if target, copies := m.Target(); copies && (m.Topic != "plain" || target != 7) {
			t.Errorf("got %+v, want a copy only to node 7", m)
		}
	}
	lacksNode := func(o balance.Obstacle) bool {
		return o.Pool == gold && o.Lack == balance.LackNode && strings.HasPrefix(o.Text, "in pool gold, ")
	}
	if !slices.ContainsFunc(d.Obstacles, lacksNode) || !d.Pools[gold].Held || d.Pools[nodepool.Default].Held {
		t.Errorf("got %+v and %+v, want only gold held, for lack of a node", d.Obstacles, d.Pools)
	}
}

// inPools has 100 nodes and 200,000 replicas like large, divided among some pools. One node in ten is new.
func inPools(pools, partitionsPerTopic int) *Cluster {
	all := &Cluster{}
	random := rand.New(rand.NewPCG(1, 1))
	for i := range pools {
		first := len(all.Nodes)
		name := nodepool.Name(strings.Repeat("p", i))
		for n := range 100 / pools {
			node := all.join(fmt.Sprint(n % 3))
			node.Pool = name
			node.Filling = n >= 90/pools
		}
		old := &Cluster{Nodes: all.Nodes[first : first+90/pools]}
		for made := 0; made < 200_000/3/pools; made += partitionsPerTopic {
			topic := old.stripe(fmt.Sprint(name, "t", made), partitionsPerTopic, 3, made)
			topic.Pool = name
			topic.weigh(random, float64(1+random.IntN(2000))*mib, float64(random.IntN(100_000)))
		}
		all.Topics = append(all.Topics, old.Topics...)
	}
	return all
}

// BenchmarkPools compares a round in ten pools with one without pools.
func BenchmarkPools(b *testing.B) {
	for _, size := range []int{1, 30, 3333} {
		for _, joins := range []bool{false, true} {
			for _, pools := range []int{1, 10} {
				b.Run(fmt.Sprintf("topics of %d/nodes join=%t/pools=%d", size, joins, pools), func(b *testing.B) {
					c := inPools(pools, size)
					c.Nodes = slices.DeleteFunc(c.Nodes, func(n Node) bool { return n.Filling && !joins })
					moves := 0
					for b.Loop() {
						moves = len(startable(Decide(c, settings(balance.Full), Options{}).Moves))
					}
					b.ReportMetric(float64(moves), "moves")
				})
			}
		}
	}
}
