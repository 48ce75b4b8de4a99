package inbound

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
)

// debuggingReplicaID is the replica id of tools that compare replicas, such as kafka-replica-verification.sh.
const debuggingReplicaID = -2

// InspectsReplica reports whether a request with this replica id is about the replicas of the connection's node.
func (c *Conn) InspectsReplica(replicaID int32) bool {
	return replicaID == debuggingReplicaID && c.NodeID != UnknownNode
}

// ReplicaOf returns the node that answers a question about "this broker's" replica, or UnknownNode if none can.
// At an address that nodes share, that is the leader.
func (c *Conn) ReplicaOf(p *metadata.Partition) int32 {
	switch {
	case c.NodeID == UnknownNode:
		return max(p.Leader, UnknownNode)
	case slices.Contains(p.Replicas, c.NodeID):
		return c.NodeID
	}
	return UnknownNode
}
