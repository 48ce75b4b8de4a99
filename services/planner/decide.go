package planner

import (
	"cmp"
	"fmt"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Options are what the planner's owner remembers between rounds, beyond the cluster.
type Options struct {
	Paused bool
	// Settled skips the wait after a node has joined or restarted.
	Settled bool
	Pools   map[nodepool.Name]PoolOptions
}

// PoolOptions are those of one pool.
type PoolOptions struct {
	// Due are the measures that have been skewed for long enough to be evened out. They stay due until nothing is left to move for them.
	Due Measures
	// BudgetSpent means that unasked evening out has copied its bytes for the day.
	BudgetSpent bool
	// Follow means that the last plan was Complete, and that the nodes are as they were. Evening out then keeps to Partition.Intended.
	Follow bool
}

// Decision is a plan, with what its owner must remember.
type Decision struct {
	balance.Plan
	// Relieving are the directories off which the plan moves replicas.
	Relieving []uuid.UUID
	Pools     map[nodepool.Name]PoolDecision
}

// PoolDecision is what must be remembered of one pool.
type PoolDecision struct {
	// Held means that racks and evenness were not looked at, because nodes are restarting or away.
	Held bool
	// Complete means that the moves that even out are all that the known load calls for.
	Complete bool
	// Skewed are the measures in which a node is far from its share.
	Skewed Measures
}

// Decide plans all moves that the cluster needs, starting from the state in which the running ones have ended.
func Decide(c *Cluster, s Settings, o Options) Decision { return newPlanners(c, s, o).decide() }

func (pl *planner) decide() {
	if pl.settings.Mode != balance.Off {
		pl.run()
	}
	pl.computeShares()
	if pl.options.Paused {
		for i := range pl.out.Moves {
			pl.out.Moves[i].Waits = cmp.Or(pl.out.Moves[i].Waits, "the balancer is paused")
		}
	}
}

// stage plans the moves for one goal. If waits is set, those moves are only advice, and waits says why they do not start.
type stage struct {
	waits string
	plan  func()
}

// run plans the stages by priority, but all advice last, so that no move that can start depends on one that cannot.
func (pl *planner) run() {
	// These are the reasons for which stages wait that need at least the mode repair, or the mode full. They are empty if the mode suffices.
	var unlessRepairing, unlessFull string
	if !pl.cluster.Asked && pl.settings.Mode != balance.Full {
		unlessFull = fmt.Sprintf("balancer.mode is %s", pl.settings.Mode)
		if pl.settings.Mode != balance.Repair {
			unlessRepairing = unlessFull
		}
	}
	stages := []stage{
		{unlessRepairing, pl.rebuild},
		{"", pl.drain},
		{"", pl.reachReplicas},
		{unlessRepairing, pl.spreadRacks},
		{unlessRepairing, pl.relieveDisks},
		{unlessRepairing, pl.evenAskedOrFill},
		{unlessFull, pl.evenDue},
		{cmp.Or(unlessFull, pl.whyNotDue()), pl.evenSkewed},
	}
	for _, s := range stages {
		if s.waits == "" {
			s.plan()
		}
	}
	for _, s := range stages {
		pl.waits = s.waits
		if s.waits != "" && !pl.withoutAdvice {
			s.plan()
		}
	}
}

func (pl *planner) whyNotDue() string {
	if pl.options.BudgetSpent {
		return "partition rebalancing has used up balancer.daily.bytes.per.node"
	}
	return fmt.Sprintf("the imbalance has not lasted for %s", pl.settings.ImbalanceDelay)
}

// outage returns why too much is down to rebuild anything, or "": a whole rack of several nodes, or more than a third of all nodes.
// Draining nodes do not count, and neither do nodes that are down and hold nothing.
func (pl *planner) outage() string {
	var all, down int
	inRack := make([]int, pl.rackCount)
	downInRack := make([]int, pl.rackCount)
	for _, n := range pl.nodes {
		if n.Draining || (n.Down && n.now.Replicas == 0) {
			continue
		}
		all++
		inRack[n.rack]++
		if n.Down {
			down++
			downInRack[n.rack]++
		}
	}
	for _, n := range pl.nodes {
		if count := inRack[n.rack]; n.Rack != "" && count > 1 && downInRack[n.rack] == count {
			return fmt.Sprintf("all %d nodes of rack %s are down", count, n.Rack)
		}
	}
	if 3*down > all {
		return fmt.Sprintf("%d of %d nodes are down", down, all)
	}
	return ""
}

// whyHold returns why spreading over racks and evening out have to wait, or "". They also wait for a while after a node has started,
// so that they do not begin between two restarts of a rolling restart.
func (pl *planner) whyHold() string {
	if why := pl.outage(); why != "" {
		return why
	}
	for _, n := range pl.nodes {
		switch {
		case n.Draining:
		case n.Down && !n.dead:
			return fmt.Sprintf("node %d is down, and may be restarting", n.ID)
		case !n.Down && n.For < pl.settings.JoinDelay && !pl.options.Settled && !pl.cluster.Asked:
			return fmt.Sprintf("node %d has been seen up for less than %s", n.ID, pl.settings.JoinDelay)
		}
	}
	return ""
}

func (pl *planner) nodeBalances() []balance.NodeBalance {
	all := make([]balance.NodeBalance, len(pl.nodes))
	for i, n := range pl.nodes {
		b := balance.NodeBalance{
			ID: n.ID, Rack: n.Rack, Pool: n.Pool, State: n.state(), LeavingBy: n.DrainingBy, Down: n.Down, Imagined: n.imagined,
			Now: n.now, After: loadOf(&n.load), Share: loadOf(&n.share),
		}
		for _, d := range n.Dirs {
			b.TotalBytes += d.TotalBytes
			b.FreeBytes += d.FreeBytes
		}
		all[i] = b
	}
	return all
}

func (n *node) state() balance.NodeState {
	switch {
	case n.Draining:
		return balance.NodeLeaving
	case n.dead:
		return balance.NodeDead
	case n.Down:
		return balance.NodeDown
	case n.Cordoned:
		return balance.NodeCordoned
	case n.Filling:
		return balance.NodeFilling
	case n.Demoted:
		return balance.NodeDemoted
	}
	return balance.NodeActive
}
