package planner

import (
	"math"
	"slices"

	"chancery.example/chancery.git/services/extensions/balance"
)

// Measure is a kind of load of which each node should have its share, such as replicas or stored bytes.
type Measure int

// The measures, by priority: a step that evens out one measure must not make an earlier one worse (see harmsNothing).
// TopicReplicas and TopicLeaders are counted for each topic separately, AllReplicas and AllLeaders over all topics.
const (
	LeaderTraffic Measure = iota
	TopicReplicas
	AllReplicas
	Bytes
	// Traffic is what a replica costs whether it leads or not: all writes, and its part of the reads.
	Traffic
	TopicLeaders
	AllLeaders
	// MeasureCount is the number of measures.
	MeasureCount
)

// Measures is a set of measures.
type Measures uint8

const (
	allMeasures    Measures = 1<<MeasureCount - 1
	leaderMeasures Measures = 1<<LeaderTraffic | 1<<TopicLeaders | 1<<AllLeaders
)

// Has reports whether a measure is in the set.
func (s Measures) Has(m Measure) bool { return s&(1<<m) != 0 }

func (m Measure) ofLeaders() bool { return leaderMeasures.Has(m) }
func (m Measure) perTopic() bool  { return m == TopicReplicas || m == TopicLeaders }
func (m Measure) isCount() bool   { return m.perTopic() || m == AllReplicas || m == AllLeaders }

// amounts has a figure for each Measure. The entries of the measures per topic are unused.
type amounts [MeasureCount]float64

func loadOf(a *amounts) balance.Load {
	return balance.Load{
		Replicas: int(math.Round(a[AllReplicas])), Leaders: int(math.Round(a[AllLeaders])),
		Bytes: int64(math.Round(a[Bytes])), LeaderBytesPerSec: max(math.Round(a[LeaderTraffic]), 0),
	}
}

const (
	// A measure is skewed when a node is further from its share than startAt, and is then evened out to within stopAt. With a share of
	// 100 GB, evening out starts above 120 GB and aims for 92 to 108 GB. stopAt is a little under a tenth, so that the result is still
	// within a tenth after the figures have drifted.
	startAt = 0.2
	stopAt  = 0.08
	// closelyAt is a narrower band for the leaders' traffic. It is used when the numbers of leaders cannot be evened out otherwise; see sweep.
	closelyAt = 0.03
	// A partition with less than this part of the mean traffic counts as idle, so that its leader is free to move.
	idleBelow = 0.01
	// Counts do not drift, so they are evened out more closely.
	stopCountsAt = 0.02
	// minCountSkew is the difference in replicas or leaders that is never a skew.
	minCountSkew = 2
	// A difference in bytes or traffic is noise, and never worth a move, if it is below the least skew (minSkew) divided by noiseDivisor.
	noiseDivisor = 1024
	// epsilon absorbs the rounding of sums.
	epsilon = 1e-6
)

// weight is what one replica of the partition, or for a measure of leaders its leader, adds to the load of a node.
func (p *part) weight(m Measure) float64 {
	switch m {
	case Bytes:
		return float64(p.SizeBytes)
	case Traffic:
		return p.InBytesPerSec + p.OutBytesPerSec/float64(len(p.at))
	case LeaderTraffic:
		return p.traffic
	default:
		return 1
	}
}

// countOn returns the topic's replicas or leaders on a node.
func (t *topic) countOn(m Measure, n *node) float64 {
	if t.counts != nil {
		if m == TopicLeaders {
			return float64(t.counts[n.index].leaders)
		}
		return float64(t.counts[n.index].replicas)
	}
	count := 0.0
	for i := range t.parts {
		if p := &t.parts[i]; p.at[0] == n || (m == TopicReplicas && p.isOn(n)) {
			count++
		}
	}
	return count
}

// level is a node's load in one measure, and the band around its share in which that counts as even.
type level struct{ load, share, low, high float64 }

// level returns an open node's level. t matters only for the measures per topic.
func (pl *planner) level(m Measure, t *topic, n *node) level {
	l := level{load: n.load[m], share: n.share[m]}
	slack := 0.0
	switch m {
	case TopicReplicas:
		l.load = t.countOn(m, n)
		l.share = t.openReplicas * t.fractions.ofCount[n.index]
	case TopicLeaders:
		l.load = t.countOn(m, n)
		l.share = t.openLeaders / float64(len(pl.open))
	case AllReplicas, AllLeaders:
		slack = stopCountsAt * l.share
	default:
		return l.within(stopAt, pl.noise(m))
	}
	// The band of a count has whole numbers, and includes both neighbours of the share: with a share of 2.4, both 2 and 3 are even.
	l.low = min(math.Floor(l.share+epsilon), math.Ceil(l.share-slack))
	l.high = max(math.Ceil(l.share-epsilon), math.Floor(l.share+slack))
	return l
}

// within returns the level with a band of part times the share on either side of the share, or of noise if that is wider.
func (l level) within(part, noise float64) level {
	slack := max(part*l.share, noise)
	l.low = l.share - slack
	l.high = l.share + slack
	return l
}

// cost is the squared distance of the load from the band, after a change of the load. Because of the square, one node that is far
// outside the band costs more than several that are a little outside.
func (l *level) cost(change float64) float64 {
	excess := max(l.low-l.load-change, l.load+change-l.high, 0)
	return excess * excess
}

// gain is by how much the cost falls if an amount goes from one node to another.
func gain(from, to *level, amount float64) float64 {
	return from.cost(0) + to.cost(0) - from.cost(-amount) - to.cost(amount)
}

func (pl *planner) noise(m Measure) float64 { return pl.minSkew(m) / noiseDivisor }

// minSkew is the distance from its share up to which a node is never skewed, however small the share is.
func (pl *planner) minSkew(m Measure) float64 {
	switch {
	case m.isCount():
		return minCountSkew
	case m == Bytes:
		return pl.settings.MinImbalanceBytes
	}
	return pl.settings.MinImbalanceBytesPerSec
}

// fractions says which fraction of the replicas each open node should hold, for all topics with one replication factor.
// The factor matters because a rack can hold only so many replicas of a partition; see nodeFractions.
type fractions struct {
	// Both are indexed by node.index. ofCount treats all nodes as equal, and ofBytes weighs them by the size of their disks.
	ofCount, ofBytes []float64
	// largest is the maximum of ofCount.
	largest float64
	// onePerRack means that there are as many racks with open nodes as replicas, so each rack should hold one replica of each partition.
	onePerRack bool
	// totals is the load of those topics on open nodes.
	totals amounts
}

// computeShares sets each open node's share of what all open nodes hold together. Leaders and their traffic are divided equally.
// Replicas, bytes and traffic are summed up for each replication factor, and divided by the fractions for that factor.
func (pl *planner) computeShares() {
	var byFactor []*fractions
	var leaders amounts
	for i := range pl.topics {
		t := &pl.topics[i]
		if len(t.parts) == 0 {
			continue
		}
		factor := len(t.parts[0].at)
		for len(byFactor) <= factor {
			byFactor = append(byFactor, nil)
		}
		if byFactor[factor] == nil {
			byFactor[factor] = pl.fractionsFor(factor)
		}
		t.fractions = byFactor[factor]
		t.addTotals(&leaders)
	}
	for _, n := range pl.open {
		n.share = amounts{AllLeaders: leaders[AllLeaders] / float64(len(pl.open)), LeaderTraffic: leaders[LeaderTraffic] / float64(len(pl.open))}
		for _, f := range byFactor {
			if f != nil {
				n.share[AllReplicas] += f.ofCount[n.index] * f.totals[AllReplicas]
				n.share[Traffic] += f.ofCount[n.index] * f.totals[Traffic]
				n.share[Bytes] += f.ofBytes[n.index] * f.totals[Bytes]
			}
		}
	}
}

// addTotals recounts the topic's replicas and leaders on open nodes. It adds their load to the totals of its fractions, and to leaders.
func (t *topic) addTotals(leaders *amounts) {
	t.openReplicas = 0
	t.openLeaders = 0
	for i := range t.parts {
		p := &t.parts[i]
		open := 0.0
		for _, n := range p.at {
			if n.open {
				open++
			}
		}
		t.openReplicas += open
		for _, m := range [...]Measure{AllReplicas, Bytes, Traffic} {
			t.fractions.totals[m] += open * p.weight(m)
		}
		if p.at[0].open {
			t.openLeaders++
			leaders[AllLeaders]++
			leaders[LeaderTraffic] += p.weight(LeaderTraffic)
		}
	}
}

func (pl *planner) fractionsFor(factor int) *fractions {
	f := &fractions{ofCount: pl.nodeFractions(factor, func(*node) float64 { return 1 }), onePerRack: factor == pl.openRacks}
	f.ofBytes = f.ofCount
	sized := true
	for _, n := range pl.open {
		f.largest = max(f.largest, f.ofCount[n.index])
		sized = sized && len(n.dirs) > 0
	}
	if sized {
		f.ofBytes = pl.nodeFractions(factor, (*node).capacity)
	}
	return f
}

// nodeFractions returns the fraction of a partition's replicas that each open node should hold on average, indexed by node.index.
// The fractions add up to 1. They are proportional to the nodes' weights, as far as the racks allow:
//   - With at least as many racks as replicas, no rack holds more than one replica.
//   - With fewer racks, each rack holds at least one replica, and no more than it has nodes.
//
// For example, take a factor of 3 and equal nodes in racks of 2, 2 and 1. Each rack holds one replica, so the node that is alone in
// its rack gets 1/3, and the others get 1/6 each.
func (pl *planner) nodeFractions(factor int, weight func(*node) float64) []float64 {
	rackWeights := make([]float64, pl.rackCount)
	rackNodes := make([]float64, pl.rackCount)
	lightest := math.Inf(1)
	for _, n := range pl.open {
		rackWeights[n.rack] += weight(n)
		rackNodes[n.rack]++
		lightest = min(lightest, weight(n))
	}
	// replicasIn is how many replicas a rack holds if each unit of weight gets perWeight replicas, within the rack's limits.
	replicasIn := func(rack int, perWeight float64) float64 {
		if factor <= pl.openRacks {
			return min(perWeight*rackWeights[rack], 1)
		}
		return min(max(perWeight*rackWeights[rack], 1), rackNodes[rack])
	}
	// Bisection finds the perWeight at which all racks together hold factor replicas. Their total never falls as perWeight rises,
	// and at 1/lightest every rack has reached its upper limit.
	const bisections = 64
	low := 0.0
	high := 1 / lightest
	total := 0.0
	for range bisections {
		middle := (low + high) / 2
		total = 0
		for rack := range rackWeights {
			total += replicasIn(rack, middle)
		}
		if total < float64(factor) {
			low = middle
		} else {
			high = middle
		}
	}
	// A rack's fraction is divided among its nodes by their weights.
	byNode := make([]float64, len(pl.nodes))
	for _, n := range pl.open {
		byNode[n.index] = replicasIn(n.rack, high) / total * weight(n) / rackWeights[n.rack]
	}
	return byNode
}

// anyLevel reports whether a test holds for the level of some open node in a topic. If every node's share of the topic is below one
// replica, a node that holds none is within its band. Only the nodes that hold the topic are then tested, so a small topic costs little
// however many nodes there are.
func (pl *planner) anyLevel(m Measure, t *topic, test func(level) bool) bool {
	if len(t.parts) < 2 {
		return false
	}
	if t.counts != nil || t.openReplicas*t.fractions.largest >= 1-epsilon {
		return slices.ContainsFunc(pl.open, func(n *node) bool { return test(pl.level(m, t, n)) })
	}
	for i := range t.parts {
		for _, n := range t.parts[i].at {
			if n.open && test(pl.level(m, t, n)) {
				return true
			}
		}
	}
	return false
}

// skewed returns the measures in which some node is far enough from its share to start evening out.
func (pl *planner) skewed() (set Measures) {
	for m := range MeasureCount {
		if pl.isSkewed(m) {
			set |= 1 << m
		}
	}
	return set
}

func (pl *planner) isSkewed(m Measure) bool {
	far := func(l level) bool { return math.Abs(l.load-l.share) > max(startAt*l.share, pl.minSkew(m))+epsilon }
	if m.perTopic() {
		for i := range pl.topics {
			if pl.anyLevel(m, &pl.topics[i], far) {
				return true
			}
		}
		return false
	}
	// Bytes and traffic are skewed only by a node above its share. The loop goes on after one, so that each oversized partition is noted.
	skewed := false
	for _, n := range pl.open {
		switch l := pl.level(m, nil, n); {
		case !far(l):
		case m.isCount():
			return true
		case pl.measured && l.load > l.share && !pl.isOutweighed(m, n, l):
			skewed = true
		}
	}
	return skewed
}

// isOutweighed reports whether a node is above its share because of one oversized partition, and has little else to give up. Moving
// that partition would only overload another node. An oversized partition is noted as an obstacle, whatever the result is.
func (pl *planner) isOutweighed(m Measure, n *node, l level) bool {
	var heaviest *part
	for _, p := range n.parts {
		addsLoad := p.at[0] == n || (!m.ofLeaders() && p.isOn(n))
		if addsLoad && (heaviest == nil || p.weight(m) > heaviest.weight(m)) {
			heaviest = p
		}
	}
	if heaviest == nil || heaviest.weight(m) <= (1+startAt)*l.share {
		return false
	}
	goal := balance.Even
	what := "traffic"
	if m == LeaderTraffic {
		goal = balance.Leaders
	}
	if m == Bytes {
		what = "bytes"
	}
	pl.obstacles.add(goal, balance.Oversized, heaviest,
		"one partition has more "+what+" than a node's share; only more partitions or other keys can spread that")
	return l.load-heaviest.weight(m) <= startAt*l.share
}
