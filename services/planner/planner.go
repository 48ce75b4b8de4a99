package planner

import (
	"cmp"
	"slices"
	"strconv"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// planner is the working state of one pool's plan: the cluster as it will be after the moves planned so far.
type planner struct {
	cluster  *Cluster
	settings Settings
	options  poolOptions
	pool     nodepool.Name
	// workShare is the pool's part of maxWork, so that a round takes no longer with many pools.
	workShare float64
	// reserved is shared with the planners of the other pools.
	reserved map[*Dir]*reservation

	nodes []*node
	byID  map[int32]*node
	// open are the nodes that may receive the replicas of some topic, in openRacks different racks.
	open                 []*node
	rackCount, openRacks int
	topics               []topic
	parts                []part
	// measured means that all open nodes have reported their load. Otherwise only counts are evened out.
	measured bool
	// holdReason is why spreading over racks and evening out have to wait, or "".
	holdReason string

	// waits is the Move.Waits of the current stage.
	waits string
	out   outcome
	// obstacles are the reasons why goals cannot be reached. rackLosses are the drains that are possible only with fewer racks.
	obstacles, rackLosses obstacles
	// withoutAdvice skips the stages whose moves could not start.
	withoutAdvice bool
	// evened means that a stage has found moves for evenness. Later stages then look for none.
	evened bool
}

type poolOptions struct {
	Options
	PoolOptions
}

// outcome is a pool's part of a Decision.
type outcome struct {
	PoolDecision
	Moves        []balance.Move
	ShortOfRacks int
	Relieving    []uuid.UUID
}

// node is a Node in the working state.
type node struct {
	*Node
	// index is the position in planner.nodes, and rack the number of the node's rack.
	index, rack int
	// open means that a move may bring replicas to the node now. dead means that it has been down for Settings.RebuildDelay.
	open, dead bool
	dirs       []*dir
	// now is what the node holds before the plan.
	now balance.Load
	// load is what the node holds after the moves planned so far, and share what it should hold.
	load, share amounts
	// parts has every partition that the node holds, and some that the plan has taken off it. A search goes on through them from cursor.
	parts  []*part
	cursor int
}

// denseFrom is the number of partitions from which a topic keeps counts for each node. Smaller topics are counted when needed,
// because a cluster may have as many topics as partitions.
const denseFrom = 8

// topicCount is how many replicas and preferred leaders of one topic a node has.
type topicCount struct{ replicas, leaders int32 }

// topic is a Topic in the working state.
type topic struct {
	*Topic
	parts []part
	// counts is indexed by node.index. It is nil for a topic with fewer than denseFrom partitions.
	counts    []topicCount
	meanBytes float64
	// computeShares sets fractions, and counts the topic's replicas and leaders that are on open nodes.
	fractions                 *fractions
	openReplicas, openLeaders float64
	// cursor is where in parts a search goes on.
	cursor int
}

// part is a Partition in the working state.
type part struct {
	*Partition
	topic *topic
	index int32
	// at are the nodes of the replicas in the working state, the preferred leader first. The slice is replaced, and never changed in place.
	// base is what at was after the plan's last move of this partition. The two differ only during a search, whose steps are no moves yet.
	at, base []*node
	// reserved are the directories of the replicas that the plan adds.
	reserved []*dir
	// planned means that the plan has a move for it, after which evening out may only choose its leader.
	planned bool
	// renewing means that the plan removes a lost replica, which only a later plan can add again.
	renewing bool
	// movable means that evening out may move the partition.
	movable bool
	// changedFor is the measure for which a search has first changed the partition; MeasureCount if none has.
	changedFor Measure
	// resting and traffic are kept here because a search reads them for every candidate.
	resting bool
	traffic float64
}

func newPlanner(c *Cluster, s Settings, o poolOptions, reserved map[*Dir]*reservation) *planner {
	pl := &planner{cluster: c, settings: s, options: o, reserved: reserved, byID: make(map[int32]*node, len(c.Nodes)), measured: true}
	racks := map[string]int{}
	openRacks := map[string]bool{}
	for i := range c.Nodes {
		in := &c.Nodes[i]
		if _, known := racks[in.Rack]; !known {
			racks[in.Rack] = len(racks)
		}
		n := pl.addNode(in, racks[in.Rack])
		if n.open {
			pl.open = append(pl.open, n)
			openRacks[in.Rack] = true
			pl.measured = pl.measured && len(in.Dirs) > 0
		}
	}
	pl.rackCount = len(racks)
	pl.openRacks = len(openRacks)
	pl.addTopics()
	pl.holdReason = pl.whyHold()
	pl.out.Held = pl.holdReason != ""
	return pl
}

func (pl *planner) addNode(in *Node, rack int) *node {
	n := &node{
		Node: in, index: len(pl.nodes), rack: rack,
		open: CheckEligible(in, nil, ForMove()) == nil, dead: in.Down && in.For >= pl.settings.RebuildDelay,
	}
	for i := range in.Dirs {
		if d := &in.Dirs[i]; d.TotalBytes > 0 {
			pl.reserved[d] = cmp.Or(pl.reserved[d], &reservation{})
			n.dirs = append(n.dirs, &dir{Dir: d, reservation: pl.reserved[d], node: n, forecast: pl.settings.DiskForecast.Seconds()})
		}
	}
	pl.nodes = append(pl.nodes, n)
	pl.byID[in.ID] = n
	return n
}

// survey sums up the partitions. It also adds the nodes that the input lacks, as down and in a rack of their own.
func (pl *planner) survey() (partitions, replicas int, traffic float64) {
	for i := range pl.cluster.Topics {
		for j := range pl.cluster.Topics[i].Partitions {
			p := &pl.cluster.Topics[i].Partitions[j]
			partitions++
			replicas += len(p.Replicas)
			traffic += p.InBytesPerSec + p.OutBytesPerSec
			for _, id := range p.Replicas {
				if pl.byID[id] == nil {
					pl.addNode(new(UnregisteredNode(id)), pl.rackCount)
					pl.rackCount++
				}
			}
		}
	}
	return partitions, replicas, traffic
}

func (pl *planner) addTopics() {
	partitions, replicas, traffic := pl.survey()
	idle := idleBelow * traffic / float64(max(partitions, 1))
	pl.topics = make([]topic, len(pl.cluster.Topics))
	pl.parts = make([]part, 0, partitions)
	lists := make([]*node, 0, replicas) // One allocation backs the replica lists of all partitions.
	for i := range pl.topics {
		t := &pl.topics[i]
		t.Topic = &pl.cluster.Topics[i]
		if len(t.Partitions) >= denseFrom {
			t.counts = make([]topicCount, len(pl.nodes))
		}
		first := len(pl.parts)
		for j := range t.Partitions {
			in := &t.Partitions[j]
			start := len(lists)
			for _, id := range balance.Settled(in.Replicas, in.Removing) {
				lists = append(lists, pl.byID[id])
			}
			if len(lists) == start {
				continue
			}
			at := slices.Clip(lists[start:])
			p := part{Partition: in, topic: t, index: int32(j), at: at, base: at, resting: in.Resting || in.Mark != nil}
			p.traffic = in.InBytesPerSec + in.OutBytesPerSec
			if p.traffic < idle {
				p.traffic = 0
			}
			pl.parts = append(pl.parts, p)
			pl.addPart(&pl.parts[len(pl.parts)-1])
			t.meanBytes += float64(in.SizeBytes) / float64(len(t.Partitions))
		}
		t.parts = pl.parts[first:]
	}
}

func (pl *planner) addPart(p *part) {
	p.count(1)
	for _, n := range p.at {
		n.parts = append(n.parts, p)
	}
	for i, id := range p.Replicas {
		n := pl.byID[id]
		n.now.Replicas++
		if !slices.Contains(p.Adding, id) {
			n.now.Bytes += p.SizeBytes
		}
		if i == 0 {
			n.now.Leaders++
			n.now.LeaderBytesPerSec += p.InBytesPerSec + p.OutBytesPerSec
		}
		p.occupy(n)
	}
}

// count adds the partition to its nodes' loads, or with -1 takes it off.
func (p *part) count(sign int32) {
	for i, n := range p.at {
		for _, m := range [...]Measure{AllReplicas, Bytes, Traffic, AllLeaders, LeaderTraffic} {
			if i == 0 || !m.ofLeaders() {
				n.load[m] += float64(sign) * p.weight(m)
			}
		}
		if counts := p.topic.counts; counts != nil {
			counts[n.index].replicas += sign
			if i == 0 {
				counts[n.index].leaders += sign
			}
		}
	}
}

// assign gives the partition other replicas in the working state.
func (p *part) assign(to []*node) {
	for _, n := range p.at {
		if !slices.Contains(to, n) {
			p.vacate(n)
		}
	}
	for _, n := range to {
		if !p.isOn(n) {
			p.reserve(n)
			n.parts = append(n.parts, p)
		}
	}
	p.count(-1)
	p.at = to
	p.count(1)
}

// move assigns other replicas, and adds that to the plan.
func (pl *planner) move(p *part, to []*node, goal balance.Goal, urgency balance.Urgency, reason string) {
	p.assign(to)
	pl.emit(p, to, goal, urgency, reason)
}

// emit adds the move from the partition's base to the plan.
func (pl *planner) emit(p *part, to []*node, goal balance.Goal, urgency balance.Urgency, reason string) *balance.Move {
	m := balance.Move{Topic: p.topic.Name, Partition: p.index, From: ids(p.base), To: ids(to), Goal: goal, Urgency: urgency, Reason: reason}
	m.Waits = pl.waits
	m.Measure = int(MeasureCount)
	if _, copies := m.Target(); copies {
		m.Bytes = p.CopyBytes()
	}
	p.base = to
	p.planned = true
	pl.out.Moves = append(pl.out.Moves, m)
	return &pl.out.Moves[len(pl.out.Moves)-1]
}

func (p *part) String() string { return p.topic.Name + "-" + strconv.Itoa(int(p.index)) }

func (p *part) isOn(n *node) bool { return slices.Contains(p.at, n) }

// isReassignedByOther reports whether a tool other than the balancer is reassigning the partition.
func (p *part) isReassignedByOther() bool { return p.IsReassigning() && p.Mark == nil }

// willBeInSync reports whether a replica is in sync, or will be when the move that adds it has ended.
func (p *part) willBeInSync(n *node) bool {
	return !n.Down && (slices.Contains(p.ISR, n.ID) || slices.Contains(p.Adding, n.ID) || !slices.Contains(p.Replicas, n.ID))
}

func (p *part) isHealthy() bool {
	return p.Leader >= 0 && !p.isReassignedByOther() && !slices.ContainsFunc(p.at, func(n *node) bool { return !p.willBeInSync(n) })
}

func ids(nodes []*node) []int32 {
	out := make([]int32, len(nodes))
	for i, n := range nodes {
		out[i] = n.ID
	}
	return out
}

// replaced returns a copy of the list with another node in one's place.
func replaced(list []*node, from, to *node) []*node {
	list = slices.Clone(list)
	list[slices.Index(list, from)] = to
	return list
}

// without returns a copy of the list that lacks a node.
func without(list []*node, n *node) []*node {
	return slices.DeleteFunc(slices.Clone(list), func(other *node) bool { return other == n })
}

// ledBy returns a copy of the list in which a node has changed places with the first.
func ledBy(list []*node, leader *node) []*node {
	list = slices.Clone(list)
	i := slices.Index(list, leader)
	list[0], list[i] = list[i], list[0]
	return list
}

// inRack reports whether a node of the list, other than except, is in a rack.
func inRack(list []*node, rack int, except *node) bool {
	return slices.ContainsFunc(list, func(n *node) bool { return n.rack == rack && n != except })
}

func racksOf(list []*node) (count int) {
	for i, n := range list {
		if !inRack(list[:i], n.rack, nil) {
			count++
		}
	}
	return count
}

// keepsRacks reports whether replacing a replica leaves the partition in at least as many racks.
func keepsRacks(list []*node, from, to *node) bool {
	return !inRack(list, to.rack, from) || inRack(list, from.rack, from)
}
