package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/nodepool"
)

// Each pool is planned as a cluster of its own, so that nothing in one holds up another. A node of another pool that still has
// replicas of its topics enters that cluster as leaving. The plans share only what they reserve on the disks.

// planners has one planner for each pool.
type planners []*planner

func newPlanners(c *Cluster, s Settings, o Options) (all planners) {
	pools := c.byPool()
	reserved := map[*Dir]*reservation{}
	for _, name := range slices.Sorted(maps.Keys(pools)) {
		pl := newPlanner(pools[name], s, poolOptions{o, o.Pools[name]}, reserved)
		pl.pool = name
		pl.workShare = float64(len(pl.nodes)) / float64(max(len(c.Nodes), len(pl.nodes), 1))
		if len(pools) > 1 {
			pl.obstacles.prefix = fmt.Sprintf("in pool %s, ", name)
			pl.rackLosses.prefix = pl.obstacles.prefix
		}
		all = append(all, pl)
	}
	// Moves start in the order of the plan, and a node runs only a few at a time. Pools with replicas on other pools' nodes come last,
	// because a repair in a node's own pool matters more than moving a tenant off that node.
	slices.SortStableFunc(all, func(a, b *planner) int { return preferTrue(!a.hasForeignNodes(), !b.hasForeignNodes()) })
	return all
}

func (pl *planner) hasForeignNodes() bool {
	return slices.ContainsFunc(pl.nodes, func(n *node) bool { return !pl.owns(n) })
}

// owns reports whether a node belongs to the planner's pool. An unregistered node's pool is unknown, so each pool with replicas on it owns it.
func (pl *planner) owns(n *node) bool { return n.Unregistered || n.Pool == pl.pool }

// byPool divides a cluster. One without pools is returned as it is.
func (c *Cluster) byPool() map[nodepool.Name]*Cluster {
	topics := map[nodepool.Name]int{}
	for i := range c.Nodes {
		topics[c.Nodes[i].Pool] = 0
	}
	for i := range c.Topics {
		topics[c.Topics[i].Pool]++
	}
	if _, hasDefault := topics[nodepool.Default]; len(topics) == 0 || (len(topics) == 1 && hasDefault) {
		return map[nodepool.Name]*Cluster{nodepool.Default: c}
	}
	pools := map[nodepool.Name]*Cluster{}
	for name, count := range topics {
		pools[name] = &Cluster{Asked: c.Asked, Topics: make([]Topic, 0, count)}
	}
	for i := range c.Topics {
		pool := pools[c.Topics[i].Pool]
		pool.Topics = append(pool.Topics, c.Topics[i])
	}
	for name, pool := range pools {
		pool.Nodes = c.nodesFor(name, pool.holders())
	}
	return pools
}

// holders returns the ids of the nodes that have replicas, sorted.
func (c *Cluster) holders() (ids []int32) {
	for i := range c.Topics {
		for j := range c.Topics[i].Partitions {
			for _, id := range c.Topics[i].Partitions[j].Replicas {
				if at, listed := slices.BinarySearch(ids, id); !listed {
					ids = slices.Insert(ids, at, id)
				}
			}
		}
	}
	return ids
}

// nodesFor returns a pool's nodes, and those others that hold its replicas.
func (c *Cluster) nodesFor(pool nodepool.Name, holders []int32) (nodes []Node) {
	for _, n := range c.Nodes {
		switch {
		case !n.Unregistered && n.Pool == pool:
		case !slices.Contains(holders, n.ID):
			continue
		case !n.Unregistered && !n.Draining:
			n.Draining = true
			n.ofOtherPool = true
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// decide plans each pool, and joins the plans.
func (all planners) decide() Decision {
	d := Decision{Pools: map[nodepool.Name]PoolDecision{}}
	d.Moves = []balance.Move{}
	d.Obstacles = []balance.Obstacle{}
	for _, pl := range all {
		pl.decide()
		d.Pools[pl.pool] = pl.out.PoolDecision
		d.Relieving = append(d.Relieving, pl.out.Relieving...)
		d.ShortOfRacks += pl.out.ShortOfRacks
		d.Moves = append(d.Moves, pl.out.Moves...)
		for _, o := range pl.obstacles.list() {
			o.Pool = pl.pool
			d.Obstacles = append(d.Obstacles, o)
		}
	}
	d.Nodes = all.nodeBalances()
	return d
}

// nodeBalances describes each node as its own pool sees it, with the load of all pools.
func (all planners) nodeBalances() []balance.NodeBalance {
	if len(all) == 1 {
		return all[0].nodeBalances()
	}
	byID := map[int32]balance.NodeBalance{}
	for _, pl := range all {
		for i, b := range pl.nodeBalances() {
			other, seen := byID[b.ID]
			if seen && !pl.owns(pl.nodes[i]) {
				b, other = other, b
			}
			b.Now = sum(b.Now, other.Now)
			b.After = sum(b.After, other.After)
			byID[b.ID] = b
		}
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b balance.NodeBalance) int { return cmp.Compare(a.ID, b.ID) })
}

func sum(a, b balance.Load) balance.Load {
	return balance.Load{
		Replicas: a.Replicas + b.Replicas, Leaders: a.Leaders + b.Leaders, Bytes: a.Bytes + b.Bytes,
		LeaderBytesPerSec: a.LeaderBytesPerSec + b.LeaderBytesPerSec,
	}
}

// assigned sums up what a pool's planner has found for the topics that a preview gives to it. The planner has decided.
func (pl *planner) assigned() *balance.Assigned {
	out := &balance.Assigned{}
	var factor, racks int
	for i := range pl.topics {
		t := &pl.topics[i]
		for j := 0; t.assigned && j < len(t.parts); j++ {
			p := &t.parts[j]
			var before []*node
			for _, id := range balance.Settled(p.Replicas, p.Removing) {
				before = append(before, pl.byID[id])
				if !pl.owns(pl.byID[id]) {
					out.Replicas++
					out.Bytes += p.CopyBytes()
				}
			}
			factor = max(factor, len(before))
			racks = max(racks, racksOf(before))
		}
	}
	takers := slices.DeleteFunc(slices.Clone(pl.nodes), func(n *node) bool { return !pl.takesLater(n, nil) })
	if factor > 1 && len(takers) <= factor {
		out.Warnings = append(out.Warnings, fmt.Sprintf("pool %s has no spare node on which to rebuild one of a partition's %d replicas", pl.pool, factor))
	}
	if has := racksOf(takers); has < racks {
		out.Warnings = append(out.Warnings, fmt.Sprintf("pool %s is in %d zone(s), and the topics are in %d now", pl.pool, has, racks))
	}
	for _, o := range pl.obstacles.all {
		if o.Goal == balance.Pool && o.Lack != balance.Waiting {
			out.Warnings = append(out.Warnings, o.Text)
		}
	}
	return out
}

// Confine replaces the replicas that a client has chosen outside the topic's pool. Those that the partition has already stay, and so
// does a choice for which the pool has no node left.
func (in *Placement) Confine(chosen, existing []int32) []int32 {
	replicas := slices.Clone(chosen)
	for i, id := range chosen {
		at := slices.IndexFunc(in.Nodes, func(n Node) bool { return n.ID == id })
		if at < 0 || in.Nodes[at].Pool == in.Topic.Pool || slices.Contains(existing, id) {
			continue
		}
		// The position of the choice rotates the candidates, so choices that are spread over the cluster are spread over the pool.
		if n := in.substitute(replicas, existing, at); n != nil {
			replicas[i] = n.ID
		}
	}
	return replicas
}

// substitute prefers a node that needs no copy, then one that is up, then an unused rack.
func (in *Placement) substitute(replicas, existing []int32, rotation int) *Node {
	eligible := in.eligible()
	used := map[string]bool{}
	for _, n := range eligible {
		used[n.Rack] = used[n.Rack] || slices.Contains(replicas, n.ID)
	}
	free := slices.DeleteFunc(eligible, func(n *Node) bool { return slices.Contains(replicas, n.ID) })
	if len(free) == 0 {
		return nil
	}
	rotation %= len(free)
	return slices.MinFunc(slices.Concat(free[rotation:], free[:rotation]), func(a, b *Node) int {
		return cmp.Or(preferTrue(slices.Contains(existing, a.ID), slices.Contains(existing, b.ID)), preferTrue(!a.Down, !b.Down),
			preferTrue(!used[a.Rack], !used[b.Rack]))
	})
}
