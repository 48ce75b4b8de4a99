package handler

import (
	"slices"

	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// addressedNodes returns the nodes that a request about "this broker" means.
func (h *Handlers) addressedNodes(img metadata.Reader, r *Request) []int32 {
	if r.Conn.NodeID != inbound.UnknownNode {
		return []int32{r.Conn.NodeID}
	}
	return r.Conn.Workarounds.Meant(img, h.Addresses.Sharing(img, r.Conn.Listener), r.ClientIDString())
}

// addressedShards returns a test for the partitions of an internal topic that "this broker" coordinates: those that it leads, as
// FindCoordinator says. A request that means several nodes also gets the partitions without a leader.
func (h *Handlers) addressedShards(r *Request, topic *metadata.Topic) func(shard int32) bool {
	nodes := h.addressedNodes(h.Image(), r)
	return func(shard int32) bool {
		leader := topic.Partitions[shard].Leader
		return slices.Contains(nodes, leader) || leader == metadata.NoLeader && len(nodes) != 1
	}
}
