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

// rebalancer is the state that the searches of one stage share.
type rebalancer struct {
	*planner
	// filling confines its copies to those onto filling nodes.
	filling bool
	// changed are the partitions that a step has touched.
	changed []*part
	// work is what is left of maxWork for each measure.
	work [MeasureCount]int
	// noStepIn has, for each ordered pair of nodes, the number of the last search that found no step between them. searches is the
	// number of the current search, so a new search forgets all entries without clearing them.
	noStepIn []uint32
	searches uint32
	// leadersStuck means that this sweep has left numbers of leaders uneven.
	leadersStuck bool
	// onePerRack means that fractions.onePerRack holds for all topics, so no replica can change its rack.
	onePerRack bool
}

// evenAskedOrFill evens out all measures if an operator has asked for a balance, or else fills the nodes that have yet to get their share.
func (pl *planner) evenAskedOrFill() {
	filling := slices.ContainsFunc(pl.open, func(n *node) bool { return n.Filling })
	switch {
	case !filling && !pl.cluster.Asked:
	case pl.holdReason != "":
		pl.obstacles.add(balance.Even, balance.Waiting, nil, pl.holdReason)
	default:
		pl.even(allMeasures, !pl.cluster.Asked)
	}
}

// evenDue notes which measures are skewed, and evens out those that have been skewed for long enough.
func (pl *planner) evenDue() {
	if pl.holdReason != "" || pl.cluster.Asked {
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

// even evens out some measures, and adds the net result to the plan. With filling, replicas are copied only to filling nodes, which
// keeps the copied bytes near the minimum.
//
// It first puts the partitions where the last plan intended them. If that plan was complete and is still possible, no search follows:
// a new search would follow the noise in the reports, and the moves would no longer be those of the preview.
func (pl *planner) even(measures Measures, filling bool) {
	if measures == 0 || len(pl.open) < 2 || pl.evened {
		return
	}
	measures |= leaderMeasures // Leaders move with their replicas, and with each other.
	e := &rebalancer{planner: pl, filling: filling, noStepIn: make([]uint32, len(pl.nodes)*len(pl.nodes))}
	pl.computeShares()
	e.onePerRack = !slices.ContainsFunc(pl.topics, func(t topic) bool { return len(t.parts) > 0 && !t.fractions.onePerRack })
	follow := pl.options.Follow && pl.waits == ""
	for i := range pl.parts {
		p := &pl.parts[i]
		p.movable = !p.Manual && !p.topic.Excluded && p.isHealthy() && (p.Mark == nil || p.Mark.Dir == nil)
		p.changedFor = MeasureCount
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
func (e *rebalancer) sweep(measures Measures) (changed bool) {
	e.leadersStuck = false
	for _, m := range [...]Measure{TopicReplicas, AllReplicas, Bytes, Traffic, TopicLeaders, AllLeaders, LeaderTraffic} {
		switch {
		case !measures.Has(m) || (!m.isCount() && !e.measured):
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
	// If a node's leader traffic is at the edge of its band, every step that would even out its number of leaders harms the traffic,
	// and is refused. Exchanges of leaders keep the numbers, and bring the traffic closer to the share. The next sweep then has room.
	if e.leadersStuck && e.measured {
		changed = e.search(LeaderTraffic, nil, true) || changed
	}
	return changed
}

// resume takes a partition to where the last plan had it, and reports whether that is still allowed.
func (e *rebalancer) resume(p *part) bool {
	if !p.movable || len(p.Intended) != len(p.at) {
		return false
	}
	to := make([]*node, len(p.Intended))
	for i, id := range p.Intended {
		n := e.byID[id]
		if n == nil || slices.Contains(to, n) || (!p.isOn(n) && !e.mayReceive(p, firstAbsent(p.at, p.Intended), n)) {
			return false
		}
		to[i] = n
	}
	leader := to[0]
	isUnfit := !leader.open || (leader.Demoted && p.isOn(leader))
	if racksOf(to) < racksOf(p.at) || (isUnfit && leader != p.at[0]) {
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

func (e *rebalancer) change(p *part, to []*node, m Measure) {
	if p.changedFor == MeasureCount {
		p.changedFor = m
		e.changed = append(e.changed, p)
	}
	p.assign(to)
}

// mayReceive reports whether a node may get a replica that it does not have yet.
func (e *rebalancer) mayReceive(p *part, from, to *node) bool {
	if p.planned || (e.filling && !to.Filling) || !to.takesNow(p.topic) {
		return false
	}
	return !slices.Contains(p.Avoid, to.ID) && !slices.Contains(p.Replicas, to.ID) && e.fitsEasily(p, from, to)
}

// mayStep reports whether a partition's replica, or for a measure of leaders its leadership, may go from one open node to another.
func (e *rebalancer) mayStep(m Measure, p *part, from, to *node) bool {
	if !p.movable {
		return false
	}
	// Nothing can come back from a filling node, so the cooldown is not needed on the way there.
	rested := !p.resting || (to.Filling && !from.Filling)
	if m.ofLeaders() {
		return p.at[0] == from && p.isOn(to) && !to.Demoted && (p.changedFor != MeasureCount || rested)
	}
	if p.planned || !p.isOn(from) || p.isOn(to) || !keepsRacks(p.at, from, to) {
		return false
	}
	if slices.Contains(p.base, to) {
		return true // The step takes an earlier one back, which copies nothing.
	}
	// The cooldown does not hold back a replica that the search has moved already, since only the target of its copy changes.
	return (rested || !slices.Contains(p.base, from)) && e.mayReceive(p, from, to)
}

// emitNet adds the moves from a partition's base to where the search has left it, one replica at a time.
func (e *rebalancer) emitNet(p *part) {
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
		if p.changedFor == LeaderTraffic {
			goal = balance.Leaders
		}
		e.emit(p, final, goal, balance.Low, e.reason(p, p.base[0], final[0], true)).Measure = int(p.changedFor)
	}
	for len(added) > 0 {
		from, to := nextPair(p.base, removed, added)
		added = without(added, to)
		removed = without(removed, from)
		next := final
		if len(added) > 0 {
			next = replaced(p.base, from, to)
		}
		e.emit(p, next, balance.Even, balance.Low, e.reason(p, from, to, false)).Measure = int(p.changedFor)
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

func (e *rebalancer) reason(p *part, from, to *node, leadership bool) string {
	var what string
	switch m := p.changedFor; {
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
func (e *rebalancer) noteManual() {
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
