// Package balance has the JSON of the balancer's reports and requests, to which fields may only be added, and the format of what it
// stores. Nearly everything imports it, so it must never plan: services/planner does.
package balance

import (
	"slices"

	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Goal is what a move is for.
type Goal string

// The goals, from the highest priority down.
const (
	Rebuild  Goal = "rebuild"
	Drain    Goal = "drain"
	Pool     Goal = "pool"
	Replicas Goal = "replicas"
	Racks    Goal = "racks"
	Disk     Goal = "disk"
	Leaders  Goal = "leaders"
	Even     Goal = "even"
)

// Goals lists the goals by priority.
func Goals() []Goal { return []Goal{Rebuild, Drain, Pool, Replicas, Racks, Disk, Leaders, Even} }

// Urgency decides how far a move may be slowed down for the sake of producers.
type Urgency string

// The levels of urgency. A reader takes one that it does not know for Normal.
const (
	// Low is for evening out.
	Low    Urgency = "low"
	Normal Urgency = "normal"
	// High is for a partition that cannot afford to lose another replica, and for a disk that is about to be full.
	High Urgency = "high"
)

// Move is one step for one partition. It adds or replaces one replica, removes some, reorders them, or changes one replica's directory.
type Move struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	// Dir is set for a move within a node. From and To are then equal.
	Dir     *DirMove `json:"dir,omitempty"`
	Goal    Goal     `json:"goal"`
	Urgency Urgency  `json:"urgency"`
	// Reason is a clause such as "node 4 is leaving".
	Reason string `json:"reason"`
	// Bytes is what it copies.
	Bytes int64 `json:"bytes"`
	// Waits, such as "balancer.mode is advise", says why it will not start when its turn comes.
	Waits string `json:"waits,omitempty"`
	// Measure is the planner.Measure that it evens out, or planner.MeasureCount unless the goal is Leaders or Even.
	Measure int `json:"-"`
}

// DirMove takes a node's replica to another of its directories.
type DirMove struct {
	Node int32 `json:"node"`
	// ID is the directory's id as text.
	ID   string `json:"id"`
	Path string `json:"path"`
}

// Directory returns the directory's id, which is zero if it is malformed.
func (d *DirMove) Directory() uuid.UUID {
	id, _ := uuid.Parse(d.ID)
	return id
}

// Target returns the node that receives a copy, if there is one.
func (m *Move) Target() (node int32, copies bool) {
	if m.Dir != nil {
		return m.Dir.Node, true
	}
	return firstNotIn(m.To, m.From)
}

// Source returns the node that loses a replica, if there is one.
func (m *Move) Source() (node int32, removes bool) {
	if m.Dir != nil {
		return m.Dir.Node, true
	}
	return firstNotIn(m.From, m.To)
}

func firstNotIn(list, other []int32) (int32, bool) {
	for _, id := range list {
		if !slices.Contains(other, id) {
			return id, true
		}
	}
	return -1, false
}

// Lack is the kind of an obstacle.
type Lack string

// The kinds of obstacles.
const (
	LackNode  Lack = "node"
	LackRack  Lack = "rack"
	LackSpace Lack = "space"
	// LackLeader means that partitions are offline, and are therefore left alone.
	LackLeader Lack = "leader"
	// Outage means that too many nodes are down to rebuild their replicas.
	Outage Lack = "outage"
	// Waiting passes by itself: a node is restarting, or another tool is reassigning the partition.
	Waiting Lack = "waiting"
	// Pinned means that a manual placement is in the way.
	Pinned Lack = "manual"
	// Oversized means that one partition outweighs a node's share.
	Oversized Lack = "oversized"
)

// Obstacle is something that keeps a goal from being reached. Partitions that have the same one share an entry.
type Obstacle struct {
	Goal Goal `json:"goal"`
	Lack Lack `json:"lack"`
	// Pool is that in which the goal cannot be reached. It is left out for the default one.
	Pool nodepool.Name `json:"pool,omitempty"`
	// Text says what is missing and what would help.
	Text string `json:"text"`
	// Partitions counts those affected, if it is about partitions. Examples names the first few, as "orders-3".
	Partitions int      `json:"partitions,omitempty"`
	Examples   []string `json:"examples,omitempty"`
}

// Load is what a node carries. Leaders and their traffic count for the preferred leader.
type Load struct {
	Replicas int   `json:"replicas"`
	Leaders  int   `json:"leaders"`
	Bytes    int64 `json:"bytes"`
	// LeaderBytesPerSec is what clients write to and read from the partitions that it leads.
	LeaderBytesPerSec float64 `json:"leader_bytes_per_sec"`
}

// NodeState is a node's part in the balance.
type NodeState string

// The states of a node. The first that applies is shown.
const (
	NodeLeaving  NodeState = "leaving"
	NodeDead     NodeState = "dead"
	NodeDown     NodeState = "down"
	NodeCordoned NodeState = "cordoned"
	NodeFilling  NodeState = "filling"
	NodeDemoted  NodeState = "demoted"
	NodeActive   NodeState = "active"
)

// NodeBalance is a node's load now, after the running and planned moves, and if all were even.
type NodeBalance struct {
	ID    int32     `json:"id"`
	Rack  string    `json:"rack,omitempty"`
	State NodeState `json:"state"`
	// Pool is left out for the default one.
	Pool nodepool.Name `json:"pool,omitempty"`
	// LeavingBy is the Change.By that marked it as leaving.
	LeavingBy string `json:"leaving_by,omitempty"`
	// Down is also set for a leaving node. Imagined nodes exist only in a preview.
	Down     bool `json:"down,omitempty"`
	Imagined bool `json:"imagined,omitempty"`
	// Now counts a replica that is being removed, and one that is being added. A leaving node is empty when Now.Replicas is 0.
	Now   Load `json:"now"`
	After Load `json:"after"`
	Share Load `json:"share"`
	// The sums over its directories are 0 if it has not reported them.
	TotalBytes int64 `json:"total_bytes"`
	FreeBytes  int64 `json:"free_bytes"`
}

// ShownState is State for people, who know a leaving node without replicas as drained.
func (n NodeBalance) ShownState() string {
	if n.State == NodeLeaving && n.Now.Replicas == 0 {
		return "drained"
	}
	return string(n.State)
}

// Plan is the output of the planner.
type Plan struct {
	Nodes []NodeBalance `json:"nodes"`
	// Moves are in the order in which they should start. Those of one partition follow from each other.
	Moves     []Move     `json:"moves"`
	Obstacles []Obstacle `json:"obstacles"`
	// ShortOfRacks counts the partitions that use fewer racks than they could.
	ShortOfRacks int `json:"short_of_racks"`
	// Assigned is set in the preview of an Assignment.
	Assigned *Assigned `json:"assigned,omitempty"`
}

// Assigned is what an Assignment would bring.
type Assigned struct {
	// Replicas counts those that are to move into the pool, and Bytes is what their moves copy.
	Replicas int   `json:"replicas"`
	Bytes    int64 `json:"bytes"`
	// Warnings say in what the topics would be worse off there, and what keeps them from moving.
	Warnings []string `json:"warnings,omitempty"`
}

// Settled returns the replicas that a partition has once its reassignment has ended. The result may be replicas itself.
func Settled(replicas, removing []int32) []int32 {
	if len(removing) == 0 {
		return replicas
	}
	return slices.DeleteFunc(slices.Clone(replicas), func(id int32) bool { return slices.Contains(removing, id) })
}

// Reassignments joins the steps of each partition, for a tool that starts all moves at once. It leaves out moves within a node.
func (p *Plan) Reassignments() []Move {
	type key struct {
		topic     string
		partition int32
	}
	var all []Move
	index := map[key]int{}
	for _, m := range p.Moves {
		switch i, known := index[key{m.Topic, m.Partition}]; {
		case m.Dir != nil:
		case known:
			all[i].To, all[i].Reason, all[i].Bytes = m.To, m.Reason, all[i].Bytes+m.Bytes
		default:
			index[key{m.Topic, m.Partition}] = len(all)
			all = append(all, m)
		}
	}
	return all
}
