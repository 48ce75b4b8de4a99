package produce

import (
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// The destinations of requests that do not wait for one leader alone.
const (
	noLeader int32 = -1 - iota
	severalLeaders
	earlierRequests
)

// Destination returns the node that the connection's next request will wait for, from the beginning of its topics. A node that takes
// nothing can then hold requests back before they are read, as a broker does, and none has to be refused.
func (h *Handler) Destination(conn *Conn, prefix tenant.Prefix, version int16, topics []byte) int32 {
	switch {
	case conn.Relaying() > 0 || conn.order.queues.Load():
		return earlierRequests
	case conn.spread:
		return severalLeaders
	}
	in := wire.NewReader(topics)
	flexible := version >= 9
	skipCount := func() { // Count would fail, because the entries have not arrived.
		if flexible {
			in.Uvarint()
		} else {
			in.Int32()
		}
	}
	skipCount()
	topic := conn.decodeTopic(&in, prefix, version)
	skipCount()
	if _, partition := inbound.PartitionOf(h.Image(), topic.id, topic.name, in.Int32()); partition != nil && !in.Failed() {
		return max(partition.Leader, noLeader)
	}
	return noLeader
}

// spread reports whether admitted requests are for several leaders.
func (ps produces) spread() bool {
	leader := noLeader
	for _, p := range ps {
		for i := range p.parts {
			if partition := p.parts[i].knownPartition; partition != nil {
				if leader != noLeader && leader != partition.Leader {
					return true
				}
				leader = partition.Leader
			}
		}
	}
	return false
}
