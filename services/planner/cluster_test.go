package planner

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/uuid"
)

const (
	mib = 1 << 20
	gib = 1 << 30
	tib = 1 << 40
)

func settings(mode balance.Mode) Settings { return SettingsOf(configdef.NewNode(nil), mode) }

func due(measures Measures) Options {
	return Options{Pools: map[nodepool.Name]PoolOptions{nodepool.Default: {Due: measures}}}
}

// forSeeds runs a test for some seeds, or for CHANCERY_SIM_SEEDS of them.
func forSeeds(t *testing.T, count int, test func(t *testing.T, random *rand.Rand)) {
	if n, err := strconv.Atoi(os.Getenv("CHANCERY_SIM_SEEDS")); err == nil {
		count = n
	}
	for seed := range count {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { test(t, rand.New(rand.NewPCG(uint64(seed), 1))) })
	}
}

// clusterOf has one node for each rack name, with ids from 1.
func clusterOf(racks ...string) *Cluster {
	c := &Cluster{}
	for _, rack := range racks {
		c.join(rack).Filling = false
	}
	return c
}

func (c *Cluster) join(rack string) *Node {
	id := len(c.Nodes) + 1
	c.Nodes = append(c.Nodes, Node{
		ID: int32(id), Rack: rack, For: time.Hour, Filling: true,
		Dirs: []Dir{{ID: uuid.UUID{0: 1, 1: byte(id)}, Path: "/data", TotalBytes: 10 * tib, FreeBytes: 10 * tib}},
	})
	return &c.Nodes[id-1]
}

func (c *Cluster) node(id int32) *Node { return &c.Nodes[c.indexOf(id)] }

func (c *Cluster) topic(name string) *Topic {
	return &c.Topics[slices.IndexFunc(c.Topics, func(t Topic) bool { return t.Name == name })]
}

// assign adds a topic with these partitions.
func (c *Cluster) assign(name string, replicas ...[]int32) *Topic {
	t := Topic{Name: name, MinISR: 2}
	for _, r := range replicas {
		t.Partitions = append(t.Partitions, Partition{Replicas: r, ISR: r, Leader: r[0]})
	}
	c.Topics = append(c.Topics, t)
	return &c.Topics[len(c.Topics)-1]
}

// stripe adds a topic whose replicas go round the nodes. Racks that alternate among the nodes are all used.
func (c *Cluster) stripe(name string, partitions, factor, start int) *Topic {
	all := make([][]int32, partitions)
	for i := range all {
		for r := range factor {
			all[i] = append(all[i], c.Nodes[(start+i+r)%len(c.Nodes)].ID)
		}
	}
	return c.assign(name, all...)
}

// weigh gives the partitions sizes and traffic that differ by up to half from the topic's.
func (t *Topic) weigh(random *rand.Rand, bytes, perSec float64) {
	for i := range t.Partitions {
		p := &t.Partitions[i]
		factor := 0.5 + random.Float64()
		p.SizeBytes = int64(bytes * factor)
		p.InBytesPerSec = perSec * factor
		p.OutBytesPerSec = 2 * perSec * factor
	}
}

// addTopics adds topics whose partitions differ thirtyfold in size.
func (c *Cluster) addTopics(random *rand.Rand, count, factor int) {
	for range count {
		size := math.Pow(30, random.Float64())
		c.stripe(fmt.Sprint("t", len(c.Topics)), len(c.Nodes)*(4+random.IntN(8)), factor, random.IntN(len(c.Nodes))).weigh(random, size*gib, size*mib/10)
	}
}

// stop takes a node down, and out of the ISRs.
func (c *Cluster) stop(id int32, since time.Duration) {
	c.node(id).Down = true
	c.node(id).For = since
	for p := range c.partitions {
		p.ISR = balance.Settled(p.ISR, []int32{id})
		if len(p.ISR) == 0 {
			p.Leader = -1
		} else if p.Leader == id {
			p.Leader = p.ISR[0]
		}
	}
}

func (c *Cluster) partitions(yield func(*Partition) bool) {
	for i := range c.Topics {
		for j := range c.Topics[i].Partitions {
			if !yield(&c.Topics[i].Partitions[j]) {
				return
			}
		}
	}
}

func (c *Cluster) racksUsed(replicas []int32) int {
	racks := map[string]bool{}
	for _, id := range replicas {
		racks[c.node(id).Rack] = true
	}
	return len(racks)
}

// carryOut checks the rules that hold for every move, applies those that do not wait, and returns the bytes copied.
func (c *Cluster) carryOut(t testing.TB, moves []balance.Move) (copied int64) {
	t.Helper()
	for _, m := range moves {
		if m.Waits != "" {
			continue
		}
		p := &c.topic(m.Topic).Partitions[m.Partition]
		added := balance.Settled(m.To, m.From)
		target, copies := m.Target()
		switch {
		case !slices.Equal(m.From, balance.Settled(p.Replicas, p.Removing)):
			t.Fatalf("%+v: the partition is on %v", m, p.Replicas)
		case m.Reason == "" || m.Urgency == "" || m.Dir == nil && slices.Equal(m.From, m.To):
			t.Fatalf("%+v lacks a reason, an urgency or an effect", m)
		case len(added) > 1 || len(slices.Compact(slices.Sorted(slices.Values(m.To)))) != len(m.To):
			t.Fatalf("%+v adds several replicas, or has one twice", m)
		case p.Leader < 0 || p.IsReassigning() && p.Mark == nil:
			t.Fatalf("%+v touches a partition that has no leader, or that another tool moves", m)
		case copies && (c.node(target).Down || c.node(target).Draining || c.node(target).Cordoned):
			t.Fatalf("%+v goes to %+v", m, c.node(target))
		case m.Goal == balance.Rebuild && len(m.To) == len(m.From)-1 && slices.Contains(p.Lost, balance.Settled(m.From, m.To)[0]):
			c.topic(m.Topic).TargetReplicas = len(m.From)
			c.topic(m.Topic).Rebuilding = true
		case m.Goal != balance.Replicas && len(m.To) != len(m.From) && (!copies || !c.topic(m.Topic).Rebuilding):
			t.Fatalf("%+v changes the replication factor", m)
		case !slices.Contains([]balance.Goal{balance.Rebuild, balance.Drain, balance.Replicas}, m.Goal) && c.racksUsed(m.To) < c.racksUsed(m.From):
			t.Fatalf("%+v costs a rack", m)
		case p.Manual && slices.Contains([]balance.Goal{balance.Racks, balance.Leaders, balance.Even}, m.Goal):
			t.Fatalf("%+v undoes a manual placement", m)
		}
		if m.Dir == nil {
			for _, id := range added {
				c.node(id).use(p.SizeBytes)
			}
			for _, id := range balance.Settled(m.From, m.To) {
				c.node(id).use(-p.SizeBytes)
			}
		}
		isr := slices.DeleteFunc(slices.Clone(m.To), func(id int32) bool { return !slices.Contains(p.ISR, id) && !slices.Contains(added, id) })
		if len(isr) == 0 {
			t.Fatalf("%+v leaves no replica in sync", m)
		}
		p.Replicas = m.To
		p.ISR = isr
		p.Leader = isr[0]
		p.Lost = slices.DeleteFunc(p.Lost, func(id int32) bool { return !slices.Contains(m.To, id) })
		copied += m.Bytes
	}
	return copied
}

func (n *Node) use(bytes int64) {
	if len(n.Dirs) > 0 {
		n.Dirs[0].FreeBytes -= bytes
	}
}

// spread returns how far the node that is furthest from the mean is from it, as a part of the mean.
func (c *Cluster) spread(weight func(p *Partition, position int) float64) (worst float64) {
	sums := map[int32]float64{}
	total := 0.0
	for p := range c.partitions {
		for i, id := range p.Replicas {
			sums[id] += weight(p, i)
			total += weight(p, i)
		}
	}
	for _, n := range c.Nodes {
		worst = max(worst, math.Abs(sums[n.ID]*float64(len(c.Nodes))/total-1))
	}
	return worst
}

func byReplicas(*Partition, int) float64     { return 1 }
func byBytes(p *Partition, _ int) float64    { return float64(p.SizeBytes) }
func byLeaders(_ *Partition, at int) float64 { return float64(1 - min(at, 1)) }
func byTraffic(p *Partition, at int) float64 {
	return byLeaders(p, at) * (p.InBytesPerSec + p.OutBytesPerSec)
}

// extremes returns the fewest and the most replicas or leaders that a node has of a topic.
func (c *Cluster) extremes(t *Topic, weight func(*Partition, int) float64) (fewest, most float64) {
	counts := make([]float64, len(c.Nodes))
	for i := range t.Partitions {
		for at, id := range t.Partitions[i].Replicas {
			counts[c.indexOf(id)] += weight(&t.Partitions[i], at)
		}
	}
	return slices.Min(counts), slices.Max(counts)
}

func startable(moves []balance.Move) []balance.Move {
	return slices.DeleteFunc(slices.Clone(moves), func(m balance.Move) bool { return m.Waits != "" })
}
