// Package planner plans where replicas and leaders belong. The active controller runs it for new partitions and the balancer,
// and the commands run it against clusters that have no balancer, such as Apache Kafka.
//
// Read Decide in decide.go first. It plans one goal after another on a working copy of the cluster (planner.go): repairs (repair.go),
// relief for full disks (relieve.go), and evening out the load (even.go, measures.go, search.go). placer.go places new partitions.
//
// It is pure, and must never change its input or depend on a map's order.
package planner

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// Cluster is the input of the planner. Figures that are not known are zero, and it then balances by count.
type Cluster struct {
	// Nodes are set by SetNodes. A plan depends on the order of the topics, so sort them.
	Nodes  []Node
	Topics []Topic
	// Asked means that an operator has asked for a balance.
	Asked bool
}

// SetNodes lists the nodes that are registered or have a replica, by id. The topics must have been set.
func (c *Cluster) SetNodes(registered []int32, describe func(id int32) Node) {
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(registered, c.holders()))))
	c.Nodes = make([]Node, len(all))
	for i, id := range all {
		c.Nodes[i] = describe(id)
	}
}

// UnregisteredNode describes a node that is known only from the lists of replicas.
func UnregisteredNode(id int32) Node { return Node{ID: id, Down: true, Unregistered: true} }

// Node is a storage node.
type Node struct {
	ID   int32
	Rack string
	Pool nodepool.Name
	// Down means fenced, shutting down or unregistered. For is how long it has been down, or else up.
	Down bool
	For  time.Duration
	// ShuttingDown means that it gives its leaderships away in order to stop.
	ShuttingDown bool
	// Unregistered nodes are known only from the lists of replicas.
	Unregistered bool
	// Cordoned means that none of its directories takes new replicas.
	Cordoned bool
	// Draining nodes are emptied. DrainingBy is the Change.By of whoever asked for that.
	Draining   bool
	DrainingBy string
	// Demoted means that the node is unfit to lead, so no move makes it a preferred leader. Where it is the preferred leader already
	// it stays so, and leads again once the demotion ends.
	Demoted bool
	// Filling nodes are new or have returned, and have yet to get their share.
	Filling bool
	Dirs    []Dir

	// imagined means that the node exists only in a preview.
	imagined bool
	// ofOtherPool means that the node is not really being drained. It holds replicas of the pool that is being planned but belongs to
	// another pool, so Draining is set in this copy of it to move those replicas away.
	ofOtherPool bool
}

// Dir is a log directory that is online.
type Dir struct {
	ID                    uuid.UUID
	Path                  string
	TotalBytes, FreeBytes int64
	// FreeingBytes are the bytes of replicas that have moved away, and whose files may still be on the disk.
	FreeingBytes int64
	Cordoned     bool
	// Relieving means that the last plan moved replicas off the directory for space. Relief then goes on down to Settings.DiskLow.
	Relieving bool
}

// Topic is a topic with all its partitions, in order from 0.
type Topic struct {
	Name     string
	Internal bool
	// Pool is where its replicas belong.
	Pool   nodepool.Name
	MinISR int
	// TargetReplicas is the replication factor that an operator has asked for, or 0.
	TargetReplicas int
	// Rebuilding means that the balancer has set TargetReplicas itself, to the topic's own factor. Partitions with fewer replicas
	// have lost one with a failed log directory; see renewalsPerSlot.
	Rebuilding bool
	// Excluded means that the balance that was asked for is confined to other topics.
	Excluded   bool
	Partitions []Partition

	// assigned means that a preview has set its pool.
	assigned bool
}

// Partition is a partition's assignment and load.
type Partition struct {
	// Replicas includes those of a running reassignment, as in Kafka's metadata. Leader is -1 for none.
	Replicas, ISR, Adding, Removing []int32
	Leader                          int32
	// Dirs has the directory of each replica, or is empty.
	Dirs []uuid.UUID
	// Lost are the replicas whose directory has been gone for long enough to rebuild them.
	Lost []int32
	// Manual means that an operator chose the replicas.
	Manual bool
	// Mark is set while a move of the balancer runs. A reassignment without one is another tool's.
	Mark *balance.Mark

	// SizeBytes is the leader's local log. RemoteBytes is the part of it that a new replica need not copy.
	SizeBytes, RemoteBytes int64
	// The rates are those of clients. Growth is that of the local log, after retention.
	InBytesPerSec, OutBytesPerSec, GrowthBytesPerSec float64
	// WithoutHistory are the replicas that hold much less than the others, because they began after the remote part.
	WithoutHistory []int32

	// Resting means that it has moved within the cooldown.
	Resting bool
	// Avoid are nodes to which a move has lately stalled.
	Avoid []int32
	// Intended is where an earlier plan put it. The planner keeps to that while it can, so that a preview comes true.
	Intended []int32
	// IntendedFor is the Move.Measure of that plan.
	IntendedFor Measure
}

// IsReassigning reports whether a reassignment is running.
func (p *Partition) IsReassigning() bool { return len(p.Adding)+len(p.Removing) > 0 }

// CopyBytes is what a new replica has to copy.
func (p *Partition) CopyBytes() int64 { return max(p.SizeBytes-p.RemoteBytes, 0) }
