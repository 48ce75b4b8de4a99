package planner

import (
	"math"
	"slices"

	"chancery.example/chancery.git/services/extensions/balance"
)

// Measure is something of which each node should have its share.
type Measure int

// The measures, by priority.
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

// amounts has a figure for each measure but those per topic.
type amounts [MeasureCount]float64

func loadOf(a *amounts) balance.Load {
	return balance.Load{
		Replicas: int(math.Round(a[AllReplicas])), Leaders: int(math.Round(a[AllLeaders])),
		Bytes: int64(math.Round(a[Bytes])), LeaderBytesPerSec: max(math.Round(a[LeaderTraffic]), 0),
	}
}

const (
	// A measure is skewed when a node is further from its share than startAt, and is then evened out to within stopAt. That is a
	// little under a tenth, so that the result is still within a tenth after the figures have drifted.
	startAt = 0.2
	stopAt  = 0.08
	// Leaders' traffic is evened out to within closelyAt if that leaves room for evening out their number.
	closelyAt = 0.03
	// A partition with less than this part of the mean traffic counts as idle, so that its leader is free to move.
	idleBelow = 0.01
	// Counts do not drift, so they are evened out more closely.
	stopCountsAt = 0.02
	// minCountSkew is the difference in replicas or leaders that is never a skew.
	minCountSkew = 2
	// noiseDivisor gives the difference in bytes or traffic that is never worth a move, from the one that starts evening out.
	noiseDivisor = 1024
	// epsilon absorbs the rounding of sums.
	epsilon = 1e-6
)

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
			return float64(t.counts[n.index][1])
		}
		return float64(t.counts[n.index][0])
	}
	count := 0.0
	for i := range t.parts {
		if p := &t.parts[i]; p.at[0] == n || m == TopicReplicas && p.isOn(n) {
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
		l.share = t.totals[0] * t.fractions.ofCount[n.index]
	case TopicLeaders:
		l.load = t.countOn(m, n)
		l.share = t.totals[1] / float64(len(pl.open))
	case AllReplicas, AllLeaders:
		slack = stopCountsAt * l.share
	default:
		return l.within(stopAt, pl.noise(m))
	}
	l.low = min(math.Floor(l.share+epsilon), math.Ceil(l.share-slack))
	l.high = max(math.Ceil(l.share-epsilon), math.Floor(l.share+slack))
	return l
}

// within returns the level with a band of another width. That is never narrower than the noise.
func (l level) within(part, noise float64) level {
	slack := max(part*l.share, noise)
	l.low = l.share - slack
	l.high = l.share + slack
	return l
}

// cost is the square of the distance from the band, after a change of the load.
func (l *level) cost(change float64) float64 {
	excess := max(l.low-l.load-change, l.load+change-l.high, 0)
	return excess * excess
}

// gain is by how much the cost falls if an amount goes from one node to another.
func gain(from, to *level, amount float64) float64 {
	return from.cost(0) + to.cost(0) - from.cost(-amount) - to.cost(amount)
}

func (pl *planner) noise(m Measure) float64 { return pl.minSkew(m) / noiseDivisor }

func (pl *planner) minSkew(m Measure) float64 {
	switch {
	case m.isCount():
		return minCountSkew
	case m == Bytes:
		return pl.settings.MinImbalanceBytes
	}
	return pl.settings.MinImbalanceBytesPerSec
}

// fractions are the open nodes' parts of the replicas of topics with one replication factor, by the index of the node.
type fractions struct {
	ofCount, ofBytes []float64
	largest          float64
	// rigid means that each rack holds exactly one replica of each partition.
	rigid bool
	// totals is the load of those topics on open nodes.
	totals amounts
}

// computeShares divides what the open nodes hold among them.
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

func (t *topic) addTotals(leaders *amounts) {
	t.totals = [2]float64{}
	for i := range t.parts {
		p := &t.parts[i]
		open := 0.0
		for _, n := range p.at {
			if n.open {
				open++
			}
		}
		t.totals[0] += open
		for _, m := range [...]Measure{AllReplicas, Bytes, Traffic} {
			t.fractions.totals[m] += open * p.weight(m)
		}
		if p.at[0].open {
			t.totals[1]++
			leaders[AllLeaders]++
			leaders[LeaderTraffic] += p.weight(LeaderTraffic)
		}
	}
}

func (pl *planner) fractionsFor(factor int) *fractions {
	f := &fractions{ofCount: pl.divide(factor, func(*node) float64 { return 1 }), rigid: factor == pl.openRacks}
	f.ofBytes = f.ofCount
	sized := true
	for _, n := range pl.open {
		f.largest = max(f.largest, f.ofCount[n.index])
		sized = sized && len(n.dirs) > 0
	}
	if sized {
		f.ofBytes = pl.divide(factor, (*node).capacity)
	}
	return f
}

// divide returns the open nodes' parts of a partition's replicas, in proportion to their weights as far as racks allow. With enough
// racks, none holds more than one replica. With fewer, each holds at least one. So a node alone in its rack may have a larger part.
func (pl *planner) divide(factor int, weight func(*node) float64) []float64 {
	weights := make([]float64, pl.rackCount)
	sizes := make([]float64, pl.rackCount)
	lightest := math.Inf(1)
	for _, n := range pl.open {
		weights[n.rack] += weight(n)
		sizes[n.rack]++
		lightest = min(lightest, weight(n))
	}
	held := func(rack int, perWeight float64) float64 {
		if factor <= pl.openRacks {
			return min(perWeight*weights[rack], 1)
		}
		return min(max(perWeight*weights[rack], 1), sizes[rack])
	}
	low := 0.0
	high := 1 / lightest
	total := 0.0
	for range 64 {
		middle := (low + high) / 2
		total = 0
		for rack := range weights {
			total += held(rack, middle)
		}
		if total < float64(factor) {
			low = middle
		} else {
			high = middle
		}
	}
	parts := make([]float64, len(pl.nodes))
	for _, n := range pl.open {
		parts[n.index] = held(n.rack, high) / total * weight(n) / weights[n.rack]
	}
	return parts
}

// anyLevel reports whether a test holds for an open node's level in a topic. Where every share is below one, only the nodes that
// hold a part of the topic can be uneven, so a small topic costs little however many nodes there are.
func (pl *planner) anyLevel(m Measure, t *topic, test func(level) bool) bool {
	if len(t.parts) < 2 {
		return false
	}
	if t.counts != nil || t.totals[0]*t.fractions.largest >= 1-epsilon {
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

// isOutweighed reports whether a node is above its share because of one partition, and has little else to give up.
func (pl *planner) isOutweighed(m Measure, n *node, l level) bool {
	var heaviest *part
	for _, p := range n.parts {
		if (p.at[0] == n || !m.ofLeaders() && p.isOn(n)) && (heaviest == nil || p.weight(m) > heaviest.weight(m)) {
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
