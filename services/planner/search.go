package planner

import (
	"cmp"
	"math"
	"slices"
)

// This file has the search that evens out one measure. It is a greedy local search: it takes the node that is furthest outside its
// band (see level), finds a step between that node and a partner that lowers their cost, applies the step, and repeats.

const (
	// moveOverheadBytes is what a move costs besides its bytes.
	moveOverheadBytes = 1 << 20
	// countCandidates is how many partitions are compared for a step that evens out a count, and weightCandidates for one that evens
	// out bytes or traffic. For the latter, the steps with weightPartners other nodes are compared too.
	countCandidates, weightCandidates, weightPartners = 12, 24, 3
	// Once countStep has looked at enoughSeen partitions, it settles for the candidates that it has, if there is any.
	enoughSeen = 200
	// A step must narrow the gap between two nodes by at least margin times the partition's weight. Otherwise a large partition would
	// move back and forth with the noise in the reports.
	margin = 0.2
)

// step takes the replica of partition out, or for a measure of leaders its leadership, from one node to another. If back is set, the
// step is an exchange: back goes the other way, so both nodes keep their counts.
type step struct {
	from, to  *node
	out, back *part
	score     float64
}

// search evens out one measure, and reports whether it changed anything. t is the topic for a measure per topic, and otherwise nil.
//
// Each step lowers the measure's cost, and raises the cost of no earlier measure (see harmsNothing). Steps of leaders move no replicas.
// So steps cannot undo each other for ever, and with constant load the searches end.
//
// With closely, the band is narrowed to closelyAt, and the measure counts as the last in priority.
func (e *rebalancer) search(m Measure, t *topic, closely bool) (changed bool) {
	s := searching{rebalancer: e, m: m, t: t, closely: closely, levels: make([]level, len(e.nodes)), tried: make([]bool, len(e.nodes))}
	e.searches++
	for _, n := range e.open {
		s.measure(n)
	}
	stuck := make([]bool, len(e.nodes))
	for e.work[m] > 0 {
		var worst *node
		most := epsilon
		for _, n := range e.open {
			if cost := s.levels[n.index].cost(0); cost > most && !stuck[n.index] {
				worst = n
				most = cost
			}
		}
		if worst == nil {
			break
		}
		best := s.bestStep(worst)
		if best.out == nil {
			stepped := s.stepViaThirdNode(worst)
			stuck[worst.index] = !stepped
			changed = changed || stepped
			e.leadersStuck = e.leadersStuck || (!stepped && m.ofLeaders() && m.isCount())
			continue
		}
		s.take(best.out, best.from, best.to)
		if best.back != nil {
			s.take(best.back, best.to, best.from)
		}
		changed = true
	}
	return changed
}

// searching is the state of one search.
type searching struct {
	*rebalancer
	m       Measure
	t       *topic
	closely bool
	// levels and tried are indexed by node.
	levels []level
	tried  []bool
}

// take applies a step to the working state.
func (s *searching) take(p *part, from, to *node) {
	if s.m.ofLeaders() {
		s.change(p, ledBy(p.at, to), s.m)
	} else {
		s.change(p, replaced(p.at, from, to), s.m)
	}
	s.measure(from)
	s.measure(to)
}

// measure refreshes a node's entry in levels.
func (s *searching) measure(n *node) {
	s.levels[n.index] = s.level(s.m, s.t, n)
	if s.closely {
		s.levels[n.index] = s.levels[n.index].within(closelyAt, s.noise(s.m))
	}
}

// stepViaThirdNode evens out a node's number of leaders in two steps, and reports whether it could. Two nodes of one rack usually have
// no partition in common, so no leadership can go directly from A to B. A then gives one to a node C, and C gives another to B.
// It stops once less than half of maxWork is left, which is kept for direct steps.
func (s *searching) stepViaThirdNode(n *node) bool {
	if !s.m.ofLeaders() || !s.m.isCount() {
		return false
	}
	for _, other := range s.open {
		from := n
		to := other
		if l := s.levels[n.index]; l.load < l.share {
			from = other
			to = n
		}
		if other == n || gain(&s.levels[from.index], &s.levels[to.index], 1) <= epsilon {
			continue
		}
		for _, via := range s.open {
			if s.work[s.m] < maxWork(s.m)/2 {
				return false
			}
			if via == from || via == to {
				continue
			}
			if first := s.countStep(from, via).out; first != nil {
				s.take(first, from, via)
				if second := s.countStep(via, to).out; second != nil {
					s.take(second, via, to)
					return true
				}
				s.take(first, via, from) // There is no second step, so the first is taken back.
			}
		}
	}
	return false
}

// bestStep returns a step that brings a node closer to its share; its partition is nil if there is none.
func (s *searching) bestStep(n *node) (best step) {
	clear(s.tried)
	gives := s.levels[n.index].load > s.levels[n.index].share
	for found := 0; s.work[s.m] > 0; {
		partner := s.nextPartner(n, gives)
		if partner == nil {
			break
		}
		from := n
		to := partner
		if !gives {
			from = partner
			to = n
		}
		var next step
		if s.m.isCount() {
			next = s.countStep(from, to)
		} else {
			next = s.weightStep(from, to)
		}
		if next.out == nil {
			*s.pair(from, to) = s.searches
			s.excludeUnrelated(n)
			continue
		}
		if best.out == nil || next.score > best.score {
			best = next
		}
		found++
		if found == weightPartners || s.m.isCount() {
			break
		}
	}
	return best
}

// pair returns the entry of noStepIn for steps from one node to another.
func (s *searching) pair(from, to *node) *uint32 {
	return &s.noStepIn[from.index*len(s.nodes)+to.index]
}

// excludeUnrelated rules out, for a measure of leaders, all nodes with which n has no partition in common: no leadership can move
// between n and them. In a large cluster they may be most nodes, and trying each would take a pass over the partitions.
// The pair (n, n) records that the current search has done this for n.
func (s *searching) excludeUnrelated(n *node) {
	if !s.m.ofLeaders() || *s.pair(n, n) == s.searches {
		return
	}
	known := make([]bool, len(s.nodes))
	_, size := s.list(n)
	for i := range size {
		if p := s.item(n, i); p.isOn(n) {
			for _, other := range p.at {
				known[other.index] = true
			}
		}
	}
	s.work[s.m] -= size
	for _, other := range s.open {
		if !known[other.index] || other == n {
			*s.pair(n, other) = s.searches
			*s.pair(other, n) = s.searches
		}
	}
}

// list returns the cursor and the length of the list in which a node's partitions are looked for: the topic's, or else its own.
func (s *searching) list(n *node) (cursor *int, size int) {
	if s.t != nil {
		return &s.t.cursor, len(s.t.parts)
	}
	return &n.cursor, len(n.parts)
}

func (s *searching) item(n *node, i int) *part {
	if s.t != nil {
		return &s.t.parts[i]
	}
	return n.parts[i]
}

// nextPartner returns the untried node that is furthest from its share in the other direction, or nil. Among equals it prefers the
// same rack, between whose nodes a copy is cheaper.
func (s *searching) nextPartner(n *node, gives bool) (best *node) {
	own := &s.levels[n.index]
	bestGap := 0.0
	copies := !s.m.ofLeaders()
	sameRackOnly := copies && (s.onePerRack || s.t != nil && s.t.fractions.onePerRack)
	fillingOnly := copies && s.filling && !n.Filling
	for _, other := range s.open {
		if other == n || s.tried[other.index] || (sameRackOnly && other.rack != n.rack) || (fillingOnly && !other.Filling) {
			continue
		}
		from := own
		to := &s.levels[other.index]
		pair := s.pair(n, other)
		if !gives {
			from, to, pair = to, from, s.pair(other, n)
		}
		if *pair == s.searches {
			continue
		}
		gap := (from.load - from.share) - (to.load - to.share)
		if other.rack == n.rack {
			gap *= 1 + epsilon
		}
		if gap > bestGap && s.isWorthTrying(own, from, to, gap) {
			best = other
			bestGap = gap
		}
	}
	s.work[s.m] -= len(s.open) / 8
	if best != nil {
		s.tried[best.index] = true
	}
	return best
}

// isWorthTrying reports whether two nodes are far enough apart to look for a step between them. own is the level of the node that is
// being evened out, and so either from or to.
func (s *searching) isWorthTrying(own, from, to *level, gap float64) bool {
	if s.m.isCount() {
		return gain(from, to, 1) > epsilon
	}
	return gap > (own.high-own.share)/4
}

// countStep returns a step that evens out a count, chosen among the next few partitions that may go. It prefers one that the plan moves
// anyway, then a follower, and then one of the topic's usual size, so that the bytes are evened out along with the count.
func (s *searching) countStep(from, to *node) (best step) {
	cursor, size := s.list(from)
	var bestRank stepRank
	for seen, found := 0, 0; seen < size && found < countCandidates && (found == 0 || seen < enoughSeen); seen++ {
		s.work[s.m]--
		*cursor++
		if *cursor >= size {
			*cursor = 0
		}
		p := s.item(from, *cursor)
		next := step{from: from, to: to, out: p}
		if !s.mayStep(s.m, p, from, to) || !s.harmsNothing(&next) {
			continue
		}
		found++
		rank := stepRank{price: s.price(p, from, to), bytesFromMean: math.Abs(float64(p.SizeBytes) - p.topic.meanBytes)}
		if !s.m.ofLeaders() {
			rank.price = float64(cmp.Compare(rank.price, 0)) // Only the sign counts, or the smallest partitions would always move.
			rank.copiesLeader = p.at[0] == from
		}
		if best.out == nil || rank.compare(bestRank) < 0 {
			best = next
			bestRank = rank
		}
	}
	return best
}

// stepRank orders the candidates of countStep, by its fields in this order. The lowest is the best.
type stepRank struct {
	price         float64
	copiesLeader  bool
	bytesFromMean float64
}

func (a stepRank) compare(b stepRank) int {
	return cmp.Or(cmp.Compare(a.price, b.price), preferTrue(!a.copiesLeader, !b.copiesLeader), cmp.Compare(a.bytesFromMean, b.bytesFromMean))
}

// weightStep returns the step or exchange that evens out bytes or traffic between two nodes with the most gain for its price.
// Moving a weight w narrows the gap between the nodes by 2w, so the partitions that weigh about half the gap are tried.
func (s *searching) weightStep(from, to *node) (best step) {
	source := &s.levels[from.index]
	target := &s.levels[to.index]
	gap := (source.load - source.share) - (target.load - target.share)
	outs := s.candidates(from, to)
	outs = slices.DeleteFunc(outs, func(c weighed) bool { return c.weight <= 0 })
	if len(outs) > weightCandidates {
		s.work[s.m] -= 8 * len(outs)
		slices.SortFunc(outs, func(a, b weighed) int { return cmp.Compare(math.Abs(a.weight-gap/2), math.Abs(b.weight-gap/2)) })
		outs = outs[:weightCandidates]
	}
	if len(outs) == 0 {
		return best
	}
	backs := append(s.candidates(to, from), weighed{}) // The empty candidate stands for a step without an exchange.
	s.work[s.m] -= len(outs) * len(backs)
	for _, out := range outs {
		for _, back := range backs {
			net := out.weight - back.weight
			if net <= 0 || math.Abs(gap-2*net) > gap-margin*out.weight {
				continue
			}
			next := step{from: from, to: to, out: out.part, back: back.part}
			next.score = gain(source, target, net) / (max(out.price+back.price, 0) + s.overhead())
			if next.score > best.score && s.harmsNothing(&next) {
				best = next
			}
		}
	}
	return best
}

// weighed is a partition that may take a step.
type weighed struct {
	part          *part
	weight, price float64
}

func (s *searching) candidates(from, to *node) (found []weighed) {
	s.work[s.m] -= len(from.parts)
	for _, p := range from.parts {
		if s.mayStep(s.m, p, from, to) {
			found = append(found, weighed{p, p.weight(s.m), s.price(p, from, to)})
		}
	}
	return found
}

func (s *searching) overhead() float64 {
	if s.m.ofLeaders() {
		return 1
	}
	return moveOverheadBytes
}

// price is what a step adds to the plan: bytes to copy, or changes of leader. It is negative if the step takes one back.
func (s *searching) price(p *part, from, to *node) float64 {
	if s.m.ofLeaders() {
		return p.leaderPrice(to) - p.leaderPrice(from)
	}
	copies := 0.0
	if !slices.Contains(p.base, to) {
		copies++
	}
	if !slices.Contains(p.base, from) {
		copies--
	}
	return copies * (float64(p.CopyBytes()) + moveOverheadBytes)
}

// leaderPrice is the price of making n the preferred leader: 0 if it is that already, and otherwise 1. It is 2 for a replica that lacks
// the records which are in the remote tier, as a new replica will, because lagging consumers would then have to read from that tier.
func (p *part) leaderPrice(n *node) float64 {
	switch {
	case n == p.base[0]:
		return 0
	case slices.Contains(p.WithoutHistory, n.ID) || (p.RemoteBytes > 0 && !slices.Contains(p.base, n)):
		return 2
	}
	return 1
}

// harmsNothing reports whether a step raises the cost of no measure that comes before the one being evened out.
func (s *searching) harmsNothing(st *step) bool {
	earlier := s.m
	if s.closely {
		earlier = MeasureCount
	}
	for m := range earlier {
		isUnaffected := s.m.ofLeaders() && !m.ofLeaders() // A change of leader moves no replica.
		isUnknown := !m.isCount() && !s.measured
		if isUnaffected || isUnknown {
			continue
		}
		out := carried(m, st.out, st.from)
		back := carried(m, st.back, st.to)
		if m.perTopic() && st.back != nil && st.back.topic != st.out.topic {
			if s.harms(m, st.out.topic, st, out) || s.harms(m, st.back.topic, st, -back) {
				return false
			}
		} else if s.harms(m, st.out.topic, st, out-back) {
			return false
		}
	}
	return true
}

// harms reports whether the cost of measure m rises if an amount of it goes from st.from to st.to.
func (s *searching) harms(m Measure, t *topic, st *step, amount float64) bool {
	if amount == 0 {
		return false
	}
	s.work[s.m] -= 4
	from := s.level(m, t, st.from)
	to := s.level(m, t, st.to)
	if m == LeaderTraffic && !s.m.ofLeaders() {
		// A replica may take its leadership along unless that makes a skew. The steps for leaders come later, and mend the rest.
		from = from.within(startAt, s.noise(m))
		to = to.within(startAt, s.noise(m))
	}
	return gain(&from, &to, amount) < -epsilon
}

// carried is how much of a measure leaves a node with a partition, which may be nil.
func carried(m Measure, p *part, from *node) float64 {
	if p == nil || (m.ofLeaders() && p.at[0] != from) {
		return 0
	}
	return p.weight(m)
}
