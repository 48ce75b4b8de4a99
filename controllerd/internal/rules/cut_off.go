package rules

import (
	"slices"
	"time"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// This file replaces a leader whose ISR cannot reach min.insync.replicas because of broken paths. The change is the one that would
// follow if the whole ISR were fenced: an eligible leader replica becomes the ISR, and the old ISR becomes eligible.
//
// No committed record is lost, because the high watermark has stood still since the successor left the ISR. An old leader that has
// not heard of the change commits nothing either: it needs a larger ISR first, and its leader epoch is refused. What it has
// acknowledged with acks=1 is lost, so the change is made only if it lets the partition commit again.

// cutOffTime is how long a leader's paths must have been down. A path counts as up until five probes, a second apart, have failed,
// so without this wait a replica that has just started would seem reachable even if it is the one that is cut off.
const cutOffTime = 6 * time.Second

// replaceCutOffLeader returns the record that elects an eligible leader replica, or nil. Either way it uses up the change.
func (c *change) replaceCutOffLeader() metarecord.Record {
	if len(c.was.ISR) >= c.minISR || slices.ContainsFunc(c.was.ISR, c.mayRestoreISR) {
		return nil
	}
	candidates := slices.DeleteFunc(slices.Clone(c.replicas), func(node int32) bool {
		// Every move for broken paths lowers the leader's trouble, so the same paths never move a partition back.
		isBetter := c.m.pathTrouble(c.key(), c.was, node) < c.m.pathTrouble(c.key(), c.was, c.was.Leader)
		return !isBetter || !c.canRestoreISR(node)
	})
	c.isr = nil // The valid leaders are now exactly the eligible leader replicas.
	i := c.indexOfFittest(candidates)
	if i < 0 {
		return nil
	}
	c.m.logger.Warn("replacing a leader that is cut off from its followers; records that it has acknowledged with acks=1 may be lost",
		"topic", c.m.image.Topic(c.topicID).Name, "partition", c.partition, "from", c.was.Leader, "to", candidates[i])
	c.noticeServed = true // No wait would let the successor copy those records.
	return c.handTo(candidates[i])
}

// mayRestoreISR reports whether enough replicas might still join a leader. Any doubt counts in its favour.
func (c *change) mayRestoreISR(leader int32) bool {
	members := 0
	for _, node := range c.replicas {
		path := metadata.Path{Caller: metadata.StorageNode(node), Callee: metadata.StorageNode(leader)}
		members += btoi(c.canLead(node) && c.m.paths.DownFor(path, c.m.now) < cutOffTime)
	}
	return members >= c.minISR
}

// canRestoreISR reports whether enough replicas would join a leader now. A path on probation counts, since nothing commits without it.
func (c *change) canRestoreISR(leader int32) bool {
	members := 0
	for _, node := range c.replicas {
		members += btoi(c.takesRecords(node) && c.m.image.Reachability().Replication(node, leader) != metadata.PathDown)
	}
	return c.takesRecords(leader) && members >= c.minISR
}

// takesRecords reports whether a node's recent heartbeats say that its replica can be written to.
func (c *change) takesRecords(node int32) bool {
	if !c.canLead(node) || c.m.sessions.IsQuiet(metadata.StorageNode(node), c.m.now) {
		return false
	}
	return !c.m.isFull(c.was, node) && !c.m.hangs(c.was, node)
}
