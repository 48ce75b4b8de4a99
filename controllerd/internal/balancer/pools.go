package balancer

import (
	"maps"
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/planner"
)

// Each pool of storage nodes is balanced as a cluster of its own. A measure is a kind of load, such as replicas or bytes, and it is skewed
// if the pool's nodes have very different amounts of it. A skew that lasts becomes due, and the planner then evens it out, within a daily
// budget of copied bytes. This file keeps those timers and budgets.

// pool is what is remembered of one pool, so that a restart, a skew or a spent budget in one does not affect another.
type pool struct {
	// spent are the moves that count towards the budget.
	spent []amount
	// skewedSince is zero for a measure that is not skewed.
	skewedSince [planner.MeasureCount]time.Time
	// due has the measures that are being evened out.
	due planner.Measures
	// follow means that the last plan was complete, so later rounds carry it out as it is and do not search again. That ends when the nodes
	// are no longer in the states of madeFor.
	follow  bool
	madeFor []nodeState
}

// activity is what a round finds going on in a pool.
type activity struct {
	// postponed means that some partition cannot be evened out yet but soon may, as when a replica is catching up. A new node may then
	// still get replicas, although the plan has no moves to it.
	postponed bool
	// moving means that moves are running or planned to start. evening means that some of the planned ones even out a measure.
	moving, evening bool
}

func (b *Balancer) pool(name nodepool.Name) *pool {
	if b.pools[name] == nil {
		b.pools[name] = &pool{}
	}
	return b.pools[name]
}

func (r *round) activityIn(name nodepool.Name) *activity {
	if r.activity[name] == nil {
		r.activity[name] = &activity{}
	}
	return r.activity[name]
}

// lookAtPools sets the planner's options for each pool.
func (r *round) lookAtPools() {
	states := map[nodepool.Name][]nodeState{}
	for _, n := range r.cluster.Nodes {
		states[n.Pool] = append(states[n.Pool], nodeState{n.ID, n.Down, n.Cordoned})
	}
	maps.DeleteFunc(r.pools, func(name nodepool.Name, _ *pool) bool { return states[name] == nil })
	r.options.Pools = map[nodepool.Name]planner.PoolOptions{}
	for name, nodes := range states {
		p := r.pool(name)
		if !slices.Equal(nodes, p.madeFor) {
			p.madeFor = nodes
			p.follow = false
			delete(r.previewed.complete, name)
		}
		p.spent = slices.DeleteFunc(p.spent, r.hasExpired)
		var spent float64
		for _, a := range p.spent {
			spent += float64(a.bytes)
		}
		budget := float64(r.settings.DailyBytesPerNode) * float64(len(metadata.NodesIn(r.image, name)))
		r.options.Pools[name] = planner.PoolOptions{Due: p.due, BudgetSpent: spent >= budget, Follow: p.follow}
	}
}

// searchAgain makes the next plan ignore the last one.
func (r *round) searchAgain() {
	for name, o := range r.options.Pools {
		o.Follow = false
		r.options.Pools[name] = o
	}
}

// notePlan remembers what a plan means for each pool.
func (r *round) notePlan(d *planner.Decision) {
	for _, run := range r.running {
		r.activityIn(metadata.TopicPool(r.image, run.move.Topic)).moving = true
	}
	for i := range d.Moves {
		if m := &d.Moves[i]; m.Waits == "" {
			a := r.activityIn(metadata.TopicPool(r.image, m.Topic))
			a.moving = true
			// A move that evens out nothing, such as a repair, has MeasureCount as its measure.
			a.evening = a.evening || m.Measure < int(planner.MeasureCount)
		}
	}
	for name, p := range r.pools {
		a := r.activityIn(name)
		p.follow = d.Pools[name].Complete && a.moving && !a.postponed
		r.watchSkew(p, d.Pools[name].Skewed, a.evening)
	}
}

// watchSkew makes a measure due once it has been skewed for long enough. It stays due until its last move has started, since
// evening out goes well below the skew at which it begins.
func (r *round) watchSkew(p *pool, skewed planner.Measures, evening bool) {
	for m := range planner.MeasureCount {
		since := &p.skewedSince[m]
		switch {
		case p.due.Has(m) && evening:
		case p.due.Has(m) || !skewed.Has(m):
			*since = time.Time{}
			p.due = p.due &^ (1 << m)
		case since.IsZero():
			*since = r.now
		case r.now.Sub(*since) >= r.settings.ImbalanceDelay && r.settings.Mode == balance.Full && !r.options.Paused:
			p.due |= 1 << m
		}
	}
}

// isAtRest reports whether the balancer has done all that it can do in a pool.
func (r *round) isAtRest(d *planner.Decision, name nodepool.Name) bool {
	return r.settings.Mode != balance.Off && !r.options.Paused && !d.Pools[name].Held && !r.activityIn(name).moving
}

// assignsStorage reports whether a tenant has got another storage.pool between two images.
func assignsStorage(before, now *metadata.Image) bool {
	if before.Tenants() == now.Tenants() {
		return false
	}
	for _, t := range now.Tenants().All() {
		if t.Pools.Storage != before.Tenants().Pools(t.Prefix).Storage {
			return true
		}
	}
	return false
}
