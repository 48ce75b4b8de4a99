package planner

import (
	"fmt"
	"slices"

	"chancery.example/chancery.git/services/extensions/balance"
)

// This file has the stages that even out. They change the working state freely, and add only the net result to the plan, so a step
// that a later one takes back costs nothing.

// maxSweeps bounds how often the measures are gone through. Most plans are complete after the first time.
const maxSweeps = 6

// maxWork bounds the searches for a measure, in candidates looked at. The next round goes on from where they have got to.
func maxWork(m Measure) int {
	if m.isCount() {
		return 2_000_000
	}
	return 500_000
}

// evening is one stage's search.
type evening struct {
	*planner
	// filling confines its copies to those onto filling nodes.
	filling bool
	changed []*part
	work    [MeasureCount]int
	// barren has an entry for each pair of nodes, which equals searches if the current search has found no step between them.
	barren   []uint32
	searches uint32
	// leadersStuck means that this sweep has left numbers of leaders uneven.
	leadersStuck bool
	// rigid means that every partition has one replica in each rack, so no replica can change its rack.
	rigid bool
}

func (pl *planner) evenAskedOrFill() {
	filling := slices.ContainsFunc(pl.open, func(n *node) bool { return n.Filling })
	switch {
	case !filling && !pl.cluster.Asked:
	case pl.held != "":
		pl.obstacles.add(balance.Even, balance.Waiting, nil, pl.held)
	default:
		pl.even(allMeasures, !pl.cluster.Asked)
	}
}

func (pl *planner) evenDue() {
	if pl.held != "" || pl.cluster.Asked {
		return
	}
	pl.computeShares()
	pl.out.Skewed = pl.skewed()
	pl.even(pl.due(), false)
}

// due returns the measures that may be evened out unasked.
func (pl *planner) due() Measures {
	switch {
	case pl.settings.Mode != balance.Full:
		return 0
	case pl.options.BudgetSpent:
		return pl.options.Due & leaderMeasures
	}
	return pl.options.Due
}

// evenSkewed shows what will be done if the skew lasts.
func (pl *planner) evenSkewed() { pl.even(pl.out.Skewed&^pl.due(), false) }

func (pl *planner) even(measures Measures, filling bool) {
	if measures == 0 || len(pl.open) < 2 || pl.evened {
		return
	}
	measures |= leaderMeasures // Leaders move with their replicas, and with each other.
	e := &evening{planner: pl, filling: filling, barren: make([]uint32, len(pl.nodes)*len(pl.nodes))}
	pl.computeShares()
	e.rigid = !slices.ContainsFunc(pl.topics, func(t topic) bool { return len(t.parts) > 0 && !t.fractions.rigid })
	follow := pl.options.Follow && pl.waits == ""
	for i := range pl.parts {
		p := &pl.parts[i]
		p.even = !p.Manual && !p.topic.Excluded && p.isHealthy() && (p.Mark == nil || p.Mark.Dir == nil)
		p.why = MeasureCount
		if p.Intended != nil && p.IntendedFor < MeasureCount && !e.resume(p) {
			follow = false
		}
	}
	for m := range MeasureCount {
		e.work[m] = int(float64(maxWork(m)) * pl.workShare)
	}
	for sweeps := 0; !follow && sweeps < maxSweeps && e.sweep(measures); {
		sweeps++
	}
	if pl.waits == "" {
		pl.out.Complete = pl.measured && slices.Min(e.work[:]) > 0
	}
	before := len(pl.out.Moves)
	for _, p := range e.changed {
		e.emitNet(p)
	}
	pl.evened = len(pl.out.Moves) > before
	e.noteManual()
}

// sweep goes through the measures, and reports whether it changed anything. Counts come first because they need no exchanges, and
// leaders last because they can follow wherever replicas have gone.
func (e *evening) sweep(measures Measures) (changed bool) {
	e.leadersStuck = false
	for _, m := range [...]Measure{TopicReplicas, AllReplicas, Bytes, Traffic, TopicLeaders, AllLeaders, LeaderTraffic} {
		switch {
		case !measures.Has(m) || !m.isCount() && !e.measured:
		case !m.perTopic():
			changed = e.search(m, nil, false) || changed
		default:
			for i := range e.topics {
				if t := &e.topics[i]; !t.Excluded && e.anyLevel(m, t, func(l level) bool { return l.cost(0) > 0 }) {
					changed = e.search(m, t, false) || changed
				}
			}
		}
	}
	// At the edge of its band, the traffic forbids every step for the numbers. Exchanges that leave those as they are can free them.
	return e.leadersStuck && e.measured && e.search(LeaderTraffic, nil, true) || changed
}

// resume takes a partition to where the last plan had it, and reports whether that is still allowed.
func (e *evening) resume(p *part) bool {
	if !p.even || len(p.Intended) != len(p.at) {
		return false
	}
	to := make([]*node, len(p.Intended))
	for i, id := range p.Intended {
		n := e.byID[id]
		if n == nil || slices.Contains(to, n) || !p.isOn(n) && !e.mayReceive(p, firstAbsent(p.at, p.Intended), n) {
			return false
		}
		to[i] = n
	}
	if racksOf(to) < racksOf(p.at) || (!to[0].open || to[0].Demoted && p.isOn(to[0])) && to[0] != p.at[0] {
		return false
	}
	e.change(p, to, p.IntendedFor)
	return true
}

// firstAbsent returns the first node whose id is not in a list, or nil.
func firstAbsent(nodes []*node, ids []int32) *node {
	for _, n := range nodes {
		if !slices.Contains(ids, n.ID) {
			return n
		}
	}
	return nil
}

func (e *evening) change(p *part, to []*node, m Measure) {
	if p.why == MeasureCount {
		p.why, e.changed = m, append(e.changed, p)
	}
	p.assign(to)
}

// mayReceive reports whether a node may get a replica that it does not have yet.
func (e *evening) mayReceive(p *part, from, to *node) bool {
	if p.planned || e.filling && !to.Filling || !to.takesNow(p.topic) {
		return false
	}
	return !slices.Contains(p.Avoid, to.ID) && !slices.Contains(p.Replicas, to.ID) && e.fitsEasily(p, from, to)
}

// mayStep reports whether a partition's replica, or for a measure of leaders its leadership, may go from one open node to another.
func (e *evening) mayStep(m Measure, p *part, from, to *node) bool {
	if !p.even {
		return false
	}
	// Nothing can come back from a filling node, so the cooldown is not needed on the way there.
	rested := !p.resting || to.Filling && !from.Filling
	if m.ofLeaders() {
		return p.at[0] == from && p.isOn(to) && !to.Demoted && (p.why != MeasureCount || rested)
	}
	if p.planned || !p.isOn(from) || p.isOn(to) || !keepsRacks(p.at, from, to) {
		return false
	}
	return slices.Contains(p.base, to) || (rested || !slices.Contains(p.base, from)) && e.mayReceive(p, from, to)
}

// emitNet adds the moves from a partition's base to where the search has left it, one replica at a time.
func (e *evening) emitNet(p *part) {
	final := p.at
	var added, removed []*node
	for i := range final {
		if !slices.Contains(p.base, final[i]) {
			added = append(added, final[i])
		}
		if !p.isOn(p.base[i]) {
			removed = append(removed, p.base[i])
		}
	}
	if len(added) == 0 && final[0] == p.base[0] {
		p.assign(p.base)
		return
	}
	if len(added) == 0 {
		goal := balance.Even
		if p.why == LeaderTraffic {
			goal = balance.Leaders
		}
		e.emit(p, final, goal, balance.Low, e.reason(p, p.base[0], final[0], true)).Measure = int(p.why)
	}
	for len(added) > 0 {
		from, to := nextPair(p.base, removed, added)
		added = without(added, to)
		removed = without(removed, from)
		next := final
		if len(added) > 0 {
			next = replaced(p.base, from, to)
		}
		e.emit(p, next, balance.Even, balance.Low, e.reason(p, from, to, false)).Measure = int(p.why)
	}
}

// nextPair chooses the replacement that comes first, so that the partition loses no rack on the way.
func nextPair(list, removed, added []*node) (from, to *node) {
	for _, from := range removed {
		for _, to := range added {
			if keepsRacks(list, from, to) {
				return from, to
			}
		}
	}
	return removed[0], added[0]
}

func (e *evening) reason(p *part, from, to *node, leadership bool) string {
	var what string
	switch m := p.why; {
	case m == LeaderTraffic && leadership:
		what = "leaders' traffic"
	case m == TopicLeaders && leadership:
		what = "leaders of " + p.topic.Name
	case leadership:
		what = "leaders"
	case m == TopicReplicas:
		what = "replicas of " + p.topic.Name
	case m == Bytes:
		what = "stored bytes"
	case m == Traffic:
		what = "traffic"
	default:
		what = "replicas"
	}
	if to.Filling {
		return fmt.Sprintf("node %d has joined, and gets its share of the %s", to.ID, what)
	}
	return fmt.Sprintf("rebalances the %s between nodes %d and %d", what, from.ID, to.ID)
}

// noteManual names the manual placements on nodes that the search has left with too many replicas.
func (e *evening) noteManual() {
	if e.waits != "" {
		return
	}
	for i := range e.parts {
		p := &e.parts[i]
		if p.Manual && !p.topic.Excluded && slices.ContainsFunc(p.at, func(n *node) bool {
			return n.open && n.load[AllReplicas] > e.level(AllReplicas, nil, n).high
		}) {
			e.obstacles.add(balance.Even, balance.Pinned, p,
				"partitions that were placed manually are on nodes with more than their share; release them to have them moved")
		}
	}
}
